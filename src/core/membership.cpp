// SPDX-License-Identifier: PostgreSQL
//
// The order of steps: sync rule first (durability), then who leaves, who comes, who votes.
#include "membership.hpp"
#include "planted.hpp"
#include "quorum.hpp"
#include "zone_votes.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

std::size_t data_voters(const Configuration &configuration) {
    return static_cast<std::size_t>(std::ranges::count_if(
        configuration.members, [](const Member &member) { return member.voter && member.kind == MemberKind::data; }));
}

// Of two servers one votes, and that is enough for an election as long as everybody in S has each commit.  So the other may be in S,
// too: else whoever has to make it the primary would always lose commits.  It stays there when more servers come, and until
// these have caught up they do not keep it out.
bool may_count(const Configuration &current, const Member &member, const MembershipFacts &facts) {
    if (member.kind != MemberKind::data || facts.readers.contains(member.id))
        return false;
    if (member.voter)
        return true;
    const auto servers = std::ranges::count_if(current.members, [&](const Member &m) {
        return m.kind == MemberKind::data && !facts.readers.contains(m.id) && (m.id == member.id || facts.caught_up.contains(m.id));
    });
    const bool second = current.voter_count() == 1 && (servers == 2 || contains(current.sync.set, member.id));
    return second && !planted(Bug::pair_without_copies);
}

// Whether this identity in S will never confirm a commit again.  It may have left the members already.
bool is_gone(const Configuration &current, const MembershipFacts &facts, NodeId id) {
    return facts.replaced.contains(id) || !current.find(id);
}

bool can_confirm(const Configuration &current, const MembershipFacts &facts, NodeId id) {
    return !is_gone(current, facts, id) && !facts.lost.contains(id);
}

// The identities that stay in S only because min_sync_standbys needs them, whatever else would take them out.  Commits
// wait for them, or for others to come in.  Those that can confirm are preferred, then those that may come back.
std::vector<NodeId> held_for_minimum(const Configuration &current, const MembershipFacts &facts) {
    std::vector<NodeId> held, gone;
    std::size_t counted = 0;
    for (NodeId id : current.sync.set) {
        if (is_gone(current, facts, id))
            gone.push_back(id);
        else if (facts.lost.contains(id) || !may_count(current, *current.find(id), facts))
            held.push_back(id);
        else
            ++counted;
    }
    const std::size_t minimum = facts.min_sync_standbys + 1U;
    std::stable_partition(held.begin(), held.end(), [&](NodeId id) { return can_confirm(current, facts, id); });
    held.resize(std::min(held.size(), minimum - std::min(minimum, counted)));
    // An identity that is gone answers no election, so it stays only where it keeps w from falling.
    for (NodeId id : gone)
        if (counted + held.size() < std::min<std::size_t>(minimum, current.sync.quorum) && !planted(Bug::minimum_not_kept))
            held.push_back(id);
    return held;
}

// S shall be all data voters that stay and are not lost, and those that are held; nothing in asynchronous mode.  Beside
// a single voter no learner can get a vote while a held learner is in S, so a learner may take the place of a held one.
std::vector<NodeId> wanted_set(const Configuration &current, const MembershipFacts &facts) {
    std::vector<NodeId> set;
    if (!facts.synchronous)
        return set;
    const std::vector<NodeId> held = held_for_minimum(current, facts);
    for (const Member &member : current.members) {
        const bool relieves = !held.empty() && current.voter_count() == 1 && member.kind == MemberKind::data &&
                              !facts.readers.contains(member.id);
        if ((may_count(current, member, facts) || relieves) && can_confirm(current, facts, member.id))
            set.push_back(member.id);
    }
    set.insert(set.end(), held.begin(), held.end());
    return set;
}

std::string why_lost(const MembershipFacts &facts, NodeId id) {
    auto it = facts.lost.find(id);
    return it == facts.lost.end() ? "" : ": " + it->second;
}

// A step that changes nothing but the sync rule.  The record is copied only where there is one: it is looked for all the time.
struct SyncStep {
    SyncRule next;
    bool postgres_first = false;
    std::string reason;
};

