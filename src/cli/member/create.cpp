// SPDX-License-Identifier: PostgreSQL
#include "create.hpp"

#include "cli/backup/setup.hpp"
#include "cli/cluster/followers.hpp"
#include "cli/cluster/unlogged_tables.hpp"
#include "cli/host/host_software.hpp"
#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "driver/standbys_query.hpp"
#include "driver/state_file.hpp"
#include "former_manager.hpp"
#include "invitation.hpp"
#include "member_router.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"
#include "own_address.hpp"
#include "server_options.hpp"
#include "server_settings.hpp"
#include "shared_config.hpp"
#include "site_differences.hpp"

#include <algorithm>
#include <chrono>
#include <iostream>
#include <regex>

namespace pg_ha::cli {

namespace {

std::string settings_file(const LocalServer &server) { return server.directory + "/postgresql.auto.conf"; }

void check_is_no_standby(const LocalServer &server) {
    if (os::exists(server.directory + "/standby.signal"))
        throw Failure(server.name() + " is a standby", "Run pg_hactl create on its primary, and pg_hactl join here.");
    if (os::exists(server.directory + "/recovery.signal"))
        throw Failure(server.name() + " has not finished its recovery",
                      "Start it, wait until it accepts writes, and run the same command again. If it pauses at its target: SELECT pg_wal_replay_resume().");
}

// A member's vote is in its state directory, under its name.
void check_keeps_identity(const LocalServer &server, const ReadSetting &planned) {
    const StateView view = read_state(server.state_directory());
    if (view.condition != StateCondition::valid)
        return;
    if (view.state.node_name != planned("pg_ha.node_name"))
        throw Failure(server.name() + " is member \"" + view.state.node_name + "\" of a cluster, and a member cannot be renamed",
                      "Use --node-name " + view.state.node_name + ". If the data was restored from a backup, stop the server and move \"" +
                          server.state_directory() + "\" away first.");
    if (const std::string place = planned("pg_ha.state_directory").value_or(""); !place.empty() && !os::exists(place + "/state"))
        throw Failure("the state of this member is in \"" + server.state_directory() + "\", not in \"" + place + "\"",
                      "To move it, stop the server, move the directory, and set pg_ha.state_directory.");
}

// ha_bootstrap() would refuse these only after the restart.
void check_can_be_primary(const ReadSetting &planned) {
    if (!is_on(planned("pg_ha.voter").value_or("on")))
        throw Failure("pg_ha.voter is off, but the first member has to be the primary", "Add -c pg_ha.voter=on.");
    if (planned("pg_ha.failover_priority") == "0")
        throw Failure("pg_ha.failover_priority is 0, but the first member has to be the primary", "Add -c pg_ha.failover_priority=100.");
}

struct Plan : FirstLogin {
    std::string password_file;
    Settings settings;                   // that are missing
    std::string targets;                 // of a recovery that is over, to be removed
    std::set<std::string> of_other_host; // to be removed as well
    std::string auto_conf;               // as it has to be
    bool restarts = false;
    bool keeps_limits = false;       // for its standbys
    std::optional<CheckedHost> host; // unless it is refused

