// SPDX-License-Identifier: PostgreSQL
#include "pool_check.hpp"

#include "shared/sessions.hpp"

namespace pg_ha {

namespace {

constexpr double starvation_seconds_max = 2;

bool is_kept(SessionSlot &slot) {
    return routed_pid_of(slot) != 0 && slot.is_pooled && (slot.is_kept || is_untracked(&slot));
}

struct KeepingCause {
    char text[NAMEDATALEN + 16];
};

KeepingCause cause_of_keeping(SessionSlot &slot) {
    KeepingCause cause = {};
    if (slot.kept_for[0] != '\0')
        snprintf(cause.text, sizeof(cause.text), "the library %.63s", slot.kept_for);
    else
        strlcpy(cause.text, routing::text_of_keeping(pin_of(&slot)).code, sizeof(cause.text));
    return cause;
}

// By Boyer and Moore's vote. Without a majority, it returns any of the causes.
KeepingCause main_cause_of_keeping() {
    KeepingCause leader = {};
    int lead = 0;
    for (SessionSlot &slot : session_slots()) {
        if (!is_kept(slot))
            continue;
        const KeepingCause cause = cause_of_keeping(slot);
        leader = lead == 0 ? cause : leader;
        lead += strcmp(cause.text, leader.text) == 0 ? 1 : -1;
    }
    return leader;
}

} // namespace

// A pool below its size lacks a place on the server. Kept backends are the cause if they outnumber the shared ones.
double pool_starvation(HealthRow *row) {
    uint64 waiting = 0;
    uint64 longest_us = 0;
    uint64 kept = 0;
    uint64 shared_backends = 0;
    for (SessionSlot &slot : session_slots()) {
        if (routed_pid_of(slot) == 0 || !slot.is_pooled || !has_pool_report(&slot))
            continue;
        const routing::PoolFigures pool = slot.pool;
        kept += pool.kept;
        shared_backends += pool.active + pool.idle;
        if (!pool.is_paused && pool.active + pool.idle < pool.size) {
            waiting += pool.waiting;
            longest_us = std::max(longest_us, pool.longest_wait_us);
        }
    }
    const double value = kept > shared_backends ? static_cast<double>(longest_us) / 1e6 : 0;
    if (value >= starvation_seconds_max)
        snprintf(row->problem, sizeof(row->problem),
                 "%u pooled clients wait for a backend, because %u others keep theirs, mainly for %s",
                 static_cast<unsigned>(waiting), static_cast<unsigned>(kept), main_cause_of_keeping().text);
    return value;
}

} // namespace pg_ha