// One step leads from one copy to two and back: w is always all of S.
std::optional<SyncStep> sync_step_alone(const Configuration &current, const MembershipFacts &facts) {
    SyncStep step{current.sync, false, ""};
    SyncRule &next = step.next;
    next.set.clear();
    const std::vector<NodeId> wanted = wanted_set(current, facts);
    const bool somebody_leaves = std::ranges::any_of(current.sync.set, [&](NodeId id) { return !contains(wanted, id); });
    for (NodeId id : wanted) // to leave and to come in one step would not be safe
        if (contains(current.sync.set, id) || (facts.ready.contains(id) && !somebody_leaves))
            next.set.insert(std::ranges::upper_bound(next.set, id), id);
    next.quorum = static_cast<std::uint16_t>(next.set.size());
    if (next == current.sync)
        return std::nullopt;
    step.postgres_first = !rules_meet(current.sync, next);
    step.reason = next.set.size() > 1 ? "commits wait for the second server" : "commits do not wait for the second server";
    for (const auto &[id, why] : facts.lost)
        if (contains(current.sync.set, id) && !contains(next.set, id))
            step.reason += ": " + current.find(id)->name + " is " + why;
    return step;
}

// One at a time.  First who will never come back: if the primary died now, an election might have to ask it.  Last who
// streams: it is taken for lost because somebody's confirmations do not get through, and nobody knows whose.
NodeId who_leaves(const Configuration &current, const std::vector<NodeId> &wanted, const MembershipFacts &facts) {
    const auto certainty = [&](NodeId id) { return is_gone(current, facts, id) ? 3 : facts.caught_up.contains(id) ? 1
                                                                                                                  : 2; };
    NodeId leaving = NodeId::none;
    for (NodeId id : current.sync.set)
        if (!contains(wanted, id) && (leaving == NodeId::none || certainty(id) > certainty(leaving)))
            leaving = id;
    return leaving;
}

// Whether w is all of S before and after the next step.  It is not while a held member is exchanged: the successor
// enters first, with the same w, so that no commit in between has fewer copies.
bool steps_alone(const Configuration &current, const std::vector<NodeId> &wanted, const MembershipFacts &facts) {
    const SyncRule &rule = current.sync;
    const bool all_stay = std::ranges::all_of(rule.set, [&](NodeId id) { return contains(wanted, id); });
    const bool exchanging = rule.quorum > 1 && rule.quorum < rule.set.size() && !all_stay;
    return current.voter_count() == 1 && !exchanging && held_for_minimum(current, facts).empty();
}

// Whether w members of S besides `leaving` can confirm.  A step that takes it out and keeps w waits for them, and would
// hold up all later steps, such as the admission of the standby that ends the wait.
bool is_spare(const Configuration &current, const MembershipFacts &facts, NodeId leaving) {
    const auto others = std::ranges::count_if(current.sync.set, [&](NodeId id) { return id != leaving && can_confirm(current, facts, id); });
    return others >= current.sync.quorum;
}

