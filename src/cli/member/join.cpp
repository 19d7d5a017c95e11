// SPDX-License-Identifier: PostgreSQL
#include "join.hpp"

#include "cli/host/programs.hpp"
#include "core/recovery_parameters.hpp"
#include "driver/conninfo_value.hpp"
#include "clone.hpp"
#include "client/failure.hpp"
#include "invitation.hpp"
#include "net/addresses.hpp"
#include "new_server.hpp"
#include "cli/host/reach.hpp"
#include "rejoin/control_data.hpp"
#include "os/files.hpp"
#include "restored.hpp"
#include "cli/cluster/status.hpp"
#include "server_options.hpp"

#include <cstdlib>
#include <iostream>
#include <sys/stat.h>

namespace pg_ha::cli {

namespace {

// By an earlier run, which could not tidy up any more.
bool was_cloned(const LocalServer &server) { return os::exists(server.directory + "/pg_hactl.clone"); }

// Of whatever made it: Patroni, repmgr, somebody's pg_basebackup.
bool is_plain_standby(const LocalServer &server) {
    return os::exists(server.directory + "/standby.signal") && os::exists(server.directory + "/PG_VERSION") && !was_cloned(server);
}

struct Join {
    const LocalServer &server;
    const Invitation &invitation;
    bool keeps_data;                   // a standby of this cluster already
    CloneOptions clone;                // with what tells this server from the others
    std::vector<std::string> networks; // that the other members let in
    ClientRules clients;               // as well

