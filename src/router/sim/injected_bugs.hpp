// SPDX-License-Identifier: PostgreSQL
//
// The bugs that the simulator can inject into the router, to show that it finds them. is_injected() marks each site.
#pragma once

#include <array>
#include <cstdint>

namespace pg_ha::router {

enum class InjectedBug : std::uint8_t {
    none,
    outcome_not_searched,
    error_while_resolving,
    lost_transaction_continues,
    settings_not_attached,
    statements_not_noted,
    standby_not_awaited,
    position_not_required,
    password_not_checked,
    promoted_reader_kept,
    abandoned_not_counted,
    abandoned_not_cancelled,
    refused_credentials_repeated,
    irreplaceable_closed,
    irreplaceable_counted,
    unfinished_request_kept,
    lock_waiter_counted,
    own_backend_awaited,
    home_not_released,
    busy_lock_holder_spared,
    other_sessions_spared,
    wrong_change_of_state,
};

// Only router_sim_injected, which nothing installs, has any code for these bugs.
#ifdef PG_HA_INJECTS_BUGS
inline InjectedBug injected_bug = InjectedBug::none;
inline bool is_injected(InjectedBug bug) { return bug == injected_bug; }

// In the order of InjectedBug.
inline constexpr std::array injected_bugs{
    "the next backend is not asked whether a request has committed",
    "a session that ends with a commit in doubt gets an error",
    "a lost transaction continues as if it had no statements",
    "a backend keeps the settings of its previous client",
    "the statements of a request without Sync are not recorded for their backend",
    "a read on the split port does not wait for WAL replay",
    "a read on the read port does not wait for the router's newest commit",
    "a repeated login accepts any password",
    "a session keeps its reader on a standby that has been promoted",
    "a backend stops counting when its socket closes",
    "the request of a client that has gone is never cancelled",
    "a refused password is tried again",
    "an idle backend closes although its sessions cannot replace it",
    "a backend that cannot be replaced keeps its place in the pool",
    "a request without Sync holds its backend",
    "a backend that waits for a session-level lock counts toward the pool's size",
    "a session waits for the place of a backend that only its next login would end",
    "a server still counts a session that has ended",
    "a session with a request in flight outlives its transaction's advisory lock",
    "a session moves although another session of its client has lost a lock",
    "a session changes from `resolving` straight to `forwarding`",
};
#else
consteval bool is_injected(InjectedBug /*bug*/) { return false; }
#endif

} // namespace pg_ha::router