std::optional<SyncStep> sync_step(const Configuration &current, const MembershipFacts &facts) {
    const SyncRule &now = current.sync;
    const std::vector<NodeId> wanted = wanted_set(current, facts);
    SyncStep step{now, false, ""};
    SyncRule &next = step.next;

    if (wanted.empty()) {
        if (now.set.empty())
            return std::nullopt;
        if (now.quorum > 1) {
            --next.quorum;
            step.reason = "synchronous mode ends: write quorum lowered";
        } else {
            next.set.clear();
            step.reason = "synchronous mode ends: sync set emptied";
        }
        return step;
    }
    if (now.set.empty()) { // the primary alone counts: what it has, it has
        next = SyncRule{{facts.self}, 1};
        step.reason = "synchronous mode begins";
        return step;
    }
    if (steps_alone(current, wanted, facts))
        return sync_step_alone(current, facts);
    const auto staying = static_cast<std::size_t>(
        std::count_if(now.set.begin(), now.set.end(), [&](NodeId id) { return contains(wanted, id); }));
    // Only as far as there are members to meet it: one that is gone would stop all writes, and gaining another
    // is the way on.
    const auto present = static_cast<std::size_t>(
        std::count_if(now.set.begin(), now.set.end(), [&](NodeId id) { return facts.ready.contains(id); }));
    const std::size_t quorum = write_quorum(staying, data_voters(current), facts.min_sync_standbys);
    if (now.quorum < quorum && now.quorum < present) {
        ++next.quorum;
        step.postgres_first = !planted(Bug::raise_w_in_record_first);
        step.reason = "write quorum raised to " + std::to_string(next.quorum);
        return step;
    }
    const auto gains_one_of = [&](const std::set<NodeId> &able) {
        const auto coming =
            std::ranges::find_if(wanted, [&](NodeId id) { return !contains(now.set, id) && able.contains(id); });
        if (coming == wanted.end())
            return false;
        next.set.insert(std::ranges::upper_bound(next.set, *coming), *coming);
        step.reason = "sync set gains " + current.find(*coming)->name;
        if (now.quorum <= present && now.quorum < write_quorum(staying + 1, data_voters(current), facts.min_sync_standbys)) {
            ++next.quorum;
            step.postgres_first = !planted(Bug::raise_w_in_record_first);
            step.reason += ", write quorum raised to " + std::to_string(next.quorum);
        }
        return true;
    };
    // Before commits go on with fewer copies, who has caught up steps in, however short it has been back.
    if (now.quorum > quorum && gains_one_of(facts.caught_up))
        return step;
    const bool fewer = now.quorum > quorum && (staying == now.set.size() || now.quorum > staying);
    if (fewer) {
        --next.quorum;
        step.postgres_first = planted(Bug::lower_w_in_postgres_first);
        step.reason = "write quorum lowered to " + std::to_string(next.quorum);
    }
    // Where w falls, one member leaves in the same step: with it in S, one more would have to answer an election.
    const NodeId leaving = who_leaves(current, wanted, facts);
    if (leaving != NodeId::none && (fewer ? !facts.caught_up.contains(leaving) : is_spare(current, facts, leaving))) {
        const Member *member = current.find(leaving);
        step.reason += (fewer ? ", sync set loses " : "sync set loses ") + (member ? member->name : std::string("a removed member")) + why_lost(facts, leaving);
        if (!fewer)
            step.postgres_first = !planted(Bug::leave_in_record_first);
        std::erase(next.set, leaving);
    } else if (fewer) {
        const char *separator = ": ";
        for (NodeId id : now.set)
            if (!contains(wanted, id) && facts.lost.contains(id))
                step.reason += std::exchange(separator, ", ") + current.find(id)->name + " is " + facts.lost.at(id);
    }
    if (next != now)
        return step;
    if (planted(Bug::enter_not_caught_up) ? gains_one_of(std::set<NodeId>(wanted.begin(), wanted.end())) : gains_one_of(facts.ready))
        return step;
    return std::nullopt;
}

// An identity that S could not let go stays in S without being a member: its name is free for the successor.
std::optional<MembershipStep> removal_step(const Configuration &current, const MembershipFacts &facts) {
    for (NodeId id : facts.replaced) {
        const Member *member = current.find(id);
        if (!member || id == facts.self)
            continue;
        MembershipStep step{current, false,
                            member->name + (facts.unwanted.contains(id) ? " is removed from the cluster"
                                                                        : " is removed: a node with the same name and a new identity has asked to join")};
        if (facts.unwanted.contains(id)) // a new identity of the same server stays fenced
            step.next.fences.erase(member->name);
        std::erase_if(step.next.members, [&](const Member &m) { return m.id == id; });
        return step;
    }
    return std::nullopt;
}

std::optional<MembershipStep> admission_step(const Configuration &current, const MembershipFacts &facts) {
    for (const auto &[id, applicant] : facts.applicants) {
        MembershipStep step{current, false, ""};
        auto &members = step.next.members;
        auto it = std::find_if(members.begin(), members.end(), [&, id = id](const Member &m) { return m.id == id; });
        if (it != members.end()) {
            const Member changed = described(*it, applicant);
            if (changed == *it)
                continue;
            *it = changed;
            step.reason = changed.name + " has a new address or priority";
            return step;
        }
        // A removed identity that is still in S lacks the commits that its successor has confirmed under its name.
        if (current.find(applicant.name) || members.size() >= facts.members_max || contains(current.sync.set, id))
            continue;
        Member learner = applicant;
        learner.voter = false;
        members.push_back(learner);
        std::sort(members.begin(), members.end(), [](const Member &a, const Member &b) { return a.id < b.id; });
        step.reason = learner.name + " is admitted as learner";
        return step;
    }
    return std::nullopt;
}

// Learners that may vote now, data nodes first.  A witness stands in for a data node that is missing to make the
// count odd, so there are always more data voters than witnesses: votes without data behind them make a majority
// that cannot lead, and take one from those that can.
std::vector<NodeId> ready_to_vote(const Configuration &current, const MembershipFacts &facts) {
    std::vector<NodeId> ready;
    int lead = 0; // of data voters over witnesses that vote
    for (const Member &member : current.members)
        if (member.voter && !facts.replaced.contains(member.id) && !facts.readers.contains(member.id))
            lead += member.kind == MemberKind::data ? 1 : -1;
    for (const MemberKind kind : {MemberKind::data, MemberKind::witness})
        for (const Member &member : current.members) {
            if (member.kind != kind || member.voter || facts.replaced.contains(member.id) || facts.readers.contains(member.id) ||
                !facts.caught_up.contains(member.id) || (kind == MemberKind::witness && lead < 2))
                continue;
            lead += kind == MemberKind::data ? 1 : -1;
            ready.push_back(member.id);
        }
    return ready;
}