    bool configured() const { return keeps_data || !server.debian.empty(); }
};

// A standby must not have less than its primary.
void take_over_limits(Settings &settings, const ReadSetting &present, Session &source) {
    for (const char *name : recovery_parameter_names) {
        const std::string theirs = source.value("SELECT pg_catalog.current_setting($1)", {name});
        if (std::atoll(present(name).value_or("0").c_str()) < std::atoll(theirs.c_str()))
            settings[name] = theirs;
    }
}

// After a failover extensions have to work here, too.
void take_over_libraries(Settings &settings, const ReadSetting &present, Session &source) {
    if (const auto theirs = source.try_ask("SELECT pg_catalog.current_setting('shared_preload_libraries') AS libraries"))
        settings.emplace("shared_preload_libraries", all_libraries(theirs->text(0, "libraries"), present("shared_preload_libraries").value_or("")));
    else
        std::cerr << "WARNING:  the role may not see shared_preload_libraries of " << source.server() << ", so this server may lack some of them\n";
}

std::vector<std::string> networks_of(Session &source, const std::string &role) {
    std::vector<std::string> networks;
    const auto rules = source.try_ask("SELECT DISTINCT pg_catalog.concat_ws(' ', address, netmask) AS network FROM pg_catalog.pg_hba_file_rules "
                                      "WHERE user_name = ARRAY[$1] AND address IS NOT NULL AND auth_method <> 'reject'",
                                      {role});
    for (std::size_t row = 0; rules && row < rules->rows(); row++)
        networks.push_back(rules->text(row, "network"));
    return networks;
}

CloneOptions clone_options(const JoinOptions &options, const LocalServer &server, const Invitation &invitation) {
    CloneOptions clone;
    static_cast<CopyOptions &>(clone) = options;
    clone.directory = server.directory;
    clone.config_file = server.debian.empty() || !server.exists() ? "" : server.config_file;
    clone.secret = invitation.secret;
    clone.caller_starts = true;
    clone.from.set_server(options.host, options.port);
    clone.from.set("user", invitation.role);
    clone.from.set("password", invitation.password);
    const ReadSetting present = [&](const std::string &name) { return server.setting(name); };
    clone.settings = identity_settings(present, options.settings, host_name());
    return clone;
}

void check_ports(const std::vector<MemberInfo> &members) {
    for (const MemberInfo &member : members)
        if (const std::string why = member.gone ? "" : why_unreachable(member.peer); !why.empty())
            throw Failure("member \"" + member.name + "\" cannot be reached at " + member.peer.host + ":" + std::to_string(member.peer.port) + ": " + why,
                          "Members talk at that port, both ways: open it in the firewall. If the name is unknown, put it "
                          "into DNS or /etc/hosts on every host.");
}

CloneSource open_invited(const CloneOptions &planned) {
    try {
        return open_source(planned, local_version());
    } catch (const Failure &failure) {
        if (failure.sqlstate() != sqlstate::invalid_password)
            throw;
        throw Failure(failure.what(), "The invitation is of another cluster, or the password has changed since. \"pg_hactl invite\" on that host prints a new one.",
                      failure.status());
    }
}

// Everything that can be checked, with nothing written yet.
void check(Join &join, const JoinOptions &options) {
    CloneOptions planned = join.clone;
    planned.settings["pg_ha.replication_conninfo"] = "user=" + quote_conninfo(join.invitation.role) + " password=" + quote_conninfo(join.invitation.password);
    NewServer server(planned, open_invited(planned));
    check_ports(server.source.members);
    if (join.configured()) {
        const ReadSetting present = [&](const std::string &name) { return join.server.setting(name); };
        take_over_libraries(join.clone.settings, present, *server.source.session);
        take_over_limits(join.clone.settings, present, *server.source.session);
        join.clone.settings.merge(common_settings(present));
        planned.settings.merge(Settings(join.clone.settings));
        join.clients = client_rules(*server.source.session, join.invitation.role);
    }
    if (join.keeps_data) {
        check_system(server.source, join.server.directory, rejoin::read_control_data(program_directory(), join.server.directory));
    } else {
        check_mapping(server.source, planned);
        check_space(server.source, planned);
        check_room_on_source(server.source);
    }
    check_new_server(server);
    join.networks = networks_of(*server.source.session, join.invitation.role);
    join.networks.insert(join.networks.end(), options.networks.begin(), options.networks.end());
    if (join.networks.empty())
        join.networks = {"samenet"}; // a role of the administrator's own, whose rules we may not see
}

void check_is_empty(const LocalServer &server) {
    if (!was_cloned(server) && !is_plain_standby(server) && holds_data(server))
        throw Failure(server.name() + " holds data, which a member of another cluster cannot keep",
                      "If nobody needs it, stop the server, move \"" + server.directory + "\" away, and run the same command again.");
}

// A file system of its own cannot be renamed.
void check_can_move(const LocalServer &server) {
    struct stat data, parent;
    if (os::exists(server.directory + "/PG_VERSION") && !was_cloned(server) && !is_plain_standby(server) &&
        ::stat(server.directory.c_str(), &data) == 0 && ::stat((server.directory + "/..").c_str(), &parent) == 0 && data.st_dev != parent.st_dev)
        throw Failure("\"" + server.directory + "\" is a file system of its own, so the empty server in it cannot be set aside",
                      "Stop that server, remove what is in the directory, and run the same command again.");
}

void make_room(const Steps &steps, const Join &join, bool may_restart) {
    const LocalServer &server = join.server;
    if (!os::exists(server.directory + "/PG_VERSION") || was_cloned(server))
        return;
    if (is_running(server)) {
        if (join.keeps_data && !steps.only_say())
            ask_for_restart(server, "is a standby", may_restart);
        steps.take("stop " + server.name() + (join.keeps_data ? ", a standby, which keeps its data" : ", which is empty"), [&] { control(server, "stop"); });
    }
    if (join.keeps_data)
        return;
    steps.take("set its data directory aside", [&] {
        const std::string place = set_data_aside(server);
        std::cout << "  it is " << place << " now" << std::endl;
    });
}

void write_files(const Steps &steps, const Join &join) {
    const std::string file = password_file(join.server, join.clone.settings);
    steps.take("write the password of " + join.invitation.role + " to " + file,
               [&] { write_password(file, join.invitation.role, join.invitation.password); });
    if (!join.configured())
        return;
    const std::string hba = join.server.setting("hba_file").value_or("pg_hba.conf");
    steps.take("let the other members in, in " + hba,
               [&] { write_configuration(hba, admit(os::read_text(hba), join.invitation.role, join.networks)); });
}

void make_member(const Join &join) {
    try {
        run_clone(join.clone);
    } catch (const Failure &) {
        if (join.keeps_data)
            control(join.server, "start"); // it is a standby as before
        throw;
    }
}

// This server streams, and votes unless the number of voters would be even.
bool has_joined(const Answer &cluster, const Answer &members) {
    const int voters = std::atoi(cluster.text(0, "voters").c_str());
    int all = 0; // who may vote
    for (std::size_t row = 0; row < members.rows(); row++) {
        if (members.is_true(row, "is_self") && !members.is_true(row, "streaming"))
            return false;
        all += !only_reads(members, row);
    }
    return members.rows() > 1 && voters >= (all % 2 == 1 ? all : all - 1) && (voters < 3 || cluster.is_true(0, "failover_possible"));
}

// A member, or a clone that nobody has started yet.
bool done_before(const LocalServer &server) {
    if (was_cloned(server))
        return false;
    if (!is_running(server))
        return os::exists(server.directory + "/PG_VERSION") && os::exists(server.directory + "/standby.signal") &&
               os::exists(server.secret_file());
    Session session(server.conninfo());
    if (!is_member(session))
        return false;
    if (session.value("SELECT members FROM " + session.required_schema() + "ha_cluster") == "1")
        throw Failure(server.name() + " is the only member of a cluster of its own",
                      "\"pg_hactl create\" belongs on the first host only. If nobody needs this server, stop it, move \"" + server.directory +
                          "\" and \"" + server.state_directory() + "\" away, and run the same command again.");
    return true;
}

Invitation invitation_for(const JoinOptions &options) {
    if (options.superuser_password.empty())
        return get_invitation(options.invitation, options.host, options.port);
    Conninfo superuser;
    superuser.set_server(options.host, options.port);
    superuser.set("password", options.superuser_password);
    Session member(superuser);
    return ask_for_invitation(member);
}

void start_and_wait(const LocalServer &server) {
    if (!is_running(server))
        control(server, "start");
    wait_and_show(server, "the server was cloned and started, but has not joined", has_joined);
}

// They are not copied: what PostgreSQL tells of a line lacks its quotes, without which it may mean something else.
void tell_missing_clients(const Join &join) {
    Session here(join.server.conninfo());
    const std::vector<std::string> missing = missing_rules(join.clients, client_rules(here, join.invitation.role));
    if (missing.empty())
        return;
    std::cout << "\nLines for clients that pg_hba.conf has on " << join.clone.from.get("host") << ", and not here:\n";
    for (const std::string &rule : missing)
        std::cout << "    " << rule << "\n";
    std::cout << "Copy them to " << join.server.setting("hba_file").value_or("pg_hba.conf") << " and reload, or these clients cannot log in after a failover.\n";
}

} // namespace

int run_join(const JoinOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    const Steps steps(options.dry_run);
    check_may_control(server);
    if (done_before(server)) {
        std::cout << server.name() << " is a member of a cluster already\n";
        if (!options.dry_run)
            start_and_wait(server);
        return exit_done;
    }
    check_is_empty(server);
    check_can_move(server);
    warn_of_state(server, options.settings);
    const Invitation invitation = invitation_for(options);
    if (!server.debian.empty() && !server.exists())
        steps.take("make " + server.name(), [&] { make_server(server); });
    Join join{server, invitation, is_plain_standby(server), clone_options(options, server, invitation), {}, {}};
    join.clone.restored = join.keeps_data;
    check(join, options);
    const std::string slot = join.keeps_data ? server.setting("primary_slot_name").value_or("") : "";
    make_room(steps, join, options.restart);
    join.clone.settings["pg_ha.replication_conninfo"] = replication_conninfo(invitation.role, password_file(server, options.settings));
    write_files(steps, join);
    see_to_unit(steps, server);
    steps.take(join.keeps_data ? "bring the cluster's secret" : "copy the data from " + options.host, [&] { make_member(join); });
    if (!options.caller_starts)
        steps.take("start " + server.name(), [&] { start_and_wait(server); });
    if (!slot.empty())
        std::cout << "\nThe slot \"" << slot << "\" is not needed any more, and keeps WAL. On the primary: SELECT pg_drop_replication_slot('" << slot << "')\n";
    if (join.configured() && !options.caller_starts && !options.dry_run)
        tell_missing_clients(join);
    return exit_done;
}

JoinOptions parse_join(CommandLine &line) {
    JoinOptions join;
    std::string where;
    line.operand("host", where);
    SetupArguments setup(line, join);
    CopyArguments copy(line, join);
    line.option("invitation", "FILE", join.invitation,
                "output of \"pg_hactl invite\" on a member, or - for standard input (default: fetch it from HOST with ssh, or prompt for it)");
    line.parse({
        .description = "pg_hactl join adds the server on this host to the cluster of HOST. It clones the data and\n"
                       "writes the necessary settings. An existing standby of that cluster keeps its data; a\n"
                       "server with other data is refused. It is safe to run the command again, for example after\n"
                       "an interruption.",
        .usage = {"HOST[:PORT] [--dry-run] [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    const auto place = parse_peers(where, 5432);
    if (!place || place->size() != 1)
        line.misuse(where.empty() ? "no member was named" : "\"" + where + "\" is not a valid host");
    join.host = place->front().host;
    join.port = std::to_string(place->front().port);
    setup.fill(line, join);
    copy.fill(line, join);
    return join;
}

Action join_command(CommandLine &line) {
    return [options = parse_join(line)] { return run_join(options); };
}

} // namespace pg_ha::cli
