// SPDX-License-Identifier: PostgreSQL
#include "cluster_check.hpp"

#include "cli/backup/primary_host.hpp"
#include "cli/host/host_member.hpp"
#include "cli/member/setup.hpp"
#include "cli/procedure/procedure.hpp"
#include "client/wait.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds settle_timeout{15};

// pg_upgrade demands that a slot has consumed all WAL, but can check that only after the shutdown.
void check_logical_slots(Session &session, const UpgradePlan &plan, Refusals &obstacles) {
    if (plan.from < first_major_that_keeps_slots)
        return;
    for (const std::string &slot :
         first_column(session, "SELECT slot_name FROM pg_replication_slots WHERE slot_type = 'logical' AND NOT active"))
        obstacles.add("logical slot \"" + slot + "\" has no consumer, so it would lag behind",
                      "Start its consumer, or drop the slot.");
}

void check_members(Session &session, const UpgradePlan &plan, Refusals &obstacles) {
    const std::string schema = session.required_schema();
    obstacles.check([&] {
        wait_for_none([&] { return streaming_obstacle(session, plan); },
                      {settle_timeout, "Repair that member, or stop it and leave it out with --without."});
    });
    const Answer members =
        session.ask("SELECT name, liveness = 'unreachable' AS is_down FROM " + schema + "ha_members");
    for (std::size_t row = 0; row < members.rows(); row++)
        if (const std::string name = members.text(row, "name");
            std::ranges::count(plan.left_out, name) > 0 && !members.is_true(row, "is_down"))
            obstacles.add(name + " is running, so it cannot be left out", "Stop it first.");
}

// A late rollback restores the last backup, and replays all WAL after it.
bool has_backup_for_rollback(const LocalServer &server, const UpgradePlan &plan, Refusals &obstacles) {
    PrimaryHost primary(server.directory);
    const Retention retention = primary.retention(); // it refuses the stanza of another cluster
    if (plan.copies || read_stanza(primary.repository()).backups.empty())
        return false;
    if (const RestorableSpan span = primary.read_archive_view().span(); span.backups.empty())
        obstacles.add("a rollback could not restore the tables: " + span.problem,
                      R"(Run "pg_hactl backup now", or add --copy.)");
    if (retention.seconds == 0 && retention.full_backups == 1)
        obstacles.add("the backup after the upgrade would expire the one that a rollback needs",
                      R"(Run "pg_hactl backup setup --keep-full 2", or add --copy.)");
    return true;
}

} // namespace

UpgradePlan plan_upgrade(const LocalServer &server, const UpgradeOptions &options) {
    const std::optional<HostMember> own = find_host_member(server);
    if (!own)
        throw Failure(server.name() + " is not a member of a cluster", "Run the command on the primary's host.");
    Session session = superuser_session(server);
    const std::string schema = Cluster(session.conninfo()).connect().schema; // it refuses an old release
    const Answer cluster = session.ask("SELECT * FROM " + schema + "ha_cluster");
    UpgradePlan plan;
    plan.from = static_cast<unsigned>(session.version() / 10000);
    plan.to = options.to;
    if (plan.to <= plan.from)
        throw Failure("the cluster already runs PostgreSQL " + std::to_string(plan.from),
                      "--to needs a later major version.");
    if (cluster.text(0, "role") != "primary")
        throw Failure(own->name() + " is not the primary",
                      "Run the command on " +
                          cluster.get(0, "primary_name").value_or("the primary, once there is one") + ".");
    plan.id = session.value("SELECT gen_random_uuid()");
    plan.cluster = to_string(own->state.configuration.cluster);
    plan.new_bindir = options.new_bindir;
    plan.primary = own->name();
    plan.left_out = options.without;
    plan.copies = options.copies;
    plan.was_paused = cluster.is_true(0, "paused");
    plan.has_repository = !repository_id_of(session).empty();
    plan.timeline = static_cast<std::uint32_t>(number(cluster.text(0, "term")));
    for (const std::string &name : options.without)
        if (const Member *member = own->state.configuration.find(name);
            member == nullptr || member->kind != MemberKind::data)
            throw Failure("the cluster has no data member \"" + name + "\"", R"("pg_hactl status" lists the members.)");
    std::vector<std::string> included;
    for (const Member &member : own->members())
        if (member.kind == MemberKind::data && std::ranges::count(options.without, member.name) == 0) {
            plan.members.push_back({member.name, member.peer.host, std::to_string(member.postgres.port)});
            included.push_back(member.name);
        }
    std::ranges::sort(plan.members, {}, &UpgradeMember::name);
    check_left_out(own->state.configuration, included);
    return plan;
}

