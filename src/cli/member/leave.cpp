// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl leave: takes the server on this host out of its cluster, and undoes what create or join did here.
// The state file is removed late, so a repeated command can tell how far an interrupted one has come.
//
// Must never leave a writable server at a member's address: standby.signal is written before pg_ha is removed from
// the libraries. Only the last data member becomes an ordinary server.
#include "cli/backup/repository.hpp"
#include "cli/cluster/command_lock.hpp"
#include "cli/cluster/followers.hpp"
#include "cli/cluster/operator.hpp"
#include "cli/cluster/status.hpp"
#include "cli/cluster/unlogged_tables.hpp"
#include "cli/host/unit.hpp"
#include "client/failure.hpp"
#include "cli/output/consent.hpp"
#include "client/wait.hpp"
#include "driver/operations.hpp"
#include "driver/rejoin_journal.hpp"
#include "driver/repository_file.hpp"
#include "driver/state_echo.hpp"
#include "cli/host/host_member.hpp"
#include "member_router.hpp"
#include "member_traces.hpp"
#include "os/files.hpp"
#include "setup.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds removal_timeout{60};
constexpr std::chrono::seconds recovery_timeout{60};

const PlannedStart leaving_start = {.container_hint =
                                        "Remove the container and its volume, and take it out of PG_HA_HOSTS. Then run "
                                        "\"pg_hactl remove\" in another container."};

struct LeaveOptions {
    std::string directory;
    Consent consent;
    bool local_only = false;
    SwitchoverOptions switchover{};
};

// The cluster without this member, as the primary sees it.
struct Remaining {
    bool is_listed = false;
    bool is_primary = false;
    bool is_in_sync_set = false;

    unsigned in_sync_set = 0;
    unsigned data = 0;
    unsigned may_vote = 0;
};

Remaining remaining_without(const std::string &name, const Answer &members) {
    Remaining rest;
    for (std::size_t row = 0; row < members.rows(); row++) {
        if (members.text(row, "name") == name) {
            rest.is_listed = true;
            rest.is_in_sync_set = members.is_true(row, "in_sync_set");
            continue;
        }
        rest.in_sync_set += members.is_true(row, "in_sync_set") ? 1 : 0;
        if (!only_reads(members, row)) {
            rest.may_vote++;
            rest.data += members.text(row, "kind") == "data" ? 1 : 0;
        }
    }
    return rest;
}

Member peer_of(ReachedPrimary &primary) {
    const Answer row = primary.session.ask("SELECT * FROM " + primary.schema + "ha_members WHERE is_self");
    Member member;
    member.name = primary.name;
    member.peer = {row.text(0, "peer_host"), static_cast<std::uint16_t>(number(row.text(0, "peer_port")))};
    return member;
}

void check_can_switch_over(const HostMember &member) {
    Session session(member.server.conninfo());
    set_end_lock_holders(session, true); // the switchover itself waits for them, and comes before any change
    const Answer check = session.ask("SELECT * FROM " + session.required_schema() + "ha_switchover_check()");
    if (check.get(0, "obstacle"))
        throw Failure(member.name() + " is the primary, and cannot switch over: " + check.text(0, "obstacle"),
                      "Nothing has been changed. To dissolve the cluster, run \"pg_hactl leave\" on the standbys "
                      "first, and \"pg_hactl remove\" for those that are lost. To keep it, add a voter first.");
}

ReachedPrimary primary_for_leaving(const HostMember &member) try {
    return reach_primary(member);
} catch (const Failure &failure) {
    throw Failure(failure.what(),
                  "Nothing has been changed. Repeat the command when the cluster has a primary. If the "
                  "cluster is gone, or has removed this member, use --local-only.",
                  failure.status());
}

