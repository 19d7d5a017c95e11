// SPDX-License-Identifier: PostgreSQL
#include "promotion_control.hpp"

#include "shared/guc.hpp"
#include "shared/shmem.hpp"

namespace pg_ha {

namespace {

constexpr Duration promotion_poll = std::chrono::milliseconds(1);
constexpr Duration command_poll = std::chrono::milliseconds(10);

} // namespace

PromotionControl::Result PromotionControl::start(const Promote &order, const PrimaryLoss &loss, Instant now) {
    order_ = order;
    if (guc_promotion_command[0] != '\0') {
        command_.start(order.term, loss);
        return {};
    }
    promotion_.start(order_, now);
    return poll_postgres(now);
}

PromotionControl::Result PromotionControl::poll(Instant now) {
    const PromotionCommand::Answer answer = command_.poll(now);
    if (answer == PromotionCommand::Answer::no)
        return {Promotion::Outcome::failed, {command_.refusal(), true}};
    if (answer == PromotionCommand::Answer::yes)
        promotion_.start(order_, now);
    return poll_postgres(now);
}

PromotionControl::Result PromotionControl::poll_postgres(Instant now) {
    if (!promotion_.running())
        return {};
    const Promotion::Outcome outcome = promotion_.poll(now);
    if (outcome == Promotion::Outcome::pending)
        return {};
    wake_latch(shared->manager_latch); // the manager worker requests a checkpoint
    return {outcome, {promotion_.failure()}};
}

Instant PromotionControl::next_poll(Instant now) const {
    if (promotion_.running())
        return now + promotion_poll;
    return command_.pending() ? now + command_poll : never;
}

void PromotionControl::call_off() {
    command_.call_off();
    promotion_.call_off();
}

} // namespace pg_ha
