// SPDX-License-Identifier: PostgreSQL
#include "create.hpp"

#include "client/failure.hpp"
#include "net/runtime.hpp"
#include "os/files.hpp"
#include "server_options.hpp"
#include "server_settings.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

std::string settings_file(const LocalServer &server) { return server.directory + "/postgresql.auto.conf"; }

// Random, and of digits and letters only.
std::string make_password() {
    const std::string text = text_of(make_secret());
    return text.substr(text.rfind(' ') + 1, 64);
}

void check_is_no_standby(const LocalServer &server) {
    if (os::exists(server.directory + "/standby.signal"))
        throw Failure(server.name() + " is a standby", "Run pg_hactl create on its primary, and pg_hactl join here.");
}

struct Plan {
    std::string role, password_file;
    bool own_role = false;     // ours to make
    Settings settings;         // that are missing
    std::string targets;       // of a recovery that is over, to be removed
    std::string hba_file, hba; // as it has to be
};

// Names those in postgresql.auto.conf.  Elsewhere they are the administrator's.
std::string old_targets(const LocalServer &server) {
    const std::set<std::string> written = settings_in(os::read_text(settings_file(server)));
    std::string names;
    for (const std::string &name : recovery_targets)
        if (written.contains(name))
            names += (names.empty() ? "" : ", ") + name;
        else if (!server.setting(name).value_or("").empty())
            throw Failure(name + " is set in the configuration of " + server.name() + ": as a standby it would stop following there",
                          "Remove it from \"" + server.config_file + "\", or from the file that is included there, restart the server, and run the same command again.");
    return names;
}

Plan make_plan(const LocalServer &server, const CreateOptions &options) {
    const ReadSetting present = [&](const std::string &name) { return server.setting(name); };
    Settings settings = identity_settings(present, options.settings, host_name());
    settings.merge(common_settings(present));
    Plan plan;
    plan.password_file = password_file(server, options.settings);
    const std::string theirs = present("pg_ha.replication_conninfo").value_or("");
    const Conninfo login(theirs);
    plan.own_role = theirs.empty() || (login.get("user") == members_role && login.get("passfile") == plan.password_file);
    plan.role = plan.own_role ? members_role : login.get("user");
    if (theirs.empty()) // somebody may have asked for more in it, such as sslmode=verify-full
        settings["pg_ha.replication_conninfo"] = replication_conninfo(members_role, plan.password_file);
    plan.settings = missing_settings(server, settings);
    plan.targets = old_targets(server);
    plan.hba_file = server.setting("hba_file").value_or("pg_hba.conf");
    plan.hba = admit(os::read_text(plan.hba_file), plan.role, options.networks);
    return plan;
}

void make_role(Session &session, const Plan &plan) {
    session.ask("SET default_transaction_read_only = off"); // where that is on for everybody
    if (password_in(os::read_text(plan.password_file)).empty())
        write_password(plan.password_file, plan.role, make_password());
    const std::string exists = session.value("SELECT count(*) FROM pg_catalog.pg_roles WHERE rolname = $1", {plan.role});
    session.ask((exists == "1" ? "ALTER ROLE " : "CREATE ROLE ") + plan.role + " REPLICATION LOGIN PASSWORD '" +
                session.scrambled(password_in(os::read_text(plan.password_file)), plan.role) + "'");
    // To see the cluster, to be asked for its files by those who join and by doctor, and for pg_rewind.
    session.ask("GRANT pg_monitor TO " + plan.role);
    session.ask("GRANT SELECT ON pg_catalog.pg_hba_file_rules, pg_catalog.pg_file_settings TO " + plan.role);
    session.ask("GRANT EXECUTE ON FUNCTION pg_catalog.pg_hba_file_rules(), pg_catalog.pg_show_all_file_settings(), pg_catalog.pg_ls_dir(text,boolean,boolean), "
                "pg_catalog.pg_stat_file(text,boolean), pg_catalog.pg_read_binary_file(text), "
                "pg_catalog.pg_read_binary_file(text,bigint,bigint,boolean) TO " +
                plan.role);
}

// So that nobody has to wait for all of it while the server stops.  It is stopped as well if it cannot be asked now.
void write_out(const LocalServer &server) {
    try {
        Session(server.conninfo()).ask("CHECKPOINT");
    } catch (const Failure &) {
    }
}