Remaining check_cluster_can_spare(const HostMember &member) {
    ReachedPrimary primary = primary_for_leaving(member);
    const bool is_primary = primary.name == member.name();
    if (is_primary)
        check_can_switch_over(member);
    const MemberReply reply = complete_request(member.credentials(), peer_of(primary), RequestKind::check_secret, "");
    if (reply.status == ReplyStatus::not_authenticated || reply.status == ReplyStatus::unreachable)
        throw Failure("the primary " + primary.name + " cannot take the request: " + reply.text,
                      "Nothing has been changed. Run \"pg_hactl leave --local-only\" here, and then \"pg_hactl "
                      "remove " +
                          member.name() + "\" on the primary.");

    const Answer members = primary.session.ask("SELECT * FROM " + primary.schema + "ha_members");
    check_majority_without(member.name(), members);
    Remaining rest = remaining_without(member.name(), members);
    rest.is_primary = is_primary;
    const std::string needed = primary.session.value("SELECT coalesce(value, own) FROM " + primary.schema +
                                                     "ha_settings WHERE name LIKE '%min_sync_standbys'");
    if (rest.is_in_sync_set && rest.in_sync_set <= number(needed))
        throw Failure("commits need " + member.name() + ", because min_sync_standbys is " + needed,
                      "Nothing has been changed. Add a standby, or run \"pg_hactl set min_sync_standbys=" +
                          std::to_string(std::max(rest.in_sync_set, 1U) - 1) + "\".");
    return rest;
}

// The primary refuses for one lease after the stop, and may itself be new.
void remove_from_cluster(const HostMember &member) {
    const Credentials credentials = member.credentials();
    const auto obstacle = [&]() -> std::string {
        ReachedPrimary primary = reach_primary(member);
        const MemberReply reply = complete_request(credentials, peer_of(primary), RequestKind::remove_member,
                                                   std::to_string(raw(member.state.self)), removal_timeout);
        return reply.status == ReplyStatus::done ? "" : reply.text.empty() ? "it refuses" : reply.text;
    };
    wait_for_none(obstacle, {removal_timeout, "Run the same command again.",
                             "the cluster has not removed " + member.name() + ": "});
}

// With an even number, the primary takes one member's vote away. The next command must count the voters after that.
void wait_for_odd_voters(const HostMember &member) {
    (void)poll_until(std::chrono::seconds(10), [&member] {
        try {
            ReachedPrimary primary = reach_primary(member);
            return primary.session.value("SELECT voters % 2 FROM " + primary.schema + "ha_cluster") == "1";
        } catch (const Failure &) {
            return false;
        }
    });
}

void unload_pg_ha(const LocalServer &server, const Steps &steps) {
    steps.take("remove pg_ha from shared_preload_libraries, and its replication slots", [&] {
        remove_library(server);
        remove_data_traces(server);
    });
}

bool is_acting_primary(const LocalServer &server) {
    try {
        Session session(server.conninfo());
        return has_pg_ha(session) && session.value("SELECT " + session.required_schema() + "ha_is_primary()") == "t";
    } catch (const Failure &) {
        return false;
    }
}

// A demoted primary restarts with crash recovery. If it is stopped before that is done, join cannot keep its data.
void wait_for_recovery(const LocalServer &server, bool was_primary) {
    const auto may_stop = [&] {
        try {
            return !has_postmaster(server) ||
                   Session(server.conninfo()).value("SELECT pg_catalog.pg_is_in_recovery()") == "t" || !was_primary;
        } catch (const Failure &failure) {
            return !was_primary && failure.sqlstate() != sqlstate::cannot_connect_now;
        }
    };
    if (may_stop())
        return;
    std::cout << "  waiting until it has finished its recovery" << std::endl;
    (void)poll_until(recovery_timeout, may_stop);
}

// Before the consent, because the passphrase may exist nowhere else.
void announce_end_of_backups(const LocalServer &server, bool is_last) {
    for (const Which which : both_repositories) {
        if (!newest_repository(server.state_directory(), which))
            continue;
        const Repository repository = host_repository(server, which);
        if (is_last && !server.setting(setting_of(which)).value_or("").empty())
            std::cout << "Backups and WAL archiving end. Stanza " << repository.stanza() << " in "
                      << repository.location() << " keeps the existing backups.\n"
                      << std::flush;
        if (!repository.option("repo1-cipher-pass").empty())
            std::cerr
                << "WARNING:  this host's copy of the backups' passphrase is removed, and no backup can be restored "
                   "without the passphrase\nHINT:  Unless you have a copy, save \""
                << repository.config_file() << "\" first.\n";
    }
}

