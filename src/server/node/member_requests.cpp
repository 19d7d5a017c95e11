// SPDX-License-Identifier: PostgreSQL
//
// The node worker's answers to pg_hactl rotate and pg_hactl leave, which arrive at the peer port
// (net/member_request.hpp).
#include "net/repository_transfer.hpp"

#include "node_worker.hpp"
#include "shared/guc.hpp"

#include <charconv>

namespace pg_ha {

namespace {

MemberReply answer_removal(Driver &driver, const std::string &decimal_id) {
    std::uint64_t number = 0;
    if (std::from_chars(decimal_id.data(), decimal_id.data() + decimal_id.size(), number).ec != std::errc{})
        return {ReplyStatus::refused, "the request names no member"};
    const auto id = static_cast<NodeId>(number);
    const Status status = driver.status();
    if (status.role != Role::primary)
        return {ReplyStatus::refused, "it is no longer the primary"};
    if (status.configuration.find(id) == nullptr && status.configuration_in_force)
        return {};
    const std::string refusal = status.configuration.find(id) != nullptr ? driver.obey(RemoveMember{id}) : "";
    return {ReplyStatus::pending, refusal.empty() ? "the voters have not yet stored the change" : refusal};
}

} // namespace

MemberReply NodeWorker::answer_member_request(const MemberRequest &request) {
    if (following_)
        return following_->answer(request);
    if (driver() == nullptr || bootstrap_ != 0)
        return {ReplyStatus::refused, "it is not a member yet"};
    if (request.kind == RequestKind::remove_member)
        return answer_removal(*driver(), request.value);
    if (request.kind == RequestKind::read_repository)
        return answer_for_repository(state_directory(), request.value);
    return keeper_.answer(request, {secret_file(), state_directory(), guc_replication_conninfo}, [this] {
        reload_credentials();
        return membership_->credentials.secret;
    });
}

} // namespace pg_ha
