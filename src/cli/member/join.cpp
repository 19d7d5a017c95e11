// SPDX-License-Identifier: PostgreSQL
//
// Read from the end: run_join() chooses between start_member() and add_member(), which has the order of events. The
// sections before it are its phases.
#include "join.hpp"

#include "cli/backup/probe.hpp"
#include "cli/host/programs.hpp"
#include "core/address_text.hpp"
#include "clone_target.hpp"
#include "core/recovery_parameters.hpp"
#include "clone.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "cli/host/host_software.hpp"
#include "cli/cluster/followers.hpp"
#include "follow.hpp"
#include "former_manager.hpp"
#include "invitation.hpp"
#include "member/replacement.hpp"
#include "member_router.hpp"
#include "net/addresses.hpp"
#include "net/member_request.hpp"
#include "net/secret.hpp"
#include "new_server.hpp"
#include "cli/host/reach.hpp"
#include "os/descriptor.hpp"
#include "own_address.hpp"
#include "os/files.hpp"
#include "restored.hpp"
#include "cli/cluster/status.hpp"
#include "server_options.hpp"
#include "set_aside.hpp"
#include "shared_config.hpp"
#include "site_differences.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <iostream>
#include <utility>

namespace pg_ha::cli {

namespace {

// Of whatever made it: Patroni, repmgr, somebody's pg_basebackup.
bool is_plain_standby(const LocalServer &server) {
    return os::exists(server.directory + "/standby.signal") && os::exists(server.directory + "/PG_VERSION") && !has_clone_marker(server.directory);
}

struct Join {
    const LocalServer &server;
    const JoinOptions &options;
    bool keeps_data;               // a standby of this cluster already
    std::optional<SetAside> aside; // of an empty server
    Invitation invitation{};
    CloneOptions clone{}; // with what tells this server from the others
    std::string password_file{}, secret_file{};
    HbaChange hba{};
    HbaRules clients{}; // of the source, if it has a cluster-wide configuration
    Refusals refusals{};
    std::optional<CheckedHost> host{}; // unless it is refused
    bool in_place = false;             // for ha_join()