void leave_as_standby(const LocalServer &server, const std::optional<HostMember> &member, const LeaveOptions &options) {
    const CheckedHost host(server, Purpose::stop_only, leaving_start);
    const bool tells_cluster = member && !options.local_only;
    StopPermit permit = tells_cluster ? NoLock::dry_run : NoLock::no_cluster;
    CommandLock lock("leave", [&member] { return primary_for_leaving(member.value()).session; });
    const auto check = [&] {
        if (tells_cluster && !options.consent.dry_run)
            permit = lock.hold_to_stop(server);
        if (!tells_cluster && is_acting_primary(server))
            throw Failure(server.name() + " is the primary", "Run the command without --local-only.");
        return tells_cluster ? check_cluster_can_spare(*member) : Remaining{};
    };
    if (const Remaining rest = check(); rest.is_listed && (rest.may_vote < 3 || rest.data < 2))
        std::cerr << "WARNING:  without " << member->name() << ", the cluster has no automatic failover until you add "
                  << (rest.data < 2 ? "a server" : "a server or a witness") << "\n";
    std::cout << server.name() << " leaves its cluster. It keeps its data, and is stopped.\n" << std::flush;
    announce_end_of_backups(server, false);
    if (is_acting_primary(server)) {
        Session session(server.conninfo());
        warn_of_unlogged_tables(session);
    }
    options.consent.require("Leave the cluster?");

    const Steps steps(options.consent.dry_run);
    // The member may have been elected, or another one lost, during the prompt.
    const bool is_primary = check().is_primary;
    if (is_primary)
        steps.take("switch over to another member", [&] {
            Cluster cluster(server.conninfo());
            switch_over(cluster, "", options.switchover);
        });
    steps.take("stop " + server.name(), [&] {
        wait_for_recovery(server, is_primary);
        if (is_primary) {
            permit = lock.hold_to_stop(server);
            reach_other_primary(member.value());
            check_cluster_can_spare(member.value());
        }
    });
    const auto remove = [&] {
        if (!steps.only_say() && os::exists(server.directory + "/PG_VERSION"))
            os::write_file(server.directory + "/standby.signal", "");
        if (tells_cluster)
            steps.take("remove " + member->name() + " from the cluster",
                       [&] { remove_from_cluster(find_host_member(server).value_or(*member)); });
    };
    stop_server(host, permit, {.work = remove, .undo = [] { return true; }, .is_dry_run = steps.only_say()});
    unload_pg_ha(server, steps);
    if (lock.is_held())
        wait_for_odd_voters(member.value());
}

Session session_for_drops(const LocalServer &server, const std::string &database) {
    Conninfo conninfo = server.conninfo();
    conninfo.set("dbname", database);
    Session session(conninfo);
    session.override_defaults(SessionUse::ddl);
    return session;
}

