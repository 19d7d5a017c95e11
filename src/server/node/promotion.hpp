// SPDX-License-Identifier: PostgreSQL
//
// Promotion without SQL and without waiting: start it, then look now and then.
#pragma once

#include "core/event.hpp"
#include "replay_conflicts.hpp"

namespace pg_ha {

inline constexpr char replay_fell_short_text[] = "replay ends before the position that won the votes";

class Promotion {
public:
    void start(const Promote &order, Instant now);
    // Has no effect once PostgreSQL was asked to leave recovery.
    void call_off();
    bool running() const { return running_; }
    bool triggered() const { return running_ && triggered_; }
    // Done when PostgreSQL is writable: the caller then reads where it is.  Failed: with the reason.
    enum class Outcome { pending,
                         done,
                         failed };
    Outcome poll(Instant now);
    const std::string &failure() const { return failure_; }

private:
    Outcome fail(std::string why);
    Outcome prepare(Instant now);
    bool archive_is_exhausted(Instant now);
    std::string trigger(Instant now);

    Promote order_{};
    bool running_ = false;
    bool triggered_ = false; // PostgreSQL was asked to leave recovery
    bool archive_asked_ = false;
    Instant signal_again_{};
    std::string failure_;
    ReplayConflicts replay_;
    Instant progress_at_{};
    Instant active_at_{};     // replay advanced, or recovery used the CPU or the disk
    Instant barrier_since_{}; // the start of the startup process' wait at a barrier
};

} // namespace pg_ha