    bool configured() const { return keeps_data || in_place || !server.debian.empty(); }
};

// ---- the plan: what the new member gets from the source, and what it keeps ----

// A standby must not have less than its primary.
void take_over_limits(Settings &settings, const ReadSetting &present, Session &source) {
    for (const char *name : recovery_parameter_names) {
        const std::string theirs = source.value("SELECT pg_catalog.current_setting($1)", {name});
        if (std::atoll(present(name).value_or("0").c_str()) < std::atoll(theirs.c_str()))
            settings[name] = theirs;
    }
    // The copy has the source's size of WAL segments, and does not start with less than two of them.
    const char *if_too_small = R"(SELECT pg_catalog.current_setting($1) AS theirs
        WHERE pg_catalog.pg_size_bytes(pg_catalog.regexp_replace($2, '^(\d+)$', '\1MB'))
            < 2 * pg_catalog.pg_size_bytes(pg_catalog.current_setting('wal_segment_size')))";
    for (const char *name : {"min_wal_size", "max_wal_size"})
        if (const std::optional<std::string> own = present(name))
            if (const auto found = source.try_ask(if_too_small, {name, *own}); found && found->rows() > 0)
                settings[name] = found->text(0, "theirs");
}

// After a failover extensions have to work here, too.
void take_over_libraries(Join &join, Session &source) {
    const std::string name = "shared_preload_libraries";
    Settings &settings = join.clone.settings;
    const std::string own = overlay(settings, settings_of(join.server))(name).value_or("");
    if (join.options.settings.contains(name))
        settings[name] = with_pg_ha(own);
    else if (const auto theirs = source.try_ask("SELECT pg_catalog.current_setting('shared_preload_libraries') AS libraries"))
        settings[name] = all_libraries(theirs->text(0, "libraries"), own);
    else
        std::cerr << "WARNING:  the role may not see shared_preload_libraries of " << source.server() << ", so this server may lack some of them\n";
}

// With the settings that restrict access to it.
void take_over_http_port(Join &join, const ReadSetting &planned, Session &source) {
    const auto theirs = [&source](const char *name) { return source.value("SELECT pg_catalog.current_setting($1, true)", {name}); };
    Settings &settings = join.clone.settings;
    const ReadSetting own = overlay(settings, settings_of(join.server));
    if (!own("pg_ha.http_port") && !planned("pg_ha.http_ssl") && is_on(theirs("pg_ha.http_ssl")))
        settings["pg_ha.http_ssl"] = "on";
    if (!planned("pg_ha.http_port") && number(theirs("pg_ha.http_port")) != 0)
        settings["pg_ha.http_port"] = theirs("pg_ha.http_port");
    const std::string address = http_address_like(theirs("pg_ha.http_address"), planned("pg_ha.advertise_address").value_or(""));
    if (!address.empty() && !own("pg_ha.http_address"))
        settings["pg_ha.http_address"] = address;
}

constexpr std::array tls_file_settings = {"ssl_cert_file", "ssl_key_file", "ssl_ca_file", "ssl_crl_file", "ssl_crl_dir", "ssl_dh_params_file"};
constexpr std::array other_tls_settings = {"ssl", "ssl_ciphers", "ssl_tls13_ciphers", "ssl_prefer_server_ciphers", "ssl_ecdh_curve",
                                           "ssl_min_protocol_version", "ssl_max_protocol_version", "ssl_passphrase_command",
                                           "ssl_passphrase_command_supports_reload"};
constexpr std::array peer_tls_settings = {"pg_ha.ssl_cert_file", "pg_ha.ssl_key_file", "pg_ha.ssl_ca_file"};

// What the copy would replace: whatever was set here by ALTER SYSTEM, where this server listens, and its TLS settings.
Settings own_settings(const LocalServer &server) {
    const std::string directory = has_clone_marker(server.directory) ? last_set_aside(server.directory) : server.directory;
    if (directory.empty())
        return {};
    Settings own = values_in(edit_settings(os::read_text(directory + "/postgresql.auto.conf"), {}));
    own.erase("synchronous_standby_names");
    const std::string config_file = server.debian.empty() ? directory + "/postgresql.conf" : server.config_file;
    if (!os::exists(config_file))
        return own;
    std::vector<const char *> names = {"listen_addresses", "port", "unix_socket_directories", "pg_ha.listen_addresses", "pg_ha.port",
                                       "pg_ha.http_address", "pg_ha.http_port", "pg_ha.state_directory"};
    if (server.debian.empty()) {
        names.insert(names.end(), peer_tls_settings.begin(), peer_tls_settings.end());
        if (read_setting(config_file, "ssl") == "on") {
            names.insert(names.end(), tls_file_settings.begin(), tls_file_settings.end());
            names.insert(names.end(), other_tls_settings.begin(), other_tls_settings.end());
        }
    }
    for (const char *name : names)
        if (const auto value = read_setting(config_file, name); value && value != read_setting("/dev/null", name))
            own.emplace(name, *value);
    if (!server.debian.empty() && server.setting("ssl") == "on")
        own.emplace("ssl", "on");
    return own;
}

// `members` are known only with --unattended, which may choose another name.
CloneOptions clone_options(const Join &join, const std::vector<MemberInfo> &members) {
    const LocalServer &server = join.server;
    CloneOptions clone;
    static_cast<CopyOptions &>(clone) = join.options;
    clone.directory = server.directory;
    clone.in_place = join.in_place;
    clone.config_file = !join.in_place && (server.debian.empty() || !server.exists()) ? "" : server.config_file;
    clone.secret = join.invitation.secret;
    clone.restored = join.keeps_data;
    clone.caller_starts = true;
    clone.prefers_backup = join.options.unattended && !join.keeps_data && clone.source.empty() && clone.mapping.empty();
    if (clone.wal_directory.empty() && !join.keeps_data && !join.in_place)
        clone.wal_directory = join.aside ? join.aside->vacated_wal_directory() : former_wal_directory(server.directory);
    Settings own = join.keeps_data ? Settings{} : own_settings(server);
    const std::set<std::string> foreign = settings_of_other_host(server, join.options.settings);
    std::erase_if(own, [&foreign](const auto &setting) { return foreign.contains(setting.first); });
    const ReadSetting present = [&](const std::string &name) { return foreign.contains(name) ? std::nullopt : server.setting(name); };
    clone.settings = identity_settings(overlay(own, present), join.options.settings, host_name());
    clone.settings.merge(own);
    std::string &name = clone.settings["pg_ha.node_name"];
    const auto peer_port = static_cast<std::uint16_t>(number(overlay(clone.settings, present)("pg_ha.port").value_or("7432")));
    if (const std::string free = free_name(name, {clone.settings["pg_ha.advertise_address"], peer_port}, members); free != name)
        std::cout << "this server joins as \"" << free << "\", because an unreachable member at another address is called \"" << std::exchange(name, free) << "\"\n";
    return clone;
}

void complete_settings(Join &join, NewServer &server) {
    Settings &settings = join.clone.settings;
    const ReadSetting planned = settings_of(server);
    Session &source = *server.source.session;
    const std::string libraries = "shared_preload_libraries";
    if ((join.configured() || settings.contains(libraries)) && !server.cluster_wide.contains(libraries))
        take_over_libraries(join, source);
    take_over_limits(settings, planned, source);
    take_over_http_port(join, planned, source);
    if (join.configured())
        join.refusals.check([&] { check_wider_listening(planned); });
    if (join.configured() || join.aside)
        for (const auto &[name, value] : common_settings(planned))
            if (!join.options.settings.contains(name) && std::ranges::count(recovery_parameter_names, name) == 0) // limits must stay equal
                settings[name] = value;
}

void plan_set_aside(Join &join) {
    if (os::exists(join.server.directory + "/PG_VERSION") && !has_clone_marker(join.server.directory) && !join.keeps_data)
        join.aside.emplace(join.server.directory, join.options.wal_directory);
}

// ---- the checks, which write nothing ----

void check_ports(const std::vector<MemberInfo> &members, Refusals &refusals) {
    for (const MemberInfo &member : members)
        if (const std::string why = member.gone ? "" : why_unreachable(member.peer); !why.empty())
            refusals.add(Failure("member \"" + member.name + "\" cannot be reached at " + address_text(member.peer) + ": " + why,
                                 "Members connect to each other on that port. Open it in the firewall, in both directions. If the name is unknown, put it "
                                 "into DNS or /etc/hosts on every host."));
}

// Otherwise the server would be refused only after the copy, and keep that secret.  A certificate may count instead.
void check_secret(const Join &join, NewServer &server) {
    const Credentials credentials{secret_from_text(join.invitation.secret), nullptr};
    if (credentials.secret.keys.empty() || !server.setting("pg_ha.ssl_cert_file").value_or("").empty())
        return;
    for (const MemberInfo &member : server.source.members) {
        if (!member.primary || member.gone)
            continue;
        const MemberReply reply = send_request(credentials, member.peer, {RequestKind::check_secret, member.name, ""});
        if (reply.status == ReplyStatus::not_authenticated)
            throw Failure("member \"" + member.name + "\" does not accept the secret of the invitation: " + reply.text,
                          "A rotation or a restore of the cluster ends an invitation. \"pg_hactl invite\" on a member prints a new one.");
    }
}

Invitation invitation_for(const JoinOptions &options) {
    if (options.own_invitation)
        return *options.own_invitation;
    const std::string port = std::to_string(options.member.port);
    if (options.superuser_password.empty())
        return get_invitation(options.invitation, options.member.host, port);
    return ask_for_invitation(options.member.host, port, options.superuser_password, options.superuser_has_tls);
}

// For the connections before the cluster's pg_ha.replication_conninfo is known. `own` is this server's.
Conninfo first_login(const std::string &own, const Invitation &invitation) {
    Conninfo login = login_of_new_member(own, "", invitation.role, "");
    login.set("password", invitation.password);
    if (invitation.has_tls)
        bind_channel(login);
    return login;
}

FoundCluster find_invited_cluster(const LocalServer &server, const JoinOptions &options, const Invitation &invitation) {
    const std::string own = overlay(options.settings, settings_of(server))("pg_ha.replication_conninfo").value_or("");
    return find_cluster(options.seeds, first_login(own, invitation));
}

// To the member that was named, with all the TLS options of the members' own connections.
Conninfo invited_login(const Join &join, Conninfo login) {
    login.set_server(join.options.member.host, std::to_string(join.options.member.port));
    login.set("password", join.invitation.password);
    login.remove("dbname");
    return login;
}

// Empty if the role may not see it.
std::string cluster_conninfo(const Conninfo &login) {
    try {
        return Session(login).ask_verbatim("SELECT setting FROM pg_catalog.pg_settings WHERE name = 'pg_ha.replication_conninfo'").text(0, "setting");
    } catch (const Failure &failure) {
        if (failure.sqlstate() != sqlstate::invalid_password)
            throw;
        throw Failure(failure.what(), "The invitation is for another cluster, or the password has changed since. \"pg_hactl invite\" on that host prints a new one.",
                      failure.status());
    }
}

// TLS files and pg_hba.conf are often in the data directory, where the source's files will replace them.
void check_files_set_aside(Join &join) {
    const LocalServer &server = join.server;
    const ReadSetting own = overlay(join.clone.settings, settings_of(server));
    std::vector<const char *> names(peer_tls_settings.begin(), peer_tls_settings.end());
    if (is_on(own("ssl").value_or("off")))
        names.insert(names.end(), tls_file_settings.begin(), tls_file_settings.end());
    for (const char *name : names) {
        const std::string file = own(name).value_or("");
        const std::string path = file.starts_with('/') ? file : server.directory + "/" + file;
        if (!file.empty() && path.starts_with(server.directory + "/") && os::exists(path))
            join.refusals.add(Failure(name + (" \"" + file + "\" is in the data directory, which the copy replaces"),
                                      "Move the file out of \"" + server.directory + "\", and give its absolute path with -c " + name + "=FILE."));
    }
    const auto restricts = [](const HbaRule &rule) { return rule.type == "hostssl" || rule.method == "reject"; };
    if (!join.configured() && std::ranges::any_of(read_hba_rules(server.setting("hba_file").value_or("")), restricts))
        std::cerr << "WARNING:  pg_hba.conf of this server has hostssl or reject lines, but the source's file replaces it\n"
                     "HINT:  Add the lines that you still need to the new file, and reload. The old data directory will be at \""
                  << join.aside->place() << "\".\n";
}

void check_data(Join &join, NewServer &server) {
    if (!join.keeps_data) {
        join.refusals.check([&] { check_lost_and_found(join.server.directory); });
        const CloneTarget target(join.server.directory + (join.aside || join.in_place ? "/pg_hactl.copy" : "")); // that place is free, as this one will be
        return check_copy(server.source, join.clone, target, join.aside && !join.aside->vacated_wal_directory().empty() ? join.clone.wal_directory : "");
    }
    const bool running = is_running(join.server);
    if (running)
        write_out(join.server); // so that its control file shows how far it has replayed
    check_adoptable(server, running);
}

// Everything that can be checked, with nothing written yet.
NewServer check(Join &join) {
    const std::string setting = "pg_ha.replication_conninfo", &role = join.invitation.role;
    Settings &settings = join.clone.settings;
    const std::string own = overlay(settings, settings_of(join.server))(setting).value_or("");
    const std::string theirs = cluster_conninfo(invited_login(join, first_login(own, join.invitation)));
    join.clone.from = invited_login(join, login_of_new_member(own, theirs, role, ""));
    NewServer server(join.clone, open_source(join.clone, local_version()));
    Session &source = *server.source.session;
    Refusals &refusals = join.refusals;
    check_ports(server.source.members, refusals);
    refusals.check([&] { check_secret(join, server); });
    complete_settings(join, server);
    refusals.check([&] { check_data(join, server); });
    if (join.aside)
        check_files_set_aside(join);

    join.password_file = state_directory_of(server) + "/password";
    const Conninfo login = login_of_new_member(own, theirs, role, join.password_file);
    Conninfo before_password_file = login;
    if (login.get("passfile") == join.password_file)
        before_password_file.set_default("password", join.invitation.password);
    settings[setting] = before_password_file.text();
    refusals.check([&] { check_new_server(server); });
    settings[setting] = login.text();
    join.secret_file = server.secret.path;

    if (join.options.checks_address)
        refusals.check([&] { check_own_address(settings_of(server), join.server); });
    refusals.check([&] { check_router(join.server, join.options, settings_of(server)); });
    if (join.options.router_port.value_or(0) != 0 && !is_on(source.value("SELECT pg_catalog.current_setting('ssl')")))
        refusals.add(Failure("ssl is off on " + source.server() + ", but a router for the network needs TLS", "Set ssl = on on every member."));
    if (join.configured() && join.server.exists()) {
        refusals.check([&] { join.hba = plan_hba_change(settings_of(server), {role, join.options.networks, replication_rules_of(source, role), login}); });
        if (!source.value("SELECT pg_catalog.current_setting('pg_ha.config_version', true)").empty()) {
            join.clients = rules_for_clients(hba_rules_of(source), role);
            refusals.check([&] { check_can_take_cluster_wide(join.server.config_file); });
        }
    }
    refusals.check([&] { compare_software(source); });
    warn_of_differences(join.server, server, role);
    if (join.keeps_data)
        warn_of_logical_slots(source);
    return server;
}

void check_is_empty(const LocalServer &server) {
    if (!has_clone_marker(server.directory) && !is_plain_standby(server) && holds_data(server))
        throw Failure(server.name() + " holds data, which a member of another cluster cannot keep",
                      "If the data is not needed, stop the server, move \"" + server.directory + "\" away, and run the same command again.");
}

void check_restart(Join &join, const Settings &planned) {
    const Purpose purpose = join.keeps_data ? Purpose::join_standby : join.configured() ? Purpose::join_with_files
                                                                                        : Purpose::join_with_copy;
    join.refusals.check([&] { join.host.emplace(join.server, purpose, PlannedStart{planned}); });
}

// ---- the changes, each with its undo ----

void set_empty_server_aside(const Steps &steps, const Join &join, Undo &undo) {
    const LocalServer &server = join.server;
    if (is_running(server))
        steps.take("stop " + server.name() + ", which is empty", [&] {
            stop_server(*join.host, NoLock::no_cluster);
            undo.add([&server] { start_server(server); });
        });
    steps.take("set its data directory aside", [&] {
        undo.add([&join] { join.aside->move_back(); });
        join.aside->move();
        std::cout << "  the old directory is at " << join.aside->place() << " now" << std::endl;
    });
}

void write_files_and_data(const Steps &steps, const Join &join, Undo &undo) {
    steps.take("write the password of " + join.invitation.role + " to " + join.password_file, [&] {
        undo.keep_absent(parent_of(join.password_file));
        undo.keep_absent(join.secret_file);
        undo.keep_file(join.password_file);
        write_password(join.password_file, join.invitation.role, join.invitation.password);
    });
    take_hba_change(steps, join.hba, undo);
    std::string what = join.keeps_data ? "install the cluster's secret" : "copy the data from " + join.options.member.host;
    if (join.clone.prefers_backup)
        what += ", or from a backup";
    if (!join.clone.wal_directory.empty())
        what += ", with the WAL in " + join.clone.wal_directory;
    steps.take(what, [&] {
        if (join.configured())
            for (const std::string &file : {join.server.config_file, parent_of(join.server.config_file) + "/" + cluster_conf_name})
                undo.keep_file(file);
        if (join.keeps_data)
            undo.keep_file(join.server.directory + "/postgresql.auto.conf");
        run_clone(join.clone);
    });
}

// ---- the start ----

// This server streams or is the primary by now, and votes unless the number of voters would be even.
bool has_joined(const Answer &cluster, const Answer &members) {
    if (is_standby_without_stream(members))
        return false;
    const int voters = std::atoi(cluster.text(0, "voters").c_str());
    int all = 0; // who may vote
    for (std::size_t row = 0; row < members.rows(); row++)
        all += !only_reads(members, row);
    return members.rows() > 0 && voters >= (all % 2 == 1 ? all : all - 1) && (voters < 3 || cluster.is_true(0, "failover_possible") || cluster.is_true(0, "paused"));
}

// A lost member may keep this server from voting, and the cluster from being healthy, until it is removed.
bool has_joined_beside_lost_member(const Answer &members) {
    return is_primary_or_streams(members) && std::ranges::any_of(members_of(members), &MemberInfo::gone);
}

void start_and_wait(const LocalServer &server) {
    start_server(server);
    if (!is_running(server)) // systemd does not start a unit that is active
        throw Failure("another server runs in place of " + server.name(), "Stop it, and run the same command again.");
    using Clock = std::chrono::steady_clock;
    static constexpr auto links_come_up = std::chrono::seconds(3); // until then, every member may seem lost
    auto lost_since = Clock::time_point::max();
    wait_and_show(server, "the server was cloned and started, but has not joined", [&lost_since](const Answer &cluster, const Answer &members) {
        lost_since = has_joined_beside_lost_member(members) ? std::min(lost_since, Clock::now()) : Clock::time_point::max();
        return has_joined(cluster, members) || lost_since < Clock::now() - links_come_up;
    });
    connect_to_own_address(server);
    warn_of_unusable_repository(login_to_watch(server));
}

// ---- a server that is a member already ----

// A member, or a clone that nobody has started yet.
bool done_before(const LocalServer &server) {
    if (!is_running(server))
        return os::exists(server.directory + "/PG_VERSION") && os::exists(server.directory + "/standby.signal") &&
               os::exists(server.secret_file());
    if (!os::exists(server.secret_file()))
        return false;
    start_server(server); // it may still be in its recovery
    Session session(login_to_watch(server));
    if (!is_member(session))
        return false;
    if (session.value("SELECT members FROM " + session.required_schema() + "ha_cluster") == "1")
        throw Failure(server.name() + " is the only member of a cluster of its own",
                      "Run \"pg_hactl create\" only on the first host. If this server is not needed, stop it, move \"" + server.directory +
                          "\" and \"" + server.state_directory() + "\" away, and run the same command again.");
    return true;
}

// A template may have replaced pg_hba.conf.  Lines that admit the role in another way are left alone.
void restore_member_rules(const Steps &steps, const LocalServer &server, const JoinOptions &options) {
    const Conninfo login(server.setting("pg_ha.replication_conninfo").value_or(""));
    if (login.get("user") != members_role)
        return;
    const HbaChange change = plan_hba_change(settings_of(server), {login.get("user"), options.networks, {}, login});
    Undo undo;
    undo.on_failure_of([&] { take_hba_change(steps, change, undo); });
    if (change.is_needed() && is_running(server))
        steps.take("reload " + server.name(), [&] { reload_server(server); });
}

void start_member(const LocalServer &server, const JoinOptions &options) {
    const Steps steps(options.dry_run);
    check_has_no_other_manager(server);
    std::cout << server.name() << " is a member of a cluster already\n";
    check_router(server, options, settings_of(server));
    if (!options.unattended)
        restore_member_rules(steps, server, options);
    if (has_clone_marker(server.directory) && !options.dry_run) // the copy is complete, since it has PG_VERSION
        CloneTarget(server.directory).finish();
    see_to_unit(steps, server);
    if (!options.dry_run)
        start_and_wait(server);
    if (!options.dry_run && !options.unattended && patroni_owns_slots(server))
        clear_former_slots(server, former_slots(server), true);
    set_up_router(steps, server, options);
}

void join_following_site(const LocalServer &server, const JoinOptions &options, const Invitation &invitation) {
    if (!options.source.empty() || !options.rate.empty() || !options.mapping.empty() || !options.wal_directory.empty())
        throw Failure("--source, --rate, --tablespace-mapping and --waldir are not supported for a following site",
                      "For the WAL, make pg_wal of the empty server a symbolic link.");
    run_follow(server, {options, Conninfo(invitation.source), invitation, options.member, false, options.restart, options.caller_starts});
}

// ---- the order of events for a new member ----

void add_member(const LocalServer &server, const JoinOptions &options, const std::vector<MemberInfo> &members) {
    const Steps steps(options.dry_run);
    Join join{server, options, is_plain_standby(server), {}};
    join.refusals.check([&] { check_is_empty(server); });
    try {
        plan_set_aside(join);
        warn_of_state(server, options.settings);
        join.invitation = invitation_for(options);
    } catch (const Failure &failure) { // the other checks need these
        check_restart(join, options.settings);
        join.refusals.add(failure);
        join.refusals.raise();
    }
    if (!join.invitation.source.empty())
        return join_following_site(server, options, join.invitation);

    bool has_clients = false; // it is a standby that runs
    FormerSlots slots;
    Undo undo;
    undo.on_failure_of([&] {
        // The copy does not bring Debian's configuration files, and the plan needs them.
        if (!server.debian.empty() && !server.exists()) {
            check_restart(join, options.settings);
            join.refusals.raise();
            take_new_server(steps, server, undo);
            plan_set_aside(join);
        }
        join.clone = clone_options(join, members);
        join.refusals.check([&] { check(join); });
        check_restart(join, join.clone.settings);
        has_clients = join.keeps_data && is_running(server);
        if (has_clients && !options.dry_run)
            ask_for_restart(server, "is a standby", options.restart, join.refusals);
        join.refusals.raise();

        // All checks have passed.
        if (join.keeps_data)
            slots = former_slots(server);
        if (join.aside)
            set_empty_server_aside(steps, join, undo);
        if (!has_clients)
            return write_files_and_data(steps, join, undo);
        const auto work = [&] {
            write_files_and_data(steps, join, undo);
            steps.take("start " + server.name());
        };
        steps.take("stop " + server.name() + ", a standby, which keeps its data");
        stop_server(*join.host, NoLock::no_cluster, {work, [&] { return undo.revert(); }, true, options.dry_run});
    });

    // Nothing is undone from here on. A repeated command continues with start_member().
    see_to_unit(steps, server);
    if (!options.caller_starts)
        steps.take(has_clients ? "wait until it has joined" : "start " + server.name(), [&] {
            start_and_wait(server);
            clear_former_slots(server, slots, false);
            if (join.clients.empty())
                return;
            Session here(login_to_watch(server));
            wait_for_shared_configuration(here);
            warn_of_missing_tcp_rules(server, join.clients, options.member.host);
        });
    set_up_router(steps, server, options);
}

// ---- the choice of the member to join through ----

// A member needs no invitation, so the file may be deleted, or a failed download may have emptied it.
bool invites_to_other_cluster(const LocalServer &server, const JoinOptions &options) {
    try {
        return secret_from_text(invitation_for(options).secret).cluster != read_secret(server.secret_file()).cluster;
    } catch (const Failure &) {
        return false;
    }
}

// It needs no connection to the server, which may be starting, and no standby.signal, which a crashed primary lacks.
bool is_member_at_boot(const LocalServer &server, const JoinOptions &options) {
    if (!os::exists(server.directory + "/PG_VERSION") || !os::exists(server.secret_file()))
        return false;
    if (invites_to_other_cluster(server, options))
        throw Failure(server.name() + " belongs to another cluster than the invitation",
                      "After a restore of the cluster, store the new output of \"pg_hactl invite\". If this server is not needed, stop it, move \"" +
                          server.directory + "\" and \"" + server.state_directory() + "\" away, and run the same command again.");
    return os::exists(server.directory + "/standby.signal") || os::exists(server.directory + "/pg_ha.echo");
}

void attempt_unattended(const LocalServer &server, JoinOptions options) {
    if (is_member_at_boot(server, options))
        return start_member(server, options);
    options.own_invitation = invitation_for(options); // at each attempt, since a rotation may renew the file
    if (!options.own_invitation->source.empty()) {
        options.member = reachable_seed(server, options);
        return join_following_site(server, options, *options.own_invitation);
    }
    const FoundCluster found = find_invited_cluster(server, options, *options.own_invitation);
    options.member = found.primary;
    options.restart = true;
    add_member(server, options, found.members);
}

void join_unattended(const LocalServer &server, const JoinOptions &options) {
    if (!is_member_at_boot(server, options)) { // no later attempt would pass these checks
        check_is_empty(server);
        invitation_for(options);
    }
    if (options.dry_run)
        return attempt_unattended(server, options);
    repeat_until_done(std::chrono::seconds(options.timeout), [&] { attempt_unattended(server, options); });
}

} // namespace