// Nothing is dropped with CASCADE. Returns what had to be kept.
std::vector<std::string> drop_sql_objects(const LocalServer &server) {
    std::vector<std::string> kept;
    Session home = session_for_drops(server, "postgres");
    const auto has_role = [&home](const std::string &role, const std::string &condition) {
        return home.ask("SELECT FROM pg_catalog.pg_roles r WHERE rolname = $1" + condition, {role}).rows() == 1;
    };
    std::vector<std::string> roles;
    if (has_role(members_role, ""))
        roles.emplace_back(members_role);
    if (has_role(operator_role_name,
                 " AND NOT rolcanlogin AND NOT EXISTS (SELECT FROM pg_catalog.pg_auth_members WHERE roleid = r.oid)"))
        roles.emplace_back(operator_role_name);
    else if (has_role(operator_role_name, ""))
        kept.push_back(std::string("the role ") + operator_role_name + ", which has members or can log in");

    const Answer databases = home.ask("SELECT datname FROM pg_catalog.pg_database WHERE datallowconn");
    for (std::size_t row = 0; row < databases.rows(); row++) {
        const std::string database = databases.text(row, "datname");
        try {
            Session session = session_for_drops(server, database);
            for (const std::string &role : roles) {
                session.ask("REASSIGN OWNED BY " + role + " TO CURRENT_USER");
                session.ask("DROP OWNED BY " + role);
            }
            session.ask("DROP EXTENSION IF EXISTS pg_ha");
        } catch (const Failure &failure) {
            kept.push_back("the extension in database \"" + database + "\", if it has one: " + failure.what());
        }
    }
    for (const std::string &role : roles)
        if (!home.try_ask("DROP ROLE " + role))
            kept.push_back("the role " + role + ", which still has privileges");
    return kept;
}

// The state file alone is no proof that no other server is the primary, so the server has to be elected first.
std::vector<std::string> dissolve_cluster(const HostMember &member, const Consent &consent) {
    const LocalServer &server = member.server;
    const CheckedHost host(server, Purpose::dissolve, leaving_start);
    host.print_warnings();
    std::cout << member.name() << " is the last server of its cluster. It restarts as an ordinary PostgreSQL server, "
              << "which ends its sessions.\n";
    if (member.members().size() > 1)
        std::cout << "Stop the witnesses afterwards, and remove their state directories.\n";
    std::cout << "Routers stop working, so clients must connect to this server directly.\n" << std::flush;
    announce_end_of_backups(server, true);
    consent.require("Dissolve the cluster?");

    const Steps steps(consent.dry_run);
    if (preloads_pg_ha(server) && !is_acting_primary(server))
        steps.take("wait until " + server.name() + " is the primary", [&] {
            start_server(server);
            wait_and_show(server, "the server is not the primary", [](const Answer &cluster, const Answer &) {
                return cluster.text(0, "role") == "primary" && cluster.is_true(0, "quorum");
            });
        });
    const auto check_is_last = [&] {
        if (!find_host_member(server).value_or(member).is_only_data_member())
            throw Failure("another server has just joined", "Run the same command again.");
    };
    steps.take("stop " + server.name(), [&] {
        stop_server(host, NoLock::no_cluster, {check_is_last, [] { return true; }});
    });
    unload_pg_ha(server, steps);
    steps.take("start " + server.name(), [&] {
        os::remove_tree(server.directory + "/standby.signal");
        start_server(server);
        wait_for(server);
    });
    std::vector<std::string> kept;
    steps.take("drop the extension and pg_ha's roles", [&] { kept = drop_sql_objects(server); });
    return kept;
}

void clean_host(const LocalServer &server, const Steps &steps) {
    remove_router(steps, server);
    steps.take("remove the members' lines from pg_hba.conf", [&] { remove_member_rules(server); });
    if (has_restart_drop_in(server))
        steps.take("remove the systemd drop-in of " + server.unit(), [&] { remove_restart_drop_in(server); });
    steps.take("remove the secret, the password and the state in " + server.state_directory(),
               [&] { remove_member_state(server); });
    steps.take("remove pg_ha's settings from postgresql.auto.conf", [&] {
        remove_pg_ha_settings(server);
        if (has_postmaster(server))
            Session(server.conninfo()).value("SELECT pg_catalog.pg_reload_conf()");
    });
}

