// SPDX-License-Identifier: PostgreSQL
//
// The verdict on a member: whether it serves clients, whether it could be promoted, and how long that would take.
//
// The server collects the evidence, each member judges itself with assess(), and heartbeats carry the result.
// Elections and every status output read that one result. A verdict affects availability only, never safety.
#pragma once

#include "types.hpp"

#include <optional>
#include <vector>

namespace pg_ha {

// The numbers are bit positions on the wire, so new reasons go at the end. docs/health.md lists the codes.
enum class Defect : std::uint8_t {
    postmaster_hangs,
    unreachable,
    write_failed,
    disk_hangs,
    disk_full,
    replay_stalled,
    limits_too_low,
    missing_extension,
    missing_locale,
    state_file_failed,
    wal_damaged,
    not_ready,
    promotion_failed,
    replay_slow,
    replay_paused,
    data_damaged,
    logins_fail,
    refuses_members,
    cannot_log_in,
    would_not_start,
    routers_fail,
    rules_not_loaded,
    config_differs,
    weak_commits,
    not_checked,
    cannot_archive,
    certificate_expired,
    wraparound_near,
    schema_fails,
    collation_differs,
    copy_running,
    lacks_slots,
};

using DefectSet = std::uint64_t;
constexpr DefectSet bit_of(Defect defect) { return DefectSet{1} << static_cast<unsigned>(defect); }

// A defect that a probe has found.
struct Finding {
    Defect defect = Defect::postmaster_hangs;

    // A phrase without a subject, such as: cannot write to "pg_wal": No space left on device
    std::string detail;

    bool operator==(const Finding &) const = default;
};

// The newest result of a new connection to a member's advertised PostgreSQL address.
struct ConnectionProbe {
    NodeId member = NodeId::none;
    bool answered = false;

    bool operator==(const ConnectionProbe &) const = default;
};
inline constexpr std::size_t connection_probes_max = 8;

// The probes report a firewall or a hanging server within this time.
inline constexpr Duration fault_detection_time = std::chrono::seconds(5);

// What the server's probes have measured.
struct Probes {
    // postmaster_hangs, write_failed, disk_hangs, disk_full, missing_extension, missing_locale, data_damaged,
    // logins_fail, and those of the readiness checks.
    std::vector<Finding> findings{};

    // To this member itself and to other data nodes. A member without a result yet is absent.
    std::vector<ConnectionProbe> connections{};

    // The postmaster is running but cannot keep up with new connections, so a probe's timeout proves nothing.
    bool overloaded = false;

    // How long the newest finished flush of WAL took, if it has ended lately and was slow enough to be measured.
    Duration flush_time{0};

    // One bit for each Defect that an operator has overridden with pg_ha.ignored_checks.
    DefectSet ignored = 0;

    // The data directory hangs or is read-only. This member cannot vote, because the state marker is there.
    bool data_directory_fails = false;

    // On a primary, a write stalls. A standby sets this unless it has finished a flush during that stall.
    bool flush_unproven = false;

    // A standby has not tried its schema since its start, or has a failure that it could not compare yet.
    bool schema_unchecked = false;

    // How many of the last primary's replication slots a promotion of this standby would lose.
    unsigned missing_slots = 0;

    // A primary would lose replication slots by handing over, and no operator has accepted that.
    bool keeps_slots = false;
};

// What a standby has measured about its replay.
struct ReplayProgress {
    // The expected time to replay all WAL that has been received.
    Duration backlog{0};

    // How long replay has not advanced although it has WAL, not counting waits that a promotion would end.
    Duration stalled_for{0};

    bool waits_for_disk = false;
    bool paused = false;
};

// Everything that the verdict depends on.
struct FitnessEvidence {
    const Probes &probes;
    ReplayProgress replay{};
    bool standby = false;

    // Its settings allow it to become the primary.
    bool may_lead = false;

    // How many reachable peers have, and have not, got an answer from its advertised address.
    unsigned peers_answered = 0;
    unsigned peers_unanswered = 0;

    // The result of its own connection to that address, if there is one.
    std::optional<bool> answers_itself{};

    // Which of its limits are below the primary's. Empty if none is.
    std::string low_limits{};

    // A disk has hung for longer than pg_ha.wal_stall_timeout.
    bool disk_timed_out = false;

    bool state_file_failed = false;
    bool wal_damaged = false;

    // It is consistent and has replayed its local WAL since it started.
    bool ready = true;

    // No other member has been the primary since this one was.
    bool was_last_primary = false;

    // It won an election and has neither opened for writes nor followed a later primary since.
    bool promotion_failed = false;
};

enum class Candidacy : std::uint8_t {
    fit,
    last_resort, // it may fail, or serve some clients badly: it stands only if no fit member is elected
    impossible,  // a promotion would hang, or harm data
};

inline constexpr std::size_t fitness_detail_max = 160;

struct Fitness {
    // One bit for each Defect. Bits that a later release sets are kept.
    DefectSet defects = 0;

    // Describes the most serious defect.
    std::string detail{};

    bool can_serve = true;
    Candidacy candidacy = Candidacy::fit;

    // The expected time from winning an election to accepting writes.
    Duration promotion_time{0};

    // See Probes.
    bool flush_unproven = false;

    // See Probes. It is no defect, but a restart may have made the member forget one.
    bool schema_unchecked = false;

    // See Probes. Release 1.6 sends only the defect lacks_slots.
    unsigned missing_slots = 0;

    bool has(Defect defect) const { return (defects & bit_of(defect)) != 0; }
    bool can_be_promoted() const { return candidacy == Candidacy::fit; }
    bool operator==(const Fitness &) const = default;
};

Fitness assess(const FitnessEvidence &evidence);

// The defects that may keep a member from serving any client as the primary. A later release's defects count too.
DefectSet serious_defects(const Fitness &fitness);

// True if the member is known to serve no new client. Any other defect may affect only some clients.
bool is_down(const Fitness &fitness);

// True if only an operator may promote the member: its WAL would overwrite intact pages, or corrupt indexes.
bool would_harm_data(const Fitness &fitness);

// False for the defects that are facts of the protocol, and no probe's judgement.
bool can_be_ignored(Defect defect);

// Nothing for an unknown code.
std::optional<Defect> defect_with_code(const std::string &code);

// True for the defects that would do harm only later, such as at the next failover or start.
constexpr bool is_of_readiness(Defect defect) {
    return defect >= Defect::refuses_members && defect <= Defect::lacks_slots;
}

// The codes of its defects, most serious first, separated by commas.
std::string defect_codes(const Fitness &fitness);

// The time to replay this much WAL where the rate has not been measured.
Duration assumed_replay_time(std::uint64_t bytes);

// True if `one` would open so much sooner than `other` that fetching WAL from `other` pays.
bool opens_much_sooner(const Fitness &one, const Fitness &other);

} // namespace pg_ha
