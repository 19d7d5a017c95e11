// SPDX-License-Identifier: PostgreSQL
//
// One member as this server sees it. The node worker writes these rows to shared memory, and SQL, HTTP and the status
// for routers all read them. A row must stay plain data, whose strings are always terminated.
#pragma once

#include "core/resources.hpp"

#include <cstdint>
#include <cstring>
#include <string_view>

namespace pg_ha {

inline constexpr int ha_name_bytes = 64;
inline constexpr int ha_host_bytes = 128;
inline constexpr int ha_text_bytes = 256;

// The values of ha_cluster.health.
inline constexpr char health_healthy[] = "healthy", health_degraded[] = "degraded", health_no_primary[] = "no primary";

// The role of each server of a following site.
inline constexpr char follower_role[] = "follower";

struct MemberRow {
    std::uint64_t id;
    std::uint64_t incarnation;
    char name[ha_name_bytes];
    char kind[16];     // data | witness
    char role[16];     // to_string(Role)
    char liveness[16]; // alive | suspect | unreachable
    char peer_host[ha_host_bytes];
    char postgres_host[ha_host_bytes];
    char address[ha_name_bytes]; // Runtime::address_of()
    std::int32_t peer_port, postgres_port, http_port, priority;
    bool voter, self, is_primary, in_sync_set, fenced, streaming, position_known, in_recovery;
    std::uint32_t term, timeline;
    std::uint64_t lsn, replayed_lsn;
    std::uint32_t archived_timeline; // Outside::archived
    std::uint64_t archived_lsn;
    std::uint64_t checkpoint_redo; // Outside::checkpoint_redo
    bool is_stalled;               // it streams, is behind, and has not advanced for some seconds
    bool reserves_transactions;    // Outside::reserves_transactions
    std::int64_t lag_bytes;        // -1 unknown
    std::int64_t lag_ms;           // replay delay; -1 unknown
    std::int64_t last_heard_ms;    // -1 never, 0 self
    char reason[ha_text_bytes];
    char reason_codes[ha_name_bytes]; // separated by commas
    char zone[ha_name_bytes];         // empty: not said
    ResourceReport resources;         // its last report, with the age that it has in this snapshot

    // Outside::logical_slots
    bool synchronizes_slots, has_slot_digest;
    std::uint32_t slot_digest, catalog_xmin;
    std::uint64_t slots_copied_at;

    // The member's Fitness (core/fitness.hpp). A witness and a member that is not alive have none.
    bool has_verdict, can_serve, can_be_promoted;
    char defects[ha_text_bytes]; // codes, separated by commas; empty: none
    char defect_detail[ha_text_bytes];
    std::int64_t promotion_ms;     // -1: not a standby, or no verdict
    std::int64_t replay_lag_bytes; // the primary's WAL that it has not replayed; -1: unknown

    char problem[3 * ha_text_bytes]; // in words, with its warnings; empty: none

    bool is_witness() const { return std::string_view(kind) == "witness"; }
    bool has_liveness(std::string_view wanted) const { return liveness == wanted; }

    // The fields from its heartbeats then hold its last values. They serve decisions, and no output shows them.
    bool is_gone() const { return has_liveness("unreachable"); }

    // The row for an output, without those values.
    MemberRow shown() const {
        MemberRow row = *this;
        if (!is_gone())
            return row;
        if (std::string_view(role) != "deposed") // that is this server's conclusion
            std::strcpy(row.role, "unknown");
        row.streaming = false;
        row.term = row.timeline = 0;
        row.lsn = row.replayed_lsn = 0;
        row.lag_bytes = row.replay_lag_bytes = row.lag_ms = -1;
        return row;
    }

    // The end of its WAL; 0: unknown.
    std::uint64_t received() const { return position_known ? lsn : 0; }

    // The lag of a member without a verdict is outdated; -1: unknown.
    std::int64_t current_replay_lag() const { return has_verdict ? replay_lag_bytes : -1; }
};

} // namespace pg_ha