void check_can_leave(const LocalServer &server, bool has_state, bool local_only) {
    if (rejoin_unfinished(read_rejoin_journal(server.state_directory()).phase))
        throw Failure(server.name() + " is in the middle of a rewind or re-clone",
                      "Nothing has been changed. \"pg_hactl reinit\" finishes it.");
    if (!has_state && preloads_pg_ha(server)) {
        if (!os::exists(server.secret_file()) && !os::exists(server.directory + "/" + echo_file_name))
            throw Failure(server.name() + " is not a member of a cluster",
                          "To unload pg_ha, remove it from shared_preload_libraries and restart the server.");
        if (!local_only && !follows(server))
            throw Failure("there is no member's state in \"" + server.state_directory() + "\"",
                          "Run \"pg_hactl leave --local-only\" here, and then \"pg_hactl remove\" on a member.");
    }
    check_privileges(server);
    check_can_edit_configuration(server);
}

void report_what_is_left(const LocalServer &server, const std::vector<std::string> &kept, bool local_only) {
    const bool is_standby = os::exists(server.directory + "/standby.signal");
    std::cout << "\n" << server.name() << " is not a member of a cluster.\n";
    if (!kept.empty())
        std::cout << "Kept:\n";
    for (const std::string &line : kept)
        std::cout << "  " << line << "\n";
    if (is_standby)
        std::cout << "If it is started, it is a read-only standby with its current data. Remove it from the clients' "
                     "host lists and from\npg_ha.peers. Only then may you remove standby.signal to make it writable. "
                     "If its disk leaves your control,\nrun \"pg_hactl rotate\" on a member.\n";
    if (is_standby && !server.debian.empty())
        std::cout << "To keep it from starting at the next boot, write \"manual\" to /etc/postgresql/" << server.debian
                  << "/start.conf.\n";
    if (is_standby && server.pgdg != 0)
        std::cout << "To keep it from starting at the next boot, run \"systemctl disable " << server.unit() << "\".\n";
    if (local_only)
        std::cout << "If the cluster still lists it, run \"pg_hactl remove\" on a member.\n";
}

int run_leave(const LeaveOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    check_configuration_found(server, "Otherwise stop the server, and run \"pg_hactl remove\" on another member.");
    const std::optional<HostMember> member = find_host_member(server);
    const std::string state_directory = server.state_directory(), secret_file = server.secret_file();
    if (!server.exists() && !os::exists(state_directory))
        throw Failure(server.name() + " does not exist", "Name its data directory with -D.");
    check_can_leave(server, member.has_value(), options.local_only);
    const bool was_follower = follows(server);
    std::vector<std::string> kept;
    if (member && member->is_only_data_member() && !options.local_only) {
        kept = dissolve_cluster(*member, options.consent);
    } else if (member || preloads_pg_ha(server)) {
        leave_as_standby(server, member, options);
    } else {
        std::cout << server.name() << " does not load pg_ha. What is left of a membership is removed.\n" << std::flush;
        options.consent.require("Continue?");
    }
    clean_host(server, Steps(options.consent.dry_run));
    if (options.consent.dry_run)
        return exit_done;
    const std::vector<std::string> files = kept_traces(server, state_directory, secret_file);
    kept.insert(kept.begin(), files.begin(), files.end());
    if (!server.unit().empty() && commands_for_boot(server).empty())
        kept.emplace_back("its start at boot, in /etc/systemd/system/multi-user.target.wants");
    report_what_is_left(server, kept, options.local_only || was_follower);
    return exit_done;
}

} // namespace

Action leave_command(CommandLine &line) {
    LeaveOptions options;
    line.option("pgdata,D", "DIRECTORY", options.directory, local_directory_help);
    line.flag("local-only", options.local_only,
              "do not contact the cluster, because it is gone or has removed this member");
    options.switchover.declare(line);
    options.consent.declare(line);
    line.parse({
        .description = "pg_hactl leave removes the server on this host from its cluster, and undoes what create or\n"
                       "join did here. A primary switches over first. The server keeps its data and stays a stopped\n"
                       "standby. The last server of a cluster becomes an ordinary PostgreSQL server instead. It is\n"
                       "safe to run the command again.",
        .usage = {"[--yes | --dry-run] [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 2 no primary, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    options.directory = absolute_if_given(options.directory);
    return [options] { return run_leave(options); };
}

} // namespace pg_ha::cli