// People may work with this server: it must not stay down because of a setting.
void start(const LocalServer &server, bool running, const std::string &settings_before) {
    try {
        if (running)
            write_out(server);
        control(server, running ? "restart" : "start");
    } catch (const Failure &failure) {
        write_configuration(settings_file(server), settings_before);
        if (running && !is_running(server))
            control(server, "start");
        throw Failure(std::string(failure.what()) + "\nIt has its former settings again" + (running ? ", and runs" : ""), failure.hint());
    }
}

void start_cluster(const Steps &steps, const LocalServer &server, const Plan &plan) {
    std::unique_ptr<Session> session = steps.only_say() ? nullptr : wait_for(server);
    if (session && is_member(*session)) {
        std::cout << server.name() << " is a member of a cluster already\n";
        return;
    }
    if (plan.own_role)
        steps.take("make the role " + plan.role + ", by which members reach each other, with a password of its own",
                   [&] { make_role(*session, plan); });
    steps.take("make this server the primary of a new cluster", [&] {
        session->ask("CREATE EXTENSION IF NOT EXISTS pg_ha SCHEMA public");
        session->value("SELECT " + session->required_schema() + "ha_bootstrap()");
    });
}

void write_files(const Steps &steps, const LocalServer &server, const Plan &plan) {
    const std::string file = settings_file(server);
    const auto write = [&] { write_configuration(file, edit_settings(os::read_text(file), plan.settings)); };
    if (!plan.targets.empty())
        steps.take("remove " + plan.targets + " from " + file + ": as a standby it would stop following there", write);
    if (!plan.settings.empty())
        steps.take("write its settings to " + file + ":" + listed(plan.settings), write);
    if (plan.hba != os::read_text(plan.hba_file))
        steps.take("let the other members in, in " + plan.hba_file, [&] { write_configuration(plan.hba_file, plan.hba); });
}

} // namespace

bool create_cluster(const CreateOptions &options, const LocalServer &server) {
    const Steps steps(options.dry_run);
    check_may_control(server);
    warn_of_state(server, options.settings);
    bool member = os::exists(server.secret_file());
    if (!member)
        check_is_no_standby(server);
    if (!server.exists())
        steps.take("make " + server.name(), [&] { make_server(server); });
    const bool running = is_running(server);
    const Plan plan = make_plan(server, options);
    const bool changes = !plan.settings.empty() || !plan.targets.empty();
    bool restarts = changes;
    if (running) {
        Session session(server.conninfo());
        member = member || is_member(session);
        restarts = restarts || !has_pg_ha(session);
    }
    if (running && restarts && !member && !options.dry_run && holds_data(server))
        ask_for_restart(server, "holds data", options.restart);
    const std::string settings_before = os::read_text(settings_file(server));
    write_files(steps, server, plan);
    see_to_unit(steps, server);
    if (!running || (restarts && !member))
        steps.take((running ? "restart " : "start ") + server.name(), [&] { start(server, running, settings_before); });
    else
        steps.take("reload " + server.name(), [&] { Session(server.conninfo()).value("SELECT pg_catalog.pg_reload_conf()"); });
    start_cluster(steps, server, plan);
    if (!options.dry_run)
        wait_and_show(server, "no primary", [](const Answer &cluster, const Answer &) {
            return cluster.get(0, "primary_name") && cluster.is_true(0, "quorum");
        });
    return member && running && changes;
}

int run_create(const CreateOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    const bool waits = create_cluster(options, server);
    if (options.dry_run)
        return exit_done;
    if (waits)
        std::cout << "\nNew settings wait for a restart: \"pg_hactl restart --rolling\".\n";
    const std::string port = server.setting("port").value_or("5432");
    std::cout << "\nNext, on each other host:  pg_hactl join " << server.setting("pg_ha.advertise_address").value_or("HOST")
              << (port == "5432" ? "" : ":" + port) << "\n";
    return exit_done;
}

Action create_command(CommandLine &line) {
    CreateOptions create;
    SetupArguments setup(line, create);
    line.parse({
        .description = "pg_hactl create makes the server on this host the first member of a new cluster. An\n"
                       "existing server keeps all its data; the command adds a replication role and the extension\n"
                       "pg_ha. It is safe to run the command again, for example after an interruption.",
        .usage = {"[--dry-run] [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 3 the server is unreachable,\n"
                       "4 invalid command line.",
    });
    setup.fill(line, create);
    if (create.networks.empty())
        create.networks = {"samenet"};
    return [create] { return run_create(create); };
}

} // namespace pg_ha::cli
