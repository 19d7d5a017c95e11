// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl asks of a follower: its promotion, a rewind or a re-clone, and to forget another follower.
#include "following.hpp"

#include "driver/following_text.hpp"
#include "local_state.hpp"
#include "os/files.hpp"
#include "shared/timeline_files.hpp"

extern "C" {
#include "access/xlog.h"
}

#include <algorithm>
#include <ranges>

namespace pg_ha {

namespace {

// A source that is still running gets this many failovers before it uses a forced promotion's timeline ID.
constexpr std::uint32_t forced_timeline_gap = 16;

} // namespace

MemberReply FollowerNode::answer(const MemberRequest &request) try {
    switch (request.kind) {
    case RequestKind::check_secret:
        return {};
    case RequestKind::promote:
    case RequestKind::force_promotion:
        return begin_promotion(request);
    case RequestKind::replace_data:
        may_replace_data_ = self_.halt == Halt::diverged || self_.halt == Halt::lacks_wal;
        return {};
    case RequestKind::remove_member:
        if (others_.contains(request.value) && others_.at(request.value).report.is_alive)
            return {ReplyStatus::refused, request.value + " is still running"};
        others_.erase(request.value);
        store_followers();
        return {};
    default:
        return {ReplyStatus::refused, "it follows another site, and is not a member yet"};
    }
} catch (const std::runtime_error &error) {
    return {ReplyStatus::refused, error.what()};
}

// The caller's proof holds only for the position that it has seen.
MemberReply FollowerNode::begin_promotion(const MemberRequest &request) {
    if (self_.is_opening)
        return {};
    is_forced_ = request.kind == RequestKind::force_promotion;
    if (!self_.yields_to.empty())
        return {ReplyStatus::refused, "a promotion of " + self_.yields_to + " has begun"};
    if (!is_forced_ && request.value != to_string(self_.position))
        return {ReplyStatus::refused, "it has received more WAL meanwhile"};
    if (!local_.position_known || !local_.promotable)
        return {ReplyStatus::refused, "its data is not consistent without more WAL"};
    close_gate();
    if (is_forced_)
        os::write_file(in_state_directory(forced_file), "");
    else
        os::remove_tree(in_state_directory(forced_file));
    if (!before_promotion_) {
        os::remove_tree(in_state_directory("/state"));
        self_.position = look_at_server().position;
        os::write_file(in_state_directory(promotion_file), record_text(self_));
        before_promotion_ = self_;
    }
    self_.is_opening = awaits_others_ = true;
    return {};
}

// A follower withdraws if the others cannot all yield. Of two that begin at once, the one with the later name does.
void FollowerNode::continue_promotion(Instant now) {
    const auto has_yielded = [this](const Other &other) {
        return other.report.is_alive ? other.report.yields_to == self_.name && other.report.halt != Halt::promoting
                                     : is_forced_;
    };
    const bool lacks_follower = !is_forced_ && !std::ranges::all_of(site(), &Follower::is_alive);
    const bool has_rival = has_found_primary_ || (!self_.yields_to.empty() && self_.yields_to < self_.name);
    if (!awaits_others_) {
        self_.is_opening = promotion_.poll(now) != Promotion::Outcome::failed;
    } else if (has_rival || lacks_follower) {
        self_.is_opening = false;
        if (local_.position == self_.position) { // otherwise an earlier attempt has begun a timeline
            os::remove_tree(in_state_directory(promotion_file));
            os::remove_tree(in_state_directory(forced_file));
            before_promotion_.reset();
        }
    } else if (std::ranges::all_of(others_ | std::views::values, has_yielded)) {
        awaits_others_ = false;
        // Two followers that are forced without hearing each other get different timelines.
        const auto place = static_cast<std::uint32_t>(std::distance(others_.begin(), others_.lower_bound(self_.name)));
        const Term term{raw(newest_timeline()) + 1 + (is_forced_ ? forced_timeline_gap + place : 0)};
        if (RecoveryInProgress()) // without pg_ha.promotion_command, which may be the source's own
            self_.is_opening =
                promotion_.start_postgres({term, local_.position, is_forced_}, now) != Promotion::Outcome::failed;
    }
}

} // namespace pg_ha
