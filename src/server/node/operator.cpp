// SPDX-License-Identifier: PostgreSQL
//
// What operators ask (src/server/session/orders.hpp), in the node worker: the core decides whether it can be done, and
// carries it out.  Each order is answered at once, or when the primary has answered; whoever gave it waits for the outcome by itself.  ha_bootstrap() is the
// subject of node_startup.cpp.
#include "node_worker.hpp"

namespace pg_ha {

namespace {

template <class... Handlers> struct OneOf : Handlers... {
    using Handlers::operator()...;
};
template <class... Handlers> OneOf(Handlers...) -> OneOf<Handlers...>;

SettingsWanted settings_wanted(ClusterSetting setting, int32 value) {
    SettingsWanted wanted;
    switch (setting) {
    case setting_lease_duration:
        wanted.lease_learned = value == lease_auto;
        wanted.lease = value == lease_auto ? Settings{}.lease_duration : std::chrono::milliseconds(value);
        break;
    case setting_heartbeat_interval:
        wanted.heartbeat_interval = std::chrono::milliseconds(value);
        break;
    case setting_synchronous:
        wanted.synchronous = value != 0;
        break;
    case setting_min_sync_standbys:
        wanted.min_sync_standbys = value;
        break;
    case setting_retention_size:
        wanted.retention_mb = value;
        break;
    case setting_retention_time:
        wanted.retention_s = value;
        break;
    case cluster_settings:
        break;
    }
    return wanted;
}

} // namespace

// A command without a handler does not compile.
void NodeWorker::answer_operator() {
    const std::optional<Asked> asked = look_at_request();
    if (!asked || std::holds_alternative<mailbox::Bootstrap>(asked->command) || !take_request(asked->request))
        return;
    const uint32 request = asked->request;
    const auto with_member = [&](const MemberName &name, auto act) {
        if (name.bytes[0] == '\0')
            act(NodeId::none);
        else if (const Member *member = driver()->durable().configuration.find(std::string(name.bytes)))
            act(member->id);
        else
            answer_request(request, Said::refused, "", "it is no longer a member");
    };
    std::visit(OneOf{[](const mailbox::Bootstrap &) {},
                     [&](const mailbox::Failover &failover) { answer_failover(request, failover.accepts_loss); },
                     [&](const mailbox::Stand &) { answer(request, StandByOrder{}); },
                     [&](const mailbox::Switchover &to) { with_member(to.target, [&](NodeId id) { answer(request, Switchover{id}); }); },
                     [&](const mailbox::RelayedSwitchover &to) {
                         with_member(to.target, [&](NodeId id) { membership_->switchovers.ask(request, id, to.ends_lock_holders, *driver(), runtime_.now()); });
                     },
                     [&](const mailbox::Successor &to) {
                         with_member(to.target, [&](NodeId id) { answer_successor(request, id); });
                         status_due_ = {}; // the caller prepares that member by its row in the snapshot
                     },
                     [&](const mailbox::Pause &pause) { answer(request, SetPaused{pause.paused}); },
                     [&](const mailbox::Removal &of) { with_member(of.member, [&](NodeId id) { answer(request, RemoveMember{id}); }); },
                     [&](const mailbox::Setting &change) { answer(request, settings_wanted(change.setting, change.value)); },
                     [&](const mailbox::Fence &fence) { answer(request, FenceWanted{fence.member.bytes, fence.reason.bytes}); },
                     [&](const mailbox::Unfence &fence) { answer(request, FenceWanted{fence.member.bytes, std::nullopt}); },
                     [&](const mailbox::Rejoin &rejoin) { answer_rejoin(request, rejoin.accepts_loss); },
                     [&](const mailbox::Reinit &) { answer_reinit(request); }},
               asked->command);
}

void NodeWorker::answer_rejoin(uint32 request, bool accepted) {
    if (accepted)
        return answer(request, AcceptRejoin{});
    const std::string obstacle = driver()->obstacle(AcceptRejoin{});
    answer_request(request, obstacle.empty() ? Said::priced : Said::refused, "", obstacle.c_str());
}

void NodeWorker::answer_reinit(uint32 request) {
    const std::string refusal = request_reinit();
    answer_request(request, refusal.empty() ? Said::begun : Said::refused, "", refusal.c_str());
}

void NodeWorker::answer(uint32 request, const Command &command) {
    const std::string obstacle = driver()->obey(command);
    if (obstacle.empty() && std::holds_alternative<AcceptRejoin>(command)) // the restart would end the session before it answers
        rejoin_due_ = runtime_.now() + retry_every;
    if (obstacle.empty())
        write_status(); // who waits looks at it as soon as it has the answer
    answer_request(request, obstacle.empty() ? Said::begun : Said::refused, "", obstacle.c_str());
}

// What a switchover would meet now.
void NodeWorker::answer_successor(uint32 request, NodeId target) {
    const std::string obstacle = driver()->obstacle(Switchover{target});
    const Member *successor = driver()->durable().configuration.find(target != NodeId::none ? target : driver()->successor());
    answer_request(request, Said::priced, successor ? successor->name.c_str() : "", obstacle.c_str());
}

void NodeWorker::answer_failover(uint32 request, bool accepted) {
    ForcedFailover forced = driver()->forced_failover();
    Said answer = forced.obstacle.empty() ? Said::priced : Said::refused;
    if (forced.obstacle.empty() && accepted) {
        driver()->handle(ForceFailover{});
        const Status status = driver()->status();
        const bool leads = status.role == Role::promoting || status.role == Role::primary;
        answer = leads ? Said::begun : Said::refused;
        write_status(); // who waits looks at it as soon as it has the answer
        if (leads)
            ereport(WARNING, (errmsg("pg_ha: FORCED FAILOVER by an operator: this server becomes the primary of term %u",
                                     raw(status.term)),
                              errdetail("Unreachable voters: %s. Accepted: %s.", forced.missing.c_str(), forced.price.c_str()),
                              errhint("A former primary rejoins as a standby once it reaches this server. Until then, keep clients away from it.")));
        else
            forced.obstacle = status.reason;
    }
    answer_request(request, answer, forced.missing.c_str(),
                   answer == Said::refused ? forced.obstacle.c_str() : forced.price.c_str());
}

} // namespace pg_ha
