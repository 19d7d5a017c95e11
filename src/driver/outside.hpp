// SPDX-License-Identifier: PostgreSQL
//
// What members tell each other of their surroundings: how far WAL is archived, which replication slots others have,
// where they answer over HTTP.  No rule of the protocol needs it, so the core does not know of it: the codec adds it to
// the heartbeats of this process and their answers, and keeps here what came with those of others.
#pragma once

#include "core/outer_slots.hpp"
#include "core/resources.hpp"
#include "request_digest.hpp"

#include <map>

namespace pg_ha {

// What has become of a member's trial of one requirement (server/probes/schema_comparison.hpp).
struct SchemaResult {
    std::uint32_t key;

    // One of the constants below, an encoded SQLSTATE, or the checksum of a collation's version.
    std::uint32_t outcome;

    auto operator<=>(const SchemaResult &) const = default;
};
inline constexpr std::uint32_t outcome_passed = 0;
inline constexpr std::uint32_t outcome_unfinished = 1U << 31; // the process has crashed or hung
inline constexpr std::size_t schema_results_max = 256;

inline constexpr std::size_t relayed_refusal_bytes_max = 400;

// A standby's request for a switchover, or the primary's answer (server/node/switchover_relay.hpp).
struct RelayedSwitchover {
    std::uint64_t id = 0;
    Term term = Term::none;
    NodeId target = NodeId::none;

    // Only in the answer. Empty if the switchover has begun.
    std::optional<std::string> refusal{};

    // The caller has set pg_ha.end_lock_holders.
    bool ends_lock_holders = false;

    bool operator==(const RelayedSwitchover &) const = default;
};

inline constexpr std::size_t readiness_entries_max = 128;

// What the other members need of a member's readiness checks (server/probes/readiness_watch.hpp).
struct SharedReadiness {
    // The members that refuse this member's login.
    std::vector<NodeId> refused_by{};

    // Primary only: its client profile, and the number of the check that has taken it.
    std::vector<std::uint16_t> profile{};
    std::uint32_t round = 0;

    // Primary only: it acknowledges commits that do not wait for the write quorum.
    bool weak_commits = false;

    bool operator==(const SharedReadiness &) const = default;
};

// So many slots fit into a heartbeat. Any further slot has no copy, as far as the primary knows.
inline constexpr std::size_t shared_slots_max = 500;

// A member's replication slots. A key stands for a name (server/shared/slot_lists.hpp).
struct SharedSlots {
    // Primary only: the logical slots that standbys can copy, and the names of the slots that a failover may lose.
    std::vector<std::uint32_t> for_failover{};
    std::string at_risk{};

    // Standby only: its finished copies, and whether it copies logical slots.
    std::vector<std::uint32_t> copies{};
    bool synchronizes = false;

    // The slots that the primary has or has lost, apart from those in Outside::slots.
    std::vector<std::string> remembered{};

    // Primary only: the names of the lost slots, and whether pg_ha.ignored_checks accepts `at_risk`.
    std::string lost{};
    bool accepts_risk = false;

    // The oldest catalog rows that the primary must keep for this standby.
    std::uint32_t catalog_xmin = 0;

    // Of the positions of the primary's logical slots, as this member last saw them. Release 1.6 sends none.
    std::optional<std::uint32_t> digest{};

    // Standby only: it had received WAL up to here when it last read the primary's slots.
    Lsn copied_at = Lsn::none;

    bool operator==(const SharedSlots &) const = default;
};

inline constexpr std::size_t trouble_bytes_max = 300;

// What a member's ha_health says, for the verdict of the others. Release 1.6 sends none.
struct Troubles {
    // Primary only: why commits hang. Empty if they do not.
    std::string of_writes{};

    std::string warnings{};

    // Primary only: its sessions begin read-only, and whether pg_ha.ignored_checks accepts that.
    bool is_read_only = false;
    bool accepts_read_only = false;

    // Standby only: it has been over pg_ha.max_read_age for some seconds.
    bool refuses_reads = false;

    bool operator==(const Troubles &) const = default;
};

struct Outside {
    // All WAL before it is in the archive, by what this member's own archiver has done.  It writes, or was a primary
    // when it went down.  Timeline none: it says nothing.
    Position archived{};
    std::optional<std::vector<OuterSlot>> slots{}; // of a member that writes; nothing: not known
    std::uint16_t http_port = 0;                   // 0: it has none

    ResourceReport resources{};

    // The requests that superusers have authorized on this member (server/session/requests.cpp).
    std::vector<RequestDigest> authorizations{};

    std::optional<RelayedSwitchover> switchover{};

    SharedReadiness readiness{};

    // As the primary, it would keep the locks of a carried transaction for it (server/shared/lock_holders.hpp).
    bool reserves_transactions = false;

    // Primary only: a login that has failed for a fault of the storage (server/probes/own_login.hpp).
    std::string failed_role{};
    std::string failed_database{};

    // Where the recovery of this member would begin.
    Lsn checkpoint_redo = Lsn::none;

    // Primary only: the standby that shall prepare for a switchover (server/session/switchover_preparation.hpp).
    NodeId successor = NodeId::none;

    // Its failed requirements, and those that have failed elsewhere and pass here.
    std::optional<std::vector<SchemaResult>> schema{};

    SharedSlots logical_slots{};

    Troubles troubles{};

    // Only of a follower: its report (following.hpp).
    std::string follower{};

    bool operator==(const Outside &) const = default;
};

class OutsideBoard {
public:
    void tell(Outside own) { own_ = std::move(own); }
    const Outside &own() const { return own_; }
    void heard(NodeId member, Outside said);
    Outside said_by(NodeId member) const;
    bool has_heard(NodeId member) const { return others_.contains(member); }

private:
    Outside own_;
    std::map<NodeId, Outside> others_;
};

OutsideBoard &outside_board(); // the process has one, used by the thread that has the links

} // namespace pg_ha
