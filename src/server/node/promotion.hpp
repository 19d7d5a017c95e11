// SPDX-License-Identifier: PostgreSQL
//
// Promotion without SQL and without waiting: start it, then look now and then.  Its first step is
// pg_ha.promotion_command, if that is set.
#pragma once

#include "core/event.hpp"
#include "promotion_command.hpp"
#include "replay_conflicts.hpp"

namespace pg_ha {

inline constexpr char replay_fell_short_text[] = "replay ends before the position that won the votes";

class Promotion {
public:
    // Done when PostgreSQL is writable: the caller then reads where it is.  Failed: see failure().
    enum class Outcome { pending,
                         done,
                         failed };
    // `loss` is passed to the command.
    Outcome start(const Promote &order, const PrimaryLoss &loss, Instant now);
    // The same without the command.
    Outcome start_postgres(const Promote &order, Instant now);
    Outcome poll(Instant now);
    Instant next_poll(Instant now) const;
    // Has no effect once PostgreSQL was asked to leave recovery.
    void call_off();
    bool triggered() const { return running_ && triggered_; }
    const PromotionFailed &failure() const { return failure_; }

private:
    Outcome poll_postgres(Instant now);
    Outcome end(Outcome outcome);
    Outcome fail(std::string why);
    Outcome prepare(Instant now);
    bool archive_is_exhausted(Instant now);
    std::string trigger(Instant now);

    Promote order_{};
    bool running_ = false;
    bool triggered_ = false; // PostgreSQL was asked to leave recovery
    bool archive_asked_ = false;
    Instant signal_again_{};
    PromotionFailed failure_{};
    PromotionCommand command_;
    ReplayConflicts replay_;
    Instant progress_at_{};
    Instant active_at_{};     // replay advanced, or recovery used the CPU or the disk
    Instant barrier_since_{}; // the start of the startup process' wait at a barrier
};

} // namespace pg_ha