// A reinstalled host may find its own name in a command that was written for the first installation.
Endpoint reachable_seed(const LocalServer &server, const JoinOptions &options) {
    std::vector<Endpoint> seeds = options.seeds;
    if (server.exists()) {
        const auto port = number(overlay(options.settings, settings_of(server))("port").value_or("5432"));
        std::erase_if(seeds, [port](const Endpoint &seed) { return seed.port == port && is_this_host(seed.host); });
        if (seeds.empty())
            throw Failure(address_text(options.seeds.front()) + " is this server, which cannot join itself",
                          "Name another member of the cluster. Do not run \"pg_hactl create\" here if the cluster exists.");
    }
    const auto is_reachable = [&seeds](const Endpoint &seed) { return seeds.size() == 1 || why_unreachable(seed).empty(); };
    const auto found = std::ranges::find_if(seeds, is_reachable);
    return found == seeds.end() ? seeds.front() : *found;
}

void check_join_in_place(const LocalServer &server, JoinOptions options, const Refusals &earlier,
                         const std::function<void(NewServer &, const HbaChange &)> &then) {
    options.member = find_invited_cluster(server, options, options.own_invitation.value()).primary;
    Join join{server, options, false, {}, options.own_invitation.value()};
    join.in_place = true;
    join.refusals = earlier;
    join.clone = clone_options(join, {});
    if (const std::string mount_point = find_inner_mount_point(server.directory); !mount_point.empty())
        join.refusals.add(Failure("\"" + mount_point + "\" is a file system of its own", "Mount it elsewhere, and put a symbolic link in its place."));
    std::optional<NewServer> member;
    join.refusals.check([&] { member.emplace(check(join)); });
    join.refusals.raise();
    member->to_write["pg_ha.replication_conninfo"] = join.clone.settings.at("pg_ha.replication_conninfo");
    then(*member, join.hba);
}