    bool changes() const { return !settings.empty() || !targets.empty(); }
};

// Names those in postgresql.auto.conf.  Elsewhere they are the administrator's.
std::string old_targets(const LocalServer &server) {
    const Settings written = values_in(os::read_text(settings_file(server)));
    std::string names;
    for (const std::string &name : recovery_targets)
        if (written.contains(name))
            names += (names.empty() ? "" : ", ") + name;
        else if (!server.setting(name).value_or("").empty())
            throw Failure(name + " is set in the configuration of " + server.name() + ": as a standby it would stop replay at that target",
                          "Remove it from \"" + server.config_file + "\", or from the file that is included there, restart the server, and run the same command again.");
    return names;
}

// Of a server that does not run, only the slots tell.
bool may_have_standbys(const LocalServer &server, Session *session) {
    if (os::exists(server.directory + "/patroni.dynamic.json"))
        return true;
    if (session)
        return session->value(has_standbys_query) == "t";
    const std::string slots = server.directory + "/pg_replslot";
    return os::exists(slots) && !os::entries(slots).empty();
}

// Changes nothing.  `session` is null if the server does not run.
Plan make_plan(const LocalServer &server, const CreateOptions &options, Session *session, bool member, Refusals &refusals) {
    Plan plan;
    if (!member)
        plan.of_other_host = settings_of_other_host(server, options.settings);
    const ReadSetting in_files = settings_of(server);
    const ReadSetting present = [&](const std::string &name) { return plan.of_other_host.contains(name) ? std::nullopt : in_files(name); };
    Settings settings = identity_settings(present, options.settings, host_name());
    const ReadSetting planned = overlay(settings, present);
    refusals.check([&] { check_wider_listening(planned); });
    plan.keeps_limits = !member && may_have_standbys(server, session);
    if (!member && !plan.keeps_limits && !has_needs_already(server))
        settings.merge(limits_with_needs(present));
    settings.merge(common_settings(planned));
    settings["shared_preload_libraries"] = with_pg_ha(planned("shared_preload_libraries").value_or(""));
    const std::string tags = planned("pg_ha.tags").value_or("");
    if (!options.cluster_name.empty() && cluster_name_in(tags) != options.cluster_name)
        settings["pg_ha.tags"] = with_cluster_name(tags, options.cluster_name);
    else if (const std::string name = cluster_name_in(in_files("pg_ha.tags").value_or("")); !name.empty() && cluster_name_in(tags).empty())
        settings["pg_ha.tags"] = with_cluster_name(tags, name);
    plan.password_file = password_file(server, options.settings);
    refusals.check([&] {
        static_cast<FirstLogin &>(plan) = plan_first_login(planned, plan.password_file, options.networks, !member);
        if (const auto ssl = options.settings.find("ssl"); ssl != options.settings.end() && !is_on(ssl->second) && demands_tls(Conninfo(plan.conninfo)))
            throw Failure("members have to connect with TLS, but ssl is set to off",
                          "Omit that setting. To replicate in clear text, add -c pg_ha.replication_conninfo=sslmode=disable.");
        settings["pg_ha.replication_conninfo"] = plan.conninfo;
    });
    plan.settings = settings;
    std::erase_if(plan.settings, [&](const auto &setting) { return present(setting.first) == setting.second; });
    refusals.check([&] { plan.targets = old_targets(server); });
    plan.auto_conf = edit_settings(without_settings(os::read_for_edit(settings_file(server)), plan.of_other_host), plan.settings);

    plan.restarts = session && !member && (plan.changes() || !has_pg_ha(*session));
    const Purpose purpose = plan.restarts ? Purpose::create : Purpose::create_without_stop;
    refusals.check([&] { plan.host.emplace(server, purpose, PlannedStart{options.settings, planned, plan.auto_conf}); });
    if (member)
        refusals.check([&] { check_keeps_identity(server, planned); });
    else
        refusals.check([&] { check_can_be_primary(planned); });
    refusals.check([&] { check_can_write(parent_of(plan.password_file), hint_for_state_directory); });
    if (!plan.settings.empty() && server.exists())
        refusals.check([&] { check_can_write(settings_file(server), "Make that user the owner of the file: ALTER SYSTEM needs it, too."); });
    if (options.checks_address && (server.exists() || server.debian.empty())) // pg_createcluster chooses a port
        refusals.check([&] { check_own_address(planned, server); });
    refusals.check([&] { check_router(server, options, planned); });
    return plan;
}

void make_role(Session &session, const Plan &plan, bool exists, Undo &undo) {
    undo.keep_absent(parent_of(plan.password_file));
    undo.keep_file(plan.password_file);
    if (password_in(os::read_text(plan.password_file)).empty())
        write_password(plan.password_file, plan.role, make_password());
    session.ask((exists ? "ALTER ROLE " : "CREATE ROLE ") + plan.role + " REPLICATION LOGIN PASSWORD '" +
                session.scrambled(password_in(os::read_text(plan.password_file)), plan.role) + "'");
    for (const std::string privilege : members_privileges)
        session.ask("GRANT " + privilege + " TO " + plan.role);
}

// Returns its schema, quoted and with a dot.
std::string make_extension(Session &session, const Plan &plan) {
    if (session.schema()) { // as after a restore
        update_extension(session);
    } else {
        const bool has_public = session.value("SELECT pg_catalog.to_regnamespace('public') IS NOT NULL") == "t";
        if (!has_public) {
            std::cout << "  the extension goes into schema ha, because there is no schema public" << std::endl;
            session.ask("CREATE SCHEMA IF NOT EXISTS ha");
        }
        session.ask(std::string("CREATE EXTENSION pg_ha SCHEMA ") + (has_public ? "public" : "ha"));
    }
    std::string schema = session.required_schema();
    if (plan.is_own_role)
        session.ask("GRANT USAGE ON SCHEMA " + schema.substr(0, schema.size() - 1) + " TO " + plan.role);
    return schema;
}

// `session` is null in a dry run on a server that does not run.
void start_cluster(const Steps &steps, Session *session, const Plan &plan, Undo &undo) {
    const bool role_exists = session && session->value("SELECT count(*) FROM pg_catalog.pg_roles WHERE rolname = $1", {plan.role}) == "1";
    if (!steps.only_say()) {
        session->set_answer_timeout(std::chrono::minutes(10)); // so that a signal ends the wait for a lock
        session->override_defaults(SessionUse::ddl);
        session->ask("BEGIN");
    }
    if (plan.is_own_role)
        steps.take(role_exists ? "set the password and the privileges of the role " + plan.role
                               : "create the role " + plan.role + " for connections between members, with its own password",
                   [&] { make_role(*session, plan, role_exists, undo); });
    steps.take("make this server the primary of a new cluster", [&] {
        const std::string schema = make_extension(*session, plan);
        undo.commit();
        session->ask("COMMIT");
        session->value("SELECT " + schema + "ha_bootstrap()");
    });
}

void write_files(const Steps &steps, const LocalServer &server, const Plan &plan, Undo &undo) {
    const std::string file = settings_file(server);
    const auto write = [&] {
        undo.keep_file(file);
        write_configuration(file, plan.auto_conf);
    };
    const std::string foreign = os::join(plan.of_other_host, ", ");
    if (!foreign.empty())
        steps.take("remove " + foreign + " from " + file + ": they describe another host", write);
    if (!plan.targets.empty())
        steps.take("remove " + plan.targets + " from " + file + ": as a standby it would stop replay at that target", write);
    if (!plan.settings.empty())
        steps.take("write its settings to " + file + ":" + listed(plan.settings), write);
    take_hba_change(steps, plan.hba, undo);
}

// People may work with a server that runs: it must not stay down because of a setting, nor be restarted twice.
void start(const Steps &steps, const CheckedHost &host, bool running, Undo &undo) {
    const LocalServer &server = host.server();
    steps.take((running ? "restart " : "start ") + server.name(), [&] {
        if (running) {
            write_out(server);
            stop_server(host, NoLock::no_cluster, {.undo = [&] { return undo.revert(); }, .ends_with_start = true});
        } else {
            start_server(server);
            undo.add([host] { stop_server(host, NoLock::no_cluster); });
        }
    });
}

// A member accepts sessions before its node worker has reported, and until then it looks like a server without a
// cluster. A former primary may also end the session, to rewind.
void wait_until_member(const LocalServer &server) {
    std::string why;
    const auto takes_part = [&] {
        const std::unique_ptr<Session> session = wait_for(server);
        try {
            if (is_member(*session))
                return true;
            why = session->value("SELECT reason FROM " + session->required_schema() + "ha_cluster");
        } catch (const Failure &failure) {
            if (failure.status() != exit_unreachable)
                throw;
            why = failure.what();
        }
        return false;
    };
    if (!poll_until(std::chrono::minutes(1), takes_part))
        throw Failure(server.name() + " has the secret of a cluster, but takes no part in it: " + why,
                      "Run \"pg_hactl doctor\" to find the cause.");
}

// At an md5 line, the stored password decides whether the channel can be bound, and only a running server tells it.
void bind_channel_if_scram(const Steps &steps, const LocalServer &server, Session &session, const Plan &plan, Undo &undo) {
    const Conninfo login(plan.conninfo);
    if (login.get("channel_binding") != "prefer" || !demands_tls(login) || !login.get("service").empty())
        return;
    const Conninfo bound = protected_login(settings_of(server), login, plan.hba.rules, true);
    const char *is_scram = "SELECT count(*) FROM pg_catalog.pg_authid WHERE rolname = $1 AND rolpassword LIKE 'SCRAM-SHA-256$%'";
    if (bound.get("channel_binding") != "require" || session.value(is_scram, {plan.role}) != "1")
        return;
    steps.take("require channel binding in pg_ha.replication_conninfo", [&] {
        const std::string file = settings_file(server);
        undo.keep_file(file);
        write_configuration(file, edit_settings(os::read_for_edit(file), {{"pg_ha.replication_conninfo", bound.text()}}));
        session.value("SELECT pg_catalog.pg_reload_conf()");
    });
}

// Returns whether new settings wait for a restart.
bool set_up(const Steps &steps, const CreateOptions &options, const LocalServer &server, Undo &undo) {
    const bool running = is_running(server);
    check_privileges(server); // most other checks would fail for the same reason
    Refusals refusals;
    std::unique_ptr<Session> session;
    if (running)
        refusals.check([&] { session = std::make_unique<Session>(superuser_session(server)); });
    const bool member = os::exists(server.secret_file()) || (session && is_member(*session));
    if (!member)
        check_is_no_standby(server);
    Plan plan = make_plan(server, options, session.get(), member, refusals);
    if (!server.exists()) {
        refusals.raise();
        take_new_server(steps, server, undo);
        plan = make_plan(server, options, session.get(), member, refusals);
    } else if (!member) {
        warn_of_what_stays(server, !options.keeps_config_local && has_configuration_outside(server));
    }
    if (const std::string standbys = server.setting("synchronous_standby_names").value_or(""); !member && !standbys.empty())
        std::cerr << "WARNING:  pg_ha replaces synchronous_standby_names ('" << standbys << "'): commits will wait for members only\n";
    if (session && !member) {
        warn_of_unlogged_tables(*session);
        warn_of_logical_slots(*session);
    }
    if (plan.restarts && !options.dry_run) {
        session.reset(); // it is not one of the sessions that the restart ends
        if (holds_data(server))
            ask_for_restart(server, "holds data", options.restart, refusals);
    }
    refusals.raise();
    if (plan.keeps_limits)
        std::cout << "pg_ha's workers, WAL senders and slots are not added to the limits, because standbys with lower limits would pause.\n"
                     "  When all have joined, raise max_worker_processes by 8 with \"pg_hactl config set\".\n";
    write_files(steps, server, plan, undo);
    if (!running || plan.restarts)
        start(steps, *plan.host, running, undo);
    else
        steps.take("reload " + server.name(), [&] { session->value("SELECT pg_catalog.pg_reload_conf()"); });
    if (member || running)
        undo.commit();
    if (member && !options.dry_run)
        wait_until_member(server);
    else if (!session && !options.dry_run)
        session = wait_for(server);
    if (session && !member && !running) {
        warn_of_unlogged_tables(*session);
        warn_of_logical_slots(*session);
    }
    if (session && !member) {
        warn_of_missing_locales(*session);
        bind_channel_if_scram(steps, server, *session, plan, undo);
    }
    if (member || (session && is_member(*session)))
        std::cout << server.name() << " is a member of a cluster already\n";
    else
        start_cluster(steps, session.get(), plan, undo);
    return member && running && plan.changes();
}

// A site's own role, certificates and networks can only be tried now.
void warn_of_members_login(const LocalServer &server) {
    try {
        const Conninfo login = members_login_at(server);
        const Session to_database(login), to_replicate(login, Session::Kind::replication);
    } catch (const Failure &failure) {
        std::cerr << "WARNING:  pg_ha.replication_conninfo does not log in from this host, so other members may fail, too: " << failure.what() << "\n";
    }
}

int run_create(CreateOptions options) {
    const LocalServer server = find_local_server(options.directory);
    if (follows(server))
        throw Failure(server.name() + " follows another site", "\"pg_hactl promote\" makes it the primary of a cluster.");
    if (const auto port = port_from_environment(server))
        options.settings.emplace("port", *port);
    if (options.takes_over_backups)
        check_can_take_over(server);
    const std::string mark = server.state_directory() + restored_site_mark;
    const bool is_restored = os::exists(mark);
    if (!is_restored && !os::exists(server.secret_file()))
        take_over_patroni_policy(server, options.settings);
    options.shows_status = !is_restored && !options.takes_over_backups; // it would ask for the steps that follow
    const bool waits = create_cluster(options, server);
    const Steps steps(options.dry_run);
    if (!options.keeps_config_local)
        share_configuration(steps, server);
    if (options.takes_over_backups)
        steps.take("take over the backups that it was restored from", [&] { take_over_backups(server); });
    else if (is_restored)
        steps.take("turn the restored backups off, because this is a copy", [&] { finish_copy_of_site(server); });
    if (!options.dry_run)
        os::remove_tree(mark);
    set_up_router(steps, server, options);
    if (options.dry_run)
        return exit_done;
    if (waits)
        std::cout << "\nNew settings wait for a restart: \"pg_hactl restart --rolling\".\n";
    std::cout << "\nNext, on each other host:  "
              << join_command_for(server.setting("pg_ha.advertise_address").value_or("HOST"), server.setting("port").value_or("5432"))
              << (options.router_port.value_or(0) == 0 ? "" : " --router-port " + std::to_string(*options.router_port)) << "\n";
    return exit_done;
}

} // namespace

// Not by max_worker_processes, which many sites set to 16 themselves.
bool has_needs_already(const LocalServer &server) {
    Settings site = values_in(os::read_text(server.config_file));
    site.insert({{"max_wal_senders", "10"}, {"max_replication_slots", "10"}}); // PostgreSQL's defaults
    Settings raised = limits_with_needs(overlay(site, [](const std::string &) { return std::nullopt; }));
    raised.erase("max_worker_processes");
    return !raised.empty() && missing_settings(server, raised).empty();
}

FirstLogin plan_first_login(const ReadSetting &planned, const std::string &password_file, const std::vector<std::string> &networks, bool is_new) {
    const std::string wanted = planned("pg_ha.replication_conninfo").value_or("");
    Conninfo login = login_of_first_member(wanted, password_file);
    FirstLogin plan;
    plan.role = login.get("user");
    plan.is_own_role = plan.role == members_role && login.get("passfile") == password_file;
    const bool protects = is_new && login.get("sslmode") != "disable" && login.get("service").empty();
    if (protects)
        raise_sslmode(login, "require");
    if (!plan.role.empty())
        plan.hba = plan_hba_change(planned, {plan.role, networks, {}, login});
    // The site's lines may demand TLS even of a login with sslmode=disable.
    if (protects || (is_new && login.get("sslmode") == "disable" && std::ranges::count(plan.hba.rules, "hostssl", &HbaRule::type) > 0))
        login = protected_login(planned, login, plan.hba.rules);
    plan.conninfo = Conninfo(login.text()).text() == Conninfo(wanted).text() ? wanted : login.text();
    return plan;
}

void create_cluster_objects(const LocalServer &server, Session &session) {
    Plan plan;
    plan.password_file = password_file(server, {});
    static_cast<FirstLogin &>(plan) = plan_first_login(settings_of(server), plan.password_file, {}, false);
    // The primary creates that role by itself, and its last step grants pg_monitor.
    const auto has_privileges = [&] {
        return session.ask("SELECT FROM pg_catalog.pg_roles WHERE rolname = $1 AND pg_catalog.pg_has_role(oid, 'pg_monitor', 'member')", {plan.role}).rows() > 0;
    };
    if (plan.is_own_role && !poll_until(std::chrono::minutes(1), has_privileges))
        throw Failure(server.name() + " has not created role " + plan.role, "Its log has the reason. Run the same command again.");
    make_extension(session, plan);
}

bool create_cluster(const CreateOptions &options, const LocalServer &server) {
    const Steps steps(options.dry_run);
    warn_of_state(server, options.settings);
    bool waits = false;
    Undo undo;
    undo.on_failure_of([&] { waits = set_up(steps, options, server, undo); });
    see_to_unit(steps, server);
    if (options.dry_run)
        return waits;
    bool may_rejoin = false;
    const auto has_primary = [&may_rejoin](const Answer &cluster, const Answer &members) {
        may_rejoin = is_standby_without_stream(members); // it may have to rewind, and closes its ports for that at any moment
        return cluster.get(0, "primary_name") && cluster.is_true(0, "quorum");
    };
    if (options.shows_status)
        wait_and_show(server, "no primary", has_primary);
    if (options.checks_address && !waits && !may_rejoin) {
        connect_to_own_address(server);
        warn_of_members_login(server);
    }
    return waits;
}

Action create_command(CommandLine &line) {
    CreateOptions create;
    SetupArguments setup(line, create);
    line.option("cluster-name", "NAME", create.cluster_name, "name of the cluster in metrics, alerts and webhooks");
    line.flag("keep-config-local", create.keeps_config_local, "do not copy this server's settings and login rules into the cluster-wide configuration");
    line.flag("take-over", create.takes_over_backups, "after the loss of all hosts: continue the backups that this server was restored from");
    line.parse({
        .description = "pg_hactl create makes the server on this host the first member of a new cluster. An\n"
                       "existing server keeps all its data; the command adds a replication role and the extension\n"
                       "pg_ha. It is safe to run the command again, for example after an interruption.",
        .usage = {"[--dry-run] [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 3 the server is unreachable,\n"
                       "4 invalid command line.",
    });
    setup.fill(line, create);
    if (line.given("cluster-name") && !std::regex_match(create.cluster_name, std::regex("[-._A-Za-z0-9]{1,63}")))
        line.misuse("a cluster name has 1 to 63 letters, digits, dots, hyphens and underscores");
    return [create] { return run_create(create); };
}

} // namespace pg_ha::cli
