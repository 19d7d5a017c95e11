// SPDX-License-Identifier: PostgreSQL
#include "switchover_checkpoints.hpp"

#include "client/wait.hpp"

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds checkpoint_replay_timeout{5};

// Returns false if the server has refused it, or has not finished it within 30 s.
bool try_checkpoint(Cluster &cluster, Connection &member) {
    member.session.value("SELECT pg_catalog.set_config('statement_timeout', '30s', false)");
    bool is_done = true;
    try {
        cluster.call(member, "checkpoint");
    } catch (const Failure &failure) {
        if (failure.status() == exit_unreachable)
            throw;
        is_done = false;
    }
    member.session.value("SELECT pg_catalog.set_config('statement_timeout', '300s', false)");
    return is_done;
}

// Returns the successor's name, or an empty one if it has not finished a restartpoint.
std::string prepare_successor(Cluster &cluster, Connection &primary, const std::optional<std::string> &to) {
    const std::string name = cluster.call(primary, "switchover_check", {to}).text(0, "successor");
    const Answer member = primary.session.ask(
        "SELECT * FROM " + primary.schema + "ha_members, pg_catalog.pg_control_checkpoint() WHERE name = $1", {name});
    if (member.rows() != 1)
        return "";
    Connection successor = cluster.connect(cli::address_of(member, 0));
    const bool has_replayed = poll_until(checkpoint_replay_timeout, [&] {
        return successor.session.value("SELECT (pg_catalog.pg_last_wal_replay_lsn() > $1) IS TRUE",
                                       {member.text(0, "checkpoint_lsn")}) == "t";
    });
    return has_replayed && try_checkpoint(cluster, successor) ? name : "";
}

} // namespace

std::string checkpoint_before_switchover(Cluster &cluster, Connection &primary, const std::string &to) {
    if (!try_checkpoint(cluster, primary))
        return to;
    try {
        std::string prepared = prepare_successor(cluster, primary, to.empty() ? std::nullopt : std::optional(to));
        // Among equal standbys, the primary would choose the one that happens to be ahead by now.
        if (!prepared.empty() && !cluster.call(primary, "switchover_check", {prepared}).get(0, "obstacle"))
            return prepared;
    } catch (const Failure &) {
        // The successor need not accept this role. The switchover itself reports any other obstacle.
    }
    return to;
}

} // namespace pg_ha::cli