int run_join(const LocalServer &server, JoinOptions options) {
    check_privileges(server); // most other checks would fail for the same reason
    if (follows(server) && os::exists(server.directory + "/standby.signal"))
        return resume_following(server, {options});
    if (has_unfinished_copy(server))
        return run_follow(server, {options});
    if (options.unattended) // no later attempt would pass it
        check_has_no_other_manager(server);
    if (!options.dry_run)
        undo_interrupted_set_aside(server.directory);
    if (const auto port = is_plain_standby(server) ? port_from_environment(server) : std::nullopt) // a copy brings the source's port
        options.settings.emplace("port", *port);
    if (is_plain_standby(server) && !os::exists(server.secret_file()))
        take_over_patroni_policy(server, options.settings);
    if (options.unattended) {
        join_unattended(server, options);
    } else if (done_before(server)) {
        start_member(server, options);
    } else {
        if (!options.seeds.empty())
            options.member = reachable_seed(server, options);
        add_member(server, options, {});
    }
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
    line.flag("unattended", join.unattended, "never prompt, find the primary through any HOST, and try again after a failure; needs --invitation");
    line.option("timeout", "SECONDS", join.timeout, "with --unattended, give up after this time; 0 means never (default: 3600)");
    line.parse({
        .description = "pg_hactl join adds the server on this host to the cluster of HOST. It clones the data and\n"
                       "writes the necessary settings. An existing standby of that cluster keeps its data; a\n"
                       "server with other data is refused. It is safe to run the command again, for example after\n"
                       "an interruption or at each boot. Of several hosts, one must be reachable.",
        .usage = {"HOST[:PORT],... [--dry-run] [OPTION]...", "HOST[:PORT],... --unattended --invitation FILE [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 2 no primary (--unattended),\n"
                       "3 a server is unreachable, 4 invalid command line.",
    });
    const auto place = parse_peers(where, 5432);
    if (!place || place->empty())
        line.misuse(where.empty() ? "no member was named" : "\"" + where + "\" is not a valid host");
    if (join.unattended && (join.invitation.empty() || join.invitation == "-"))
        line.misuse("--unattended needs --invitation with the name of a file");
    if (line.given("timeout") && !join.unattended)
        line.misuse("--timeout needs --unattended");
    if (join.invitation != "-")
        join.invitation = absolute_if_given(join.invitation);
    join.seeds = *place;
    setup.fill(line, join);
    copy.fill(line, join);
    return join;
}

Action join_command(CommandLine &line) {
    return [options = parse_join(line)] { return run_join(find_local_server(options.directory), options); };
}

} // namespace pg_ha::cli