void check_left_out(const Configuration &cluster, const std::vector<std::string> &included) {
    std::size_t votes = 0;
    bool has_candidate = false;
    for (const Member &member : cluster.members)
        if (member.voter && std::ranges::count(included, member.name) == 0) {
            votes++;
            has_candidate = has_candidate || member.kind == MemberKind::data;
        }
    if (has_candidate && 2 * votes > cluster.voter_count())
        throw Failure("the members that are left out, with the witnesses, are a majority of the voters",
                      R"(They could elect a primary of the other version. Repair them, or run "pg_hactl remove".)");
}

ClusterFindings check_cluster(const LocalServer &server, const UpgradePlan &plan, Refusals &obstacles) {
    ClusterFindings findings;
    Session session = upgrade_session(server);
    if (const auto prepared = first_column(session, "SELECT gid FROM pg_prepared_xacts"); !prepared.empty())
        obstacles.add("transaction \"" + prepared.front() + "\" is prepared, and pg_upgrade cannot keep it",
                      "Commit or roll back each transaction in pg_prepared_xacts.");
    check_logical_slots(session, plan, obstacles);
    check_members(session, plan, obstacles);
    if (archives_wal(session)) {
        const std::string file = unarchived_file(server);
        obstacles.check([&] {
            wait_for_none(
                [&] {
                    return file.empty() || unarchived_file(server) != file ? ""
                                                                           : "WAL file " + file + " is not archived";
                },
                {settle_timeout, "The new version cannot archive the old WAL. Repair the archiving first."});
        });
        if (!plan.has_repository)
            findings.warnings.emplace_back("pg_ha does not manage the WAL archive: prepare it for the new version, and "
                                           "take a base backup afterwards");
    }
    if (plan.has_repository)
        obstacles.check([&] { findings.has_backup = has_backup_for_rollback(server, plan, obstacles); });
    return findings;
}

std::map<std::string, UpgradeReply> check_hosts(const UpgradeHosts &hosts, Refusals &obstacles) {
    std::cout << "checking " << host_list(hosts.names()) << ", with a trial restore of the schema" << std::endl;
    std::map<std::string, UpgradeReply> replies;
    for (const std::string &name : hosts.names())
        replies[name] = {};
    auto results = on_all_hosts(
        hosts.names(), [&](const std::string &name) { replies.at(name) = hosts.take(name, UpgradeStep::check); });
    for (const std::string &name : hosts.names()) {
        for (const UpgradeObstacle &obstacle : replies.at(name).obstacles) {
            std::vector<std::string> members;
            for (const auto &[member, reply] : replies)
                if (std::ranges::count(reply.obstacles, obstacle) > 0)
                    members.push_back(member);
            obstacles.add(host_list(members) + ": " + obstacle.text, obstacle.hint);
        }
        if (!obstacles.check([&] { results.at(name).get(); }))
            replies.erase(name);
    }
    return replies;
}

std::string streaming_obstacle(Session &primary, const UpgradePlan &plan) {
    const std::vector<std::string> streaming = first_column(
        primary,
        "SELECT application_name FROM pg_stat_replication WHERE state = 'streaming' AND flush_lsn IS NOT NULL");
    std::string text;
    for (const UpgradeMember &member : plan.members)
        if (member.name != plan.primary && std::ranges::count(streaming, member.name) == 0)
            text += (text.empty() ? "" : "; ") + member.name + " does not stream from the primary";
    return text;
}

bool archives_wal(Session &session) {
    return session.value("SELECT current_setting('archive_mode') <> 'off'"
                         " AND current_setting('archive_command') || current_setting('archive_library') <> ''") == "t";
}

std::string unarchived_file(const LocalServer &server) {
    for (const std::string &name : os::entries(server.directory + "/pg_wal/archive_status"))
        if (name.ends_with(".ready"))
            return name.substr(0, name.rfind('.'));
    return "";
}

} // namespace pg_ha::cli
