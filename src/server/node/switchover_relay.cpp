// SPDX-License-Identifier: PostgreSQL
#include "switchover_relay.hpp"

#include "desk.hpp"
#include "identity.hpp"
#include "shared/lock_holders.hpp"

#include <utility>

namespace pg_ha {

namespace {

constexpr Duration relay_timeout = std::chrono::seconds(5);

// The refusal must reach the standby within its timeout.
constexpr Duration relayed_holder_timeout = std::chrono::seconds(2);

// A relayed switchover has no drain, and so carries no transaction.
std::string refusal_for_lock_holder() {
    const SessionSlot *holder = find_lock_holder();
    if (holder == nullptr)
        return "";
    return std::string(name_of_holder(*holder).text) +
           " holds locks that a relayed switchover cannot carry; pg_ha.end_lock_holders overrides this";
}

} // namespace

void SwitchoverRelay::ask(std::uint32_t request, NodeId target, bool ends_lock_holders, const Driver &driver,
                          Instant now) {
    request_ = request;
    message_ = RelayedSwitchover{strong_random(), driver.durable().term, target, std::nullopt, ends_lock_holders};
    message_until_ = now + relay_timeout;
}

void SwitchoverRelay::update(Driver &driver, Instant now) {
    if (request_ != 0)
        await_answer(driver, now);
    else
        answer_members(driver, now);
    if (now >= message_until_)
        message_.reset();
    Outside own = outside_board().own();
    if (std::exchange(own.switchover, message_) != message_)
        outside_board().tell(std::move(own));
}

// A primary that switches over at once may send no answer.
void SwitchoverRelay::await_answer(Driver &driver, Instant now) {
    std::optional<std::string> refusal;
    for (const Member &member : driver.durable().configuration.members)
        if (const auto reply = outside_board().said_by(member.id).switchover; reply && reply->id == message_->id)
            refusal = reply->refusal;
    if (!refusal && driver.durable().term > message_->term)
        refusal = "";
    if (!refusal && now < message_until_)
        return;
    const std::string text = refusal.value_or("the primary does not answer");
    answer_request(std::exchange(request_, 0), text.empty() ? Said::begun : Said::refused, "", text.c_str());
    message_until_ = now;
}

void SwitchoverRelay::answer_members(Driver &driver, Instant now) {
    const DurableState &state = driver.durable();
    if (state.configuration.recorded_by != state.self)
        return;
    std::optional<RelayedSwitchover> asked;
    for (const Member &member : state.configuration.members)
        if (const auto said = outside_board().said_by(member.id).switchover;
            said && !said->refusal && said->term == state.term && !answered_.contains(said->id) &&
            member.kind == MemberKind::data && driver.node().liveness(member.id, now) == Liveness::alive)
            asked = said;
    const std::string blocker = asked && !asked->ends_lock_holders ? refusal_for_lock_holder() : "";
    blocked_since_ = blocker.empty() ? never : std::min(blocked_since_, now);
    if (!asked || (!blocker.empty() && now - blocked_since_ < relayed_holder_timeout))
        return;
    answered_.insert(asked->id);
    const std::string refusal = blocker.empty() ? driver.obey(Switchover{asked->target}) : blocker;
    asked->refusal = refusal.substr(0, relayed_refusal_bytes_max);
    message_ = asked;
    message_until_ = now + relay_timeout;
}

} // namespace pg_ha
