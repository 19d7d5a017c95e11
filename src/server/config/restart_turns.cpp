// SPDX-License-Identifier: PostgreSQL
#include "restart_turns.hpp"

#include "os/strings.hpp"
#include "peers.hpp"
#include "shared/errcodes.hpp"
#include "shared/guc.hpp"

#include <algorithm>
#include <cstring>

namespace pg_ha::config {

namespace {

constexpr int turn_timeout_s = 5;

// By then the others have noticed the shutdown, or the restart has not begun.
constexpr uint64 turn_length_ns = 30 * second_ns;

bool is_running_member(const MemberRow &member) {
    const auto is_its_turn = [&member](const RestartTurn &turn) {
        return turn.member == member.id && turn.incarnation == member.incarnation && boot_now_ns() < turn.until_ns;
    };
    return (member.self || member.has_liveness("alive")) && strcmp(member.role, "stopping") != 0 &&
           strcmp(member.role, "deposed") != 0 && std::ranges::none_of(config_state->restart_turns, is_its_turn);
}

bool holds_commits(const MemberRow &member) {
    return !member.is_witness() && !member.fenced && (member.is_primary || (member.streaming && !member.is_stalled));
}

} // namespace

std::string take_restart_turn(const std::string &name) {
    const FilesLock lock;
    const auto snapshot = cluster_snapshot();
    int own = -1;
    int other_votes = 0;
    int other_copies = 0;
    Fields away;
    for (int i = 0; i < snapshot->member_count; i++) {
        const MemberRow &member = snapshot->members[i];
        if (member.name == name) {
            own = i;
            continue;
        }
        const bool runs = is_running_member(member);
        other_votes += runs && member.voter ? 1 : 0;
        other_copies += runs && holds_commits(member) && (member.voter || member.in_sync_set) ? 1 : 0;
        if (member.voter && !(runs && (member.is_witness() || holds_commits(member))))
            away.emplace_back(member.name);
    }
    if (own < 0)
        return "";
    const MemberRow &asking = snapshot->members[own];
    const int needed_standbys = snapshot->synchronous ? snapshot->min_sync_standbys : 0;
    const bool ends_majority = other_votes == snapshot->voters / 2;
    const bool ends_commits = holds_commits(asking) && other_copies == needed_standbys;
    if (snapshot->takes_commits && asking.voter && !away.empty() && (ends_majority || ends_commits))
        return os::join(away, ", ");
    config_state->restart_turns.at(own) = {asking.id, asking.incarnation, boot_now_ns() + turn_length_ns};
    return "";
}

void require_restart_turn() {
    raise_on_failure([] {
        std::vector<MemberRow> primary = data_members();
        std::erase_if(primary, [](const MemberRow &member) { return !member.is_primary || member.self; });
        const std::vector<Answer> answers = ask_members(primary, "turn", guc_node_name, turn_timeout_s);
        const std::string away =
            answers.empty() || answers[0].error ? take_restart_turn(guc_node_name) : answers[0].text;
        if (!away.empty())
            throw Refusal("a restart of this server would stop writes now",
                          "These members are down, restarting or not streaming: " + away + ".",
                          "Try again when ha_status() shows that they are back. To restart although writes stop, use "
                          "the service manager.",
                          errcode_order_refused);
    });
}

} // namespace pg_ha::config
