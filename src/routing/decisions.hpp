// SPDX-License-Identifier: PostgreSQL
//
// What a backend decides for its router: whether the session may move, what became of a request, and whether a
// transaction may be replayed. These functions are pure, so that the router's simulator runs them too.
#pragma once

#include "commit_mark.hpp"

#include <bit>
#include <utility>

namespace pg_ha::routing {

// ---- may this session move? ----

inline constexpr PinSet pins_of_ticket = bit_of(Pin::advisory_locks) | bit_of(Pin::listen);

struct SessionPins {
    PinSet found = 0;     // when the session was last idle, or since then for state that it cannot release
    PinSet unchecked = 0; // the session may have gained or lost these since
    Pin of_login = Pin::none;
    Pin of_router = Pin::none;
    bool has_backend_memory = false;  // state in a C extension: the session can move, but cannot share its backend
    bool awaits_second_phase = false; // all shared backends may come to wait for its prepared transaction
    bool holds_transaction_locks = false;
    bool can_carry_transaction = false;

    // A rollback neither releases a session-level advisory lock nor ends a backup.
    [[nodiscard]] PinSet after_rollback() const {
        return found | (unchecked & (bit_of(Pin::advisory_locks) | bit_of(Pin::backup)));
    }

    // Returns the fields of the report that follow from the pins.
    [[nodiscard]] Mobility mobility(bool is_pooled) const {
        const PinSet pins = after_rollback();
        const auto first_of = [this](PinSet set) {
            return set != 0 ? static_cast<Pin>(std::countr_zero(set)) : of_login;
        };
        const Pin pin = first_of(pins);
        const Pin hidden = (bit_of(pin) & pins_of_ticket) != 0 ? first_of(pins & ~pins_of_ticket) : Pin::none;
        const bool needs_backend = (pins & ~bit_of(Pin::unlogged_tables)) != 0 || of_login != Pin::none;
        return {.pin = pin,
                .keeps_backend = is_pooled && (needs_backend || has_backend_memory || awaits_second_phase),
                .holds_transaction_locks = holds_transaction_locks,
                .hidden_pin = hidden,
                .later_pins = pins & ~bit_of(pin)};
    }

    // True if the session has, or is about to get, only such state as a ticket carries.
    [[nodiscard]] bool moves_with_ticket() const {
        if ((after_rollback() & ~pins_of_ticket) != 0 || of_login != Pin::none || of_router != Pin::none)
            return false;
        return holds_transaction_locks ? can_carry_transaction : ((found | unchecked) & pins_of_ticket) != 0;
    }
};

// ---- what became of a request? ----

inline bool is_mark_of_unanswered(const CommitMark &mark, const Resume &resume) {
    return mark.connection == resume.previous && mark.request >= resume.first_unanswered;
}

// Takes each such mark in the order of the WAL, with the verdict on its own transaction.
inline void apply_mark(const CommitMark &mark, Verdict transaction, Outcome &outcome) {
    if (mark.kind == CommitMark::Kind::external_effects)
        outcome.external_effects = true;
    else if (mark.kind != CommitMark::Kind::commit || transaction == Verdict::unknown)
        outcome.verdict = Verdict::unknown;
    else if (transaction == Verdict::committed && outcome.verdict != Verdict::unknown)
        outcome = {Verdict::committed, outcome.external_effects, mark.request, mark.answer};
}

inline bool has_lost_transaction(const Resume &resume, const Outcome &outcome) {
    return resume.in_transaction && outcome.verdict != Verdict::committed && !outcome.continues_transaction;
}

// ---- may this transaction be replayed? ----

// A replay can take another branch than the original, and the router would notice that too late. So whatever prevents
// a replay also fails one, before it happens.
class ReplayGuard {
public:
    void expect_replay(const ReplayPlan &plan) { requests_left_ = plan.requests; }
    [[nodiscard]] std::uint32_t requests_left() const { return requests_left_; }
    [[nodiscard]] bool allows_replay() const { return obstacle_ == ReplayObstacle::none; }

    // Returns true during a replay. The caller must then report this obstacle, and fail the transaction.
    [[nodiscard]] bool prevent_replay(ReplayObstacle obstacle) {
        obstacle_ = allows_replay() ? obstacle : obstacle_;
        is_reported_ = is_reported_ || requests_left_ > 0;
        return requests_left_ > 0;
    }

    // At each ReadyForQuery. The router's own exchanges between Attach and the replay end idle, and do not count.
    void end_request(bool idle) {
        if (!idle) {
            has_block_ = true;
            requests_left_ -= requests_left_ > 0 ? 1 : 0;
        } else if (const ReplayGuard ended = std::exchange(*this, {}); !ended.has_block_) {
            requests_left_ = ended.requests_left_;
        }
    }

    // Returns the transaction's first obstacle once, and otherwise none.
    ReplayObstacle take_unreported() {
        return allows_replay() || std::exchange(is_reported_, true) ? ReplayObstacle::none : obstacle_;
    }

private:
    ReplayObstacle obstacle_ = ReplayObstacle::none;
    bool is_reported_ = false;
    bool has_block_ = false;
    std::uint32_t requests_left_ = 0;
};

} // namespace pg_ha::routing