std::vector<NodeId> voting_readers(const Configuration &current, const MembershipFacts &facts) {
    std::vector<NodeId> readers;
    for (NodeId id : facts.readers)
        if (current.is_voter(id))
            readers.push_back(id);
    return readers;
}

std::vector<NodeId> voting_witnesses(const Configuration &current) {
    std::vector<NodeId> witnesses;
    for (const Member &member : current.members)
        if (member.voter && member.kind == MemberKind::witness)
            witnesses.push_back(member.id);
    return witnesses;
}

// The step that takes this member's vote, if the remaining voters could elect a successor of the primary now.
std::optional<MembershipStep> without_vote_of(const Configuration &current, const MembershipFacts &facts, NodeId id,
                                              const char *why) {
    MembershipStep step{current, false, current.find(id)->name + why};
    std::ranges::find(step.next.members, id, &Member::id)->voter = false;
    std::set<NodeId> others = facts.caught_up;
    others.erase(facts.self);
    if (!has_majority(step.next, others))
        return std::nullopt;
    return step;
}

// Takes the vote of a member that only reads, once no commit waits for it.  It keeps it where fewer than three voters would be
// left, of which none could be lost, or where servers would not outnumber witnesses any more; and until a majority of the others is there.
std::optional<MembershipStep> reader_step(const Configuration &current, const MembershipFacts &facts) {
    const std::vector<NodeId> readers = voting_readers(current, facts);
    const std::size_t left = current.voter_count() - 1;
    if (readers.empty() || left < 3 || 2 * (data_voters(current) - 1) <= left)
        return std::nullopt;
    for (NodeId id : readers)
        if (!contains(current.sync.set, id))
            if (auto step = without_vote_of(current, facts, id, " is a read replica: it no longer votes"))
                return step;
    return std::nullopt;
}

// A witness votes only to make the number of voters odd. A read replica that still votes gives its vote up first.
std::optional<MembershipStep> witness_step(const Configuration &current, const MembershipFacts &facts) {
    if (current.voter_count() % 2 == 1 || !voting_readers(current, facts).empty())
        return std::nullopt;
    const std::vector<NodeId> witnesses = voting_witnesses(current);
    if (witnesses.empty())
        return std::nullopt;
    const auto lagging = std::ranges::find_if(witnesses, [&](NodeId id) { return !facts.caught_up.contains(id); });
    return without_vote_of(current, facts, lagging != witnesses.end() ? *lagging : witnesses.front(),
                           " no longer votes: the number of voters is odd without it");
}

// Whether a voter will give its vote up once this learner has one. A witness does so only for a server that keeps up.
bool replaces_voter(const Configuration &current, const MembershipFacts &facts, NodeId learner) {
    if (!voting_readers(current, facts).empty())
        return true;
    return current.find(learner)->kind == MemberKind::data && facts.ready.contains(learner) &&
           !voting_witnesses(current).empty() && !planted(Bug::witness_keeps_vote);
}

// One voter at a time, but only on the way to an odd number: from an odd count two must be ready, or one that
// replaces a voter.
std::optional<MembershipStep> voter_step(const Configuration &current, const MembershipFacts &facts) {
    const std::vector<NodeId> ready = ready_to_vote(current, facts);
    if (ready.empty())
        return std::nullopt;
    if (current.voter_count() % 2 == 1 && ready.size() == 1 && !replaces_voter(current, facts, ready.front()))
        return std::nullopt;
    // A learner in S beside several voters could not answer an election that needs it.
    const auto next = std::ranges::find_if(current.members, [&](const Member &m) { return !m.voter && contains(current.sync.set, m.id); });
    const NodeId chosen = next == current.members.end() ? ready.front() : next->id;
    if (!contains(ready, chosen))
        return std::nullopt;
    MembershipStep step{current, false, ""};
    for (Member &member : step.next.members)
        if (member.id == chosen) {
            member.voter = true;
            step.reason = member.name + " becomes a voter";
        }
    return step;
}

