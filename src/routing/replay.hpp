// SPDX-License-Identifier: PostgreSQL
//
// The records of transaction replay (docs/replay.md). The rules of messages.hpp apply.
#pragma once

#include "encoding.hpp"

namespace pg_ha::routing {

// Why a transaction cannot continue on another backend. An unknown value counts as `other`.
enum class ReplayObstacle : std::uint8_t {
    none,
    other,

    // The server finds these.
    advisory_lock,
    table_lock,
    skip_locked,
    shared_snapshot,
    setval,
    commit,
    outside_effects,

    // The router finds these.
    too_large,
    out_of_memory,
    transient_error,
    protocol,
    pinned,
    different_answer,
    interrupted,

    // The server refuses a generated key in a replay.
    key_not_authentic,
    key_expired,
    key_in_use,
    key_not_reserved,
    key_sequence_changed,
    key_missed,
    key_conflict,
    key_unverifiable,
    key_snapshot,

    // The server finds this one.
    wait_for_lsn,

    // The server finds this one, after Attach::locked_since.
    lock_conflict,
};

struct ObstacleText {
    const char *code;
    const char *detail;
};

inline constexpr ObstacleText obstacle_texts[] = {
    {"none", ""},
    {"other", "It could not be replayed, because the router and the server run different releases."},
    {"advisory_lock", "It could not be replayed, because it has used an advisory lock."},
    {"table_lock", "It could not be replayed, because it has used LOCK TABLE."},
    {"skip_locked", "It could not be replayed, because it has used SKIP LOCKED or NOWAIT."},
    {"shared_snapshot", "It could not be replayed, because it has exported or imported a snapshot."},
    {"setval", "It could not be replayed, because it has called setval()."},
    {"commit", "It could not be replayed, because one of its requests also commits."},
    {"outside_effects", "It could not be replayed, because it may have effects outside the database."},
    {"too_large", "It could not be replayed, because its requests or answers are too large."},
    {"out_of_memory", "It could not be replayed, because the router had no memory left for its requests."},
    {"transient_error", "It could not be replayed, because it had a conflict, a timeout or a cancellation."},
    {"protocol", "It could not be replayed, because the router could not repeat one of its requests."},
    {"pinned", "It could not be replayed, because its session has state that depends on one backend."},
    {"different_answer", "Its replay gave a different answer than the client had received."},
    {"interrupted", "Its replay was cancelled, exceeded --wait-timeout, or was interrupted too often."},
    {"key_not_authentic", "Its generated keys could not be kept, because they are not sealed by this cluster's secret "
                          "for this role and database."},
    {"key_expired", "Its generated keys could not be kept, because they are older than pg_ha.key_lifetime."},
    {"key_in_use", "Its generated keys could not be kept, because another transaction has or may commit them."},
    {"key_not_reserved", "Its generated keys could not be kept, because their sequence cycles, or this server lacks "
                         "the WAL that has reserved them."},
    {"key_sequence_changed", "Its generated keys could not be kept, because their sequence was altered or set back."},
    {"key_missed", "Its generated keys could not be kept, because it has also drawn a sequence value that was not "
                   "recorded."},
    {"key_conflict", "Its generated keys could not be kept in order, because another transaction has changed or "
                     "locked its rows or tables."},
    {"key_unverifiable", "Its generated keys could not be kept in order, because the server cannot compare all that "
                         "it has read and locked."},
    {"key_snapshot", "Its generated keys could not be kept in order, because it would read rows that its original "
                     "snapshot did not have."},
    {"wait_for_lsn", "It could not be replayed, because it has used WAIT FOR LSN."},
    {"lock_conflict",
     "It could not be finished, because another transaction has changed or locked its rows or tables."},
};

inline const ObstacleText &text_of(ReplayObstacle obstacle) {
    const auto index = static_cast<std::size_t>(obstacle);
    return obstacle_texts[index < std::extent_v<decltype(obstacle_texts)> ? index : 1];
}

// From the server, before ReadyForQuery: the open transaction must not be replayed.
struct NoReplay {
    static constexpr char kind = 'o';
    ReplayObstacle obstacle = ReplayObstacle::other;
    static auto fields(auto &self) { return std::tie(self.obstacle); }
    [[nodiscard]] bool is_understood() const { return obstacle != ReplayObstacle::none; }
};

// From the server, before ReadyForQuery: the keys that the request has generated. Only members can read or write them.
struct SealedKeys {
    static constexpr char kind = 'k';
    std::string_view salt{};
    std::string_view encrypted{};
    static auto fields(auto &self) { return std::tie(self.salt, self.encrypted); }
};

// In Attach: the next transaction is a replay.
struct ReplayPlan {
    std::uint32_t requests = 0; // so many may neither commit nor have outside effects; 0: there is no replay
    std::string_view keys{};    // a list of SealedKeys
    bool operator==(const ReplayPlan &) const = default;
    static auto fields(auto &self) { return std::tie(self.requests, self.keys); }
    [[nodiscard]] bool is_understood() const { return is_list_of<SealedKeys>(keys); }
};

} // namespace pg_ha::routing
