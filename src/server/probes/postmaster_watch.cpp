// SPDX-License-Identifier: PostgreSQL
#include "postmaster_watch.hpp"

namespace pg_ha {

namespace {

// In observations, of which there are two per second.
constexpr unsigned overloaded_after = 2;
constexpr unsigned hangs_after = 6;
constexpr unsigned connect_timeout = 6;
constexpr unsigned answer_timeout = 60;

// Each connection costs a fork. A postmaster that waits for clients is unlikely to hang, so it gets fewer.
constexpr unsigned pause_while_idle = 20;
constexpr unsigned pause_while_busy = 2;

void count_streak(unsigned &streak, bool holds) { streak = holds ? streak + 1 : 0; }

} // namespace

void PostmasterWatch::observe(const std::optional<ProcessState> &state, ProbeConnection connection) {
    const ProcessState now = state.value_or(ProcessState{});
    const bool ran = !state || now.switches != last_.switches || now.activity == Activity::runnable;
    const bool waiting = connection != ProbeConnection::none;
    const bool connected = connection == ProbeConnection::connected;
    last_ = now;
    has_run_ = waiting && (has_run_ || ran);
    count_streak(unanswered_, waiting);
    count_streak(not_idle_, now.activity != Activity::idle);
    count_streak(blocked_, waiting && !ran && now.activity == Activity::blocked);
    count_streak(ignored_, connected && !has_run_);

    // A connection that does not reach an idle postmaster is a matter of the firewall, and no sign of overload.
    if (blocked_ >= hangs_after || ignored_ >= hangs_after)
        health_ = PostmasterHealth::hangs;
    else if (unanswered_ >= overloaded_after && (connected || not_idle_ >= overloaded_after))
        health_ = PostmasterHealth::overloaded;
    else
        health_ = PostmasterHealth::normal;

    unsigned pause = not_idle_ > 0 ? pause_while_busy : pause_while_idle;
    if (waiting)
        pause = connected ? answer_timeout : connect_timeout;
    wants_connection_ = ++since_connection_ >= pause;
    if (wants_connection_)
        since_connection_ = 0;
}

} // namespace pg_ha