// Two voters can lose none.  Until there is a third, the primary decides alone, and commits go on without the other one.  Nobody
// is elected without the primary in either case.  Where an election would have to ask more of S than the primary, S changes first.
std::optional<MembershipStep> pair_step(const Configuration &current, const MembershipFacts &facts) {
    const bool all_count = current.sync.set.empty() || current.sync.quorum == current.sync.set.size();
    if (current.voter_count() != 2 || !all_count || !ready_to_vote(current, facts).empty())
        return std::nullopt;
    MembershipStep step{current, false, ""};
    for (Member &member : step.next.members)
        if (member.voter && member.id != facts.self && !facts.readers.contains(member.id)) {
            member.voter = false;
            step.reason = member.name + " no longer votes: a cluster of two voters could not lose either";
            return step;
        }
    return std::nullopt;
}

} // namespace

Member described(const Member &recorded, const Member &by_itself) {
    Member member = by_itself;
    member.name = recorded.name;
    member.kind = recorded.kind;
    member.voter = recorded.voter;
    return member;
}

SyncRule first_rule(const Configuration &before, NodeId winner, std::set<NodeId> there, const std::set<NodeId> &equal,
                    unsigned min_sync_standbys) {
    SyncRule all = before.sync;
    if (all.set.empty() || planted(Bug::winner_outside_sync_set))
        return all;
    there.insert(winner); // it counts as one of the w, so it must be in S
    for (NodeId id : there)
        if (!contains(all.set, id)) // the same w of more members is safe
            all.set.insert(std::ranges::upper_bound(all.set, id), id);
    SyncRule few;
    std::size_t have = 0;
    for (NodeId id : all.set)
        if (there.contains(id)) {
            few.set.push_back(id);
            have += id == winner || equal.contains(id) || planted(Bug::first_record_unsafe);
        }
    const std::size_t quorum = write_quorum(few.set.size(), data_voters(before), min_sync_standbys);
    few.quorum = static_cast<std::uint16_t>(quorum);
    if (have < quorum) // an election could miss a commit
        return all;
    if (few.set.size() >= all.quorum && !planted(Bug::first_record_unsafe)) {
        all.quorum = std::max(all.quorum, few.quorum);
        return all;
    }
    return few.set.size() < min_sync_standbys + 1u ? all : few;
}

std::optional<MembershipStep> next_step(const Configuration &current, const MembershipFacts &facts) {
    if (current.synchronous != facts.synchronous) {
        MembershipStep step{current, false, facts.synchronous ? "synchronous mode requested" : "asynchronous mode requested"};
        step.next.synchronous = facts.synchronous;
        return step;
    }
    if (facts.settings != SettingsWanted{})
        if (Configuration next = with(current, facts.settings); next != current)
            return MembershipStep{next, false, "cluster-wide settings: " + settings_changed(current, next)};
    if (facts.paused && *facts.paused != current.paused) {
        MembershipStep step{current, false, *facts.paused ? "elections are paused by an operator" : "elections go on"};
        step.next.paused = *facts.paused;
        return step;
    }
    for (const FenceWanted &fence : facts.fences)
        if (Configuration next = with(current, fence); next != current)
            return MembershipStep{next, false, fence.member + (fence.reason ? " is fenced by an operator" : " is not fenced any more")};
    if (const NodeId spare = server_without_vote(current, facts); spare != NodeId::none) {
        MembershipFacts with_reader = facts; // it takes the same steps as a read replica
        with_reader.readers.insert(spare);
        std::optional<MembershipStep> step = next_step(current, with_reader);
        if (step && current.is_voter(spare) && !step->next.is_voter(spare))
            step->reason = current.find(spare)->name + " no longer votes: the loss of its zone would leave no majority";
        return step;
    }
    if (current.voter_count() % 2 == 0) // two voters can lose none: not a moment longer than needed
        if (auto step = voter_step(current, facts))
            return step;
    if (auto step = pair_step(current, facts))
        return step;
    if (const std::optional<SyncStep> step = sync_step(current, facts)) {
        MembershipStep whole{current, step->postgres_first, step->reason};
        whole.next.sync = step->next;
        return whole;
    }
    if (auto step = removal_step(current, facts))
        return step;
    if (auto step = admission_step(current, facts))
        return step;
    if (auto step = reader_step(current, facts))
        return step;
    if (auto step = witness_step(current, facts))
        return step;
    return voter_step(current, facts);
}

} // namespace pg_ha
