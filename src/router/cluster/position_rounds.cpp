// SPDX-License-Identifier: PostgreSQL
#include "position_rounds.hpp"

namespace pg_ha::router {

namespace {

constexpr std::chrono::milliseconds round_timeout{10};

} // namespace

void PositionRounds::wait(const std::shared_ptr<Waiter> &waiter) {
    waiting_.push_back({begun_ + 1, waiter});
    if (answered_ == begun_)
        schedule();
    watch();
}

void PositionRounds::answer(std::uint64_t round, const routing::Position &position) {
    if (round <= answered_)
        return;
    answered_ = round;
    position_ = position;
    schedule();
}

void PositionRounds::schedule() {
    if (!std::exchange(is_scheduled_, true))
        io_.defer([this] { serve(); });
}

void PositionRounds::serve() {
    is_scheduled_ = false;
    while (!waiting_.empty() && waiting_.front().first_round <= answered_) {
        const std::shared_ptr<Waiter> waiter = waiting_.front().waiter.lock();
        waiting_.pop_front();
        if (waiter)
            waiter->give(position_);
    }
    if (answered_ == begun_)
        begin_round();
}

void PositionRounds::begin_round() {
    std::erase_if(waiting_, [](const Entry &entry) { return entry.waiter.expired(); });
    for (const Entry &entry : waiting_) {
        if (entry.waiter.lock()->ask(begun_ + 1)) {
            begun_++;
            return;
        }
    }
}

// A backend that is slow or has failed must not hold up the other sessions.
void PositionRounds::watch() {
    if (watchdog_.is_running() || waiting_.empty())
        return;
    watchdog_.start(round_timeout, [this, round = begun_] {
        if (round == begun_)
            begin_round();
        watch();
    });
}

} // namespace pg_ha::router
