// SPDX-License-Identifier: PostgreSQL
//
// What operators ask (src/server/session/orders.hpp), in the node worker: the core decides whether it can be done, and
// carries it out.  Each order is answered at once; whoever gave it waits for the outcome by itself.  ha_bootstrap() is the
// subject of node_startup.cpp.
#include "node_worker.hpp"

namespace pg_ha {

namespace {

std::optional<Command> command_of(Ask what, NodeId target) {
    switch (what) {
    case Ask::switchover:
        return Switchover{target};
    case Ask::pause:
        return SetPaused{true};
    case Ask::resume:
        return SetPaused{false};
    case Ask::removal:
        return RemoveMember{target};
    case Ask::stand:
        return StandByOrder{};
    case Ask::accept_rejoin:
        return AcceptRejoin{};
    default:
        return std::nullopt;
    }
}

SettingsWanted settings_wanted(const char *order) {
    SettingsWanted wanted;
    int setting = 0, value = 0;
    if (sscanf(order, "%d %d", &setting, &value) != 2)
        return wanted;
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
        wanted.min_sync_standbys = static_cast<std::uint16_t>(value);
        break;
    case setting_retention_size:
        wanted.retention_mb = value;
        break;
    case setting_retention_time:
        wanted.retention_s = value;
        break;
    }
    return wanted;
}

FenceWanted fence_wanted(const Asked &asked) {
    if (asked.what == Ask::unfence)
        return {asked.target, std::nullopt};
    const char *blank = strchr(asked.target, ' ');
    return blank ? FenceWanted{std::string(asked.target, blank), blank + 1} : FenceWanted{asked.target, ""};
}

} // namespace

void NodeWorker::answer_operator() {
    const Asked asked = look_at_request();
    if (asked.what == Ask::nothing || asked.what == Ask::bootstrap || !take_request(asked.request))
        return;
    if (asked.what == Ask::price || asked.what == Ask::forced_failover)
        return answer_failover(asked);
    if (asked.what == Ask::fence || asked.what == Ask::unfence)
        return answer(asked, fence_wanted(asked));
    if (asked.what == Ask::rejoin_check) {
        const std::string obstacle = driver()->obstacle(AcceptRejoin{});
        return answer_request(asked.request, obstacle.empty() ? Said::priced : Said::refused, "", obstacle.c_str());
    }
    if (asked.what == Ask::reinit) {
        const std::string refusal = request_reinit();
        return answer_request(asked.request, refusal.empty() ? Said::begun : Said::refused, "", refusal.c_str());
    }
    if (asked.what == Ask::setting)
        return answer(asked, settings_wanted(asked.target));
    const bool names_member = asked.target[0] != '\0';
    const Member *target = names_member ? driver()->durable().configuration.find(std::string(asked.target)) : nullptr;
    if (names_member && !target)
        return answer_request(asked.request, Said::refused, "", "it is no longer a member");
    const NodeId id = target ? target->id : NodeId::none;
    if (asked.what == Ask::successor)
        return answer_successor(asked, id);
    if (const std::optional<Command> command = command_of(asked.what, id))
        answer(asked, *command);
}

void NodeWorker::answer(const Asked &asked, const Command &command) {
    const std::string obstacle = driver()->obey(command);
    if (obstacle.empty() && std::holds_alternative<AcceptRejoin>(command)) // the restart would end the session before it answers
        rejoin_due_ = runtime_.now() + retry_every;
    if (obstacle.empty())
        write_status(); // who waits looks at it as soon as it has the answer
    answer_request(asked.request, obstacle.empty() ? Said::begun : Said::refused, "", obstacle.c_str());
}

// What a switchover would meet now.
void NodeWorker::answer_successor(const Asked &asked, NodeId target) {
    const std::string obstacle = driver()->obstacle(Switchover{target});
    const Member *successor = driver()->durable().configuration.find(target != NodeId::none ? target : driver()->successor());
    answer_request(asked.request, Said::priced, successor ? successor->name.c_str() : "", obstacle.c_str());
}

void NodeWorker::answer_failover(const Asked &asked) {
    const bool accepted = asked.what == Ask::forced_failover;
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
                              errhint("Rewind or re-clone any former primary before you use it again.")));
        else
            forced.obstacle = status.reason;
    }
    answer_request(asked.request, answer, forced.missing.c_str(),
                   answer == Said::refused ? forced.obstacle.c_str() : forced.price.c_str());
}

} // namespace pg_ha
