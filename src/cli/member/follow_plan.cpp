// SPDX-License-Identifier: PostgreSQL
//
// The login may be allowed only to replicate. The checks that need SQL are then left out, with a warning.
#include "follow_plan.hpp"

#include "cli/cluster/followers.hpp"
#include "cli/host/host_software.hpp"
#include "cli/host/reach.hpp"
#include "cli/host/trial.hpp"
#include "cli/output/table.hpp"
#include "core/recovery_parameters.hpp"
#include "create.hpp"
#include "driver/following_text.hpp"
#include "driver/password_file.hpp"
#include "member/control_data.hpp"
#include "member_router.hpp"
#include "net/addresses.hpp"
#include "os/room.hpp"
#include "os/strings.hpp"
#include "own_address.hpp"
#include "server_settings.hpp"
#include "set_aside.hpp"

#include <algorithm>
#include <iostream>
#include <netdb.h>
#include <ranges>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// They change the results that an application gets, or the WAL that its consumers need.
constexpr std::array settings_of_source = {"wal_level",
                                           "track_commit_timestamp",
                                           "search_path",
                                           "timezone",
                                           "datestyle",
                                           "intervalstyle",
                                           "lc_monetary",
                                           "lc_numeric",
                                           "lc_time",
                                           "default_text_search_config",
                                           "default_transaction_isolation",
                                           "standard_conforming_strings",
                                           "transform_null_equals",
                                           "bytea_output",
                                           "extra_float_digits",
                                           "lo_compat_privileges"};

void warn_before_following(const std::string &text, const std::string &hint) {
    std::cerr << "WARNING:  " << text << "\nHINT:  " << hint << "\n";
}

// Empty if the server lacks the setting, or the role may not see it.
std::string shown_by(Session &server, const std::string &name) {
    const std::optional<Answer> answer = server.try_ask("SHOW " + name);
    return answer ? answer->text(0, answer->columns().front()) : "";
}

std::vector<Endpoint> hosts_in(const Conninfo &source) {
    const std::string hint = R"(Write it as "host=old1,old2,old3 user=replicator", with all servers of the source.)";
    if (!source.get("hostaddr").empty() || !source.get("service").empty())
        throw Failure("the source's connection string must not have hostaddr or service", hint);
    if (source.get("user").empty() || source.get("user") == members_role)
        throw Failure(source.get("user").empty() ? "the source's connection string names no user"
                                                 : "the role of a cluster's own members cannot be used to follow it",
                      "Name a role of its own, made with CREATE ROLE ... REPLICATION LOGIN PASSWORD.");
    std::vector<Endpoint> hosts;
    for (const Conninfo &one : source.single_hosts()) {
        const std::string host = one.get("host");
        const std::uint64_t port = one.get("port").empty() ? 5432 : number(one.get("port"));
        if (host.empty() || host.starts_with('/') || host.starts_with('@') || port == 0 || port > UINT16_MAX)
            throw Failure("the source's connection string needs a host name and a valid port for each server", hint);
        hosts.push_back({host, static_cast<std::uint16_t>(port)});
    }
    return hosts;
}

// The server that is copied or compared with.
struct Upstream {
    std::optional<Session> replication, sql;
    std::string system_identifier;
    Timeline timeline = Timeline::none;
    bool is_primary = false;
};

// Prefers the primary with the newest timeline.
Upstream open_upstream(Conninfo login, const std::vector<Endpoint> &hosts) {
    Upstream best;
    Refusals failures;
    login.remove("target_session_attrs");
    for (const Endpoint &host : hosts)
        failures.check([&] {
            login.set_server(host.host, std::to_string(host.port));
            Session session(login, Session::Kind::replication);
            const Answer system = session.ask("IDENTIFY_SYSTEM");
            const auto timeline = static_cast<Timeline>(number(system.text(0, "timeline")));
            if (std::pair(session.is_primary(), timeline) <= std::pair(best.is_primary, best.timeline))
                return;
            best.is_primary = session.is_primary();
            best.timeline = timeline;
            best.system_identifier = system.text(0, "systemid");
            best.replication.emplace(std::move(session));
        });
    if (!best.replication)
        failures.raise();
    for (const Failure &failure : failures.all())
        warn_before_following(failure.what(), "This site can follow a failover only to a host that admits the login.");
    Conninfo for_sql = best.replication.value().conninfo();
    for_sql.remove("replication");
    Refusals().check([&] { best.sql.emplace(for_sql); });
    return best;
}

// Both sites admit each other by their addresses, because a line with a name needs a reverse lookup.
std::vector<std::string> networks_of(const std::vector<Endpoint> &hosts) {
    std::vector<std::string> networks;
    for (const Endpoint &host : hosts) {
        addrinfo wanted{}, *found = nullptr;
        wanted.ai_socktype = SOCK_STREAM;
        if (::getaddrinfo(host.host.c_str(), nullptr, &wanted, &found) != 0)
            continue;
        for (const addrinfo *each = found; each != nullptr; each = each->ai_next)
            if (char text[NI_MAXHOST];
                ::getnameinfo(each->ai_addr, each->ai_addrlen, text, sizeof text, nullptr, 0, NI_NUMERICHOST) == 0)
                networks.push_back(std::string(text, std::strcspn(text, "%")) +
                                   (each->ai_family == AF_INET ? "/32" : "/128"));
        ::freeaddrinfo(found);
    }
    return networks;
}

// ---- the checks ----

// An index that was built with other rules of sorting returns wrong rows.
void check_collations(Session &source) {
    char own[64] = "";
    ::confstr(_CS_GNU_LIBC_VERSION, own, sizeof own);
    const std::string version = os::split(own, ' ').back();
    const Answer other = source.ask("SELECT datname, datcollversion FROM pg_catalog.pg_database WHERE datallowconn"
                                    " AND datlocprovider = 'c' AND datcollversion <> $1 AND datcollversion ="
                                    " pg_catalog.pg_database_collation_actual_version(oid)",
                                    {version});
    if (other.rows() > 0)
        throw Failure(
            "database \"" + other.text(0, "datname") + "\" sorts by version " + other.text(0, "datcollversion") +
                " of the C library, but this host has " + version,
            "Its indexes could return wrong rows here. Install the source's release of the operating system.");
}

void check_room_for_copy(Session &source, const LocalServer &server) {
    os::RoomNeeded room;
    const std::string sizes = "SELECT sum(pg_catalog.pg_database_size(oid)) FROM pg_catalog.pg_database WHERE"
                              " pg_catalog.has_database_privilege(oid, 'CONNECT')";
    const Answer places = source.ask_verbatim("SELECT place FROM pg_catalog.pg_tablespace,"
                                              " pg_catalog.pg_tablespace_location(oid) place WHERE place LIKE '/%'");
    for (std::size_t row = 0; row < places.rows(); row++)
        check_can_write(places.text(row, "place"), "A tablespace of the source goes there. Create that directory.");
    if (places.rows() > 0) // the role may not see how the data is divided
        return;
    room.add(server.directory, number(source.value(sizes)));
    if (const auto shortage = room.shortage(5))
        throw Failure("not enough space in \"" + shortage->place + "\": " + format_bytes(shortage->needed) +
                          " needed, " + format_bytes(shortage->free) + " free",
                      "Free disk space, and run the same command again.");
}

// A promotion would have its proof while a standby that nobody has named becomes the source's primary.
void check_hosts_are_complete(Session &primary, std::size_t hosts) {
    const Answer standbys = primary.ask(
        "SELECT count(*), pg_catalog.string_agg(application_name, ', ') AS names FROM pg_catalog.pg_stat_replication r"
        " WHERE (SELECT datid FROM pg_catalog.pg_stat_activity a WHERE a.pid = r.pid) IS NULL"
        " AND application_name !~ '^(pg_ha follower |pg_hactl|pg_ha_rejoin|barman|pg_receivewal|pg_basebackup)'");
    if (number(standbys.text(0, "count")) >= hosts)
        throw Failure(primary.server() +
                          " has more standbys than the source's connection string names: " + standbys.text(0, "names"),
                      "Name each server that can become the source's primary. If the others cannot, run \"pg_hactl "
                      "follow\" with --accept-unlisted-standbys.");
}

void warn_of_source(Upstream &source, const std::string &role, bool is_first_host) {
    const std::string name = source.replication.value().server();
    if (shown_by(*source.replication, "wal_keep_size") == "0")
        warn_before_following(name + " keeps no WAL for this site, so even a short outage can need a new copy",
                              "Set wal_keep_size on the source to the WAL of the longest outage that you expect.");
    if (shown_by(*source.replication, "wal_log_hints") == "off" &&
        shown_by(*source.replication, "data_checksums") == "off")
        warn_before_following(name + " allows no rewind, so a failover or a forced promotion can need a new copy",
                              "Set wal_log_hints = on there.");
    if (!source.sql)
        return warn_before_following("role \"" + role + "\" may not log in to the database postgres of " + name +
                                         ", so collations, extensions, space and the list of hosts are not checked",
                                     "A rewind after a failover of the source needs that login, too.");
    const auto has = [&source](const std::string &query) { return source.sql->ask("SELECT " + query).rows() > 0; };
    if (!has("WHERE pg_catalog.has_function_privilege('pg_catalog.pg_read_binary_file(text)', 'EXECUTE')"))
        warn_before_following("role \"" + role + "\" may not rewind, so a failover of the source can need a new copy",
                              "Run this in the source's database postgres: GRANT " + std::string(rewind_privileges) +
                                  " TO " + role);
    if (has("FROM pg_catalog.pg_replication_slots WHERE slot_type = 'logical'"))
        warn_before_following("the source's logical replication slots will not exist at this site",
                              "After a promotion, their consumers have to start again.");
    if (is_first_host &&
        has(std::string("FROM pg_catalog.pg_stat_activity WHERE application_name ^@ '") + follower_prefix + "'"))
        warn_before_following("another site follows " + name + " already, and this server would be a site of its own",
                              "To add this server to that site, run \"pg_hactl join HOST\" instead.");
}

// Throws Failure if the server has data that is not the source's.
bool keeps_own_data(const LocalServer &server, const FollowOptions &options, const Upstream &source) {
    const bool is_in_site = os::exists(server.secret_file());
    if (!os::exists(server.directory + "/PG_VERSION"))
        throw Failure(server.name() + " has no data directory", "Create an empty server there with initdb.");
    if (options.is_empty ||
        (!holds_data(server) && !os::exists(server.directory + "/standby.signal") && !find_host_member(server)))
        return false;
    const ControlData control = read_control_data(program_directory(), server.directory);
    // Hosts from one image have the same identifier. Without a promotion between them, they have two histories.
    const bool is_twin = source.is_primary && !control.state.contains("recovery") &&
                         control.recovery_timeline == source.timeline && !is_in_site;
    if (std::to_string(control.system_identifier) != source.system_identifier || is_twin)
        throw Failure(server.name() + " holds data that is not an earlier copy of the source's",
                      "If the data is not needed, stop the server, replace it with an empty one, remove \"" +
                          server.state_directory() + "\", and run the same command again.");
    return true;
}

void check_is_other_site(const LocalServer &server, const std::vector<Endpoint> &hosts) {
    const std::optional<HostMember> member = find_host_member(server);
    const auto port = number(server.setting("port").value_or("5432"));
    for (const Endpoint &host : hosts)
        if ((host.port == port && is_this_host(host.host)) ||
            (member && std::ranges::contains(member->members(), host, &Member::postgres)))
            throw Failure(address_text(host) + " is this server, or a member of its own cluster",
                          "List the servers of the other site.");
}

// ---- the settings ----

Settings settings_for_follower(const ReadSetting &present, const FollowOptions &options, Session &source, bool is_new) {
    Settings settings = identity_settings(present, options.settings, host_name());
    const ReadSetting planned = overlay(settings, present);
    for (const char *name : settings_of_source)
        if (const std::string theirs = is_new ? shown_by(source, name) : ""; !theirs.empty())
            settings.emplace(name, theirs);
    if (is_new && number(shown_by(source, "wal_segment_size")) != 16) // the server needs room for two segments
        for (const char *name : {"min_wal_size", "max_wal_size"})
            settings.emplace(name, shown_by(source, name));
    for (const char *name : recovery_parameter_names)
        if (const std::string theirs = shown_by(source, name); number(planned(name).value_or("0")) < number(theirs))
            settings[name] = theirs;
    if (shown_by(source, "pg_ha.port").empty()) // otherwise the source's limits include pg_ha's needs
        for (const auto &[name, value] : limits_with_needs(planned))
            settings[name] = value;
    const std::string libraries = "shared_preload_libraries";
    if (is_new && !options.settings.contains(libraries))
        settings[libraries] = all_libraries(shown_by(source, libraries), present(libraries).value_or(""));
    if (is_new && !options.settings.contains(libraries) && !source.try_ask("SHOW " + libraries))
        warn_before_following("the role may not read the source's " + libraries + ", or those libraries' settings",
                              "Grant pg_read_all_settings to the role, or pass them with -c.");
    check_wider_listening(planned);
    for (const auto &[name, value] : common_settings(planned))
        settings[name] = value;
    return settings;
}

// Such as cron.database_name, without which no job would run after a promotion.
void add_settings_of_libraries(Settings &settings, Session &source) {
    const Answer found = source.ask("SELECT name, setting FROM pg_catalog.pg_settings WHERE name LIKE '%.%'"
                                    " AND NOT name ^@ 'pg_ha.' "
                                    " AND source IN ('configuration file', 'command line')");
    for (std::size_t row = 0; row < found.rows(); row++)
        settings.emplace(found.text(row, "name"), found.text(row, "setting"));
}

// The followers stream from each other with the source's role, because they cannot create their own. The source's
// servers get in with it too, for the way back.
std::string plan_logins(FollowPlan &plan, const ReadSetting &planned, const FollowOptions &options,
                        const std::string &state_directory) {
    const bool is_new = planned("pg_ha.replication_conninfo").value_or("").empty();
    const FirstLogin members = plan_first_login(planned, password_path(state_directory), options.networks, is_new);
    plan.settings["pg_ha.replication_conninfo"] = members.conninfo;
    Conninfo login = without_hosts(Conninfo(members.conninfo));
    login.set("user", options.source.get("user"));
    login.set("passfile", state_directory + source_password_file);
    std::vector<std::string> networks = networks_of(plan.source.hosts);
    HbaRules of_members = read_hba_rules(members.hba.file);
    of_members.append_range(members.hba.rules);
    for (const HbaRule &rule : of_members)
        if (rule.users == HbaField{members.role} && rule.method != "reject")
            networks.push_back(rule.address);
    const HbaRules rules = plan_hba_change(planned, {login.get("user"), networks, {}, login}).rules;
    if (login.get("channel_binding") == "require") {
        login.remove("channel_binding");
        login = protected_login(planned, login, rules);
    }
    plan.source.login_in_site = login.text();
    plan.files[members.hba.file] = members_block(rules) + members.hba.text();
    return members.role;
}

std::string stored_login(const Conninfo &source, const std::string &state_directory) {
    Conninfo stored = without_hosts(source);
    stored.set("passfile", state_directory + source_password_file);
    return stored.text();
}

RejoinJournal request_for_copy(const LocalServer &server, const FollowPlan &plan, const Upstream &source) {
    RejoinJournal journal;
    journal.phase = RejoinPhase::requested;
    journal.data_directory = server.directory;
    journal.config_file = server.config_file;
    journal.program_directory = program_directory();
    journal.system_identifier = number(source.system_identifier);
    journal.timeline = source.timeline;
    journal.clone = "this server is to follow another site";
    journal.by_operator = journal.follows = true;
    journal.began_at = journal.at = std::time(nullptr);
    journal.old_server = next_aside(server.directory);
    Conninfo login = source.replication.value().conninfo();
    login.remove("replication");
    login.set("password", source.replication->password());
    journal.candidates[source.replication->server()] = login.text();
    journal.files = plan.files;
    journal.files[server.state_directory() + source_file] = record_text(plan.source);
    journal.files_before = checksum_of_files(journal);
    return journal;
}

} // namespace

void store_source(const LocalServer &server, const Conninfo &given) {
    const std::string state = server.state_directory();
    Source source = read_source(state + source_file).value();
    Conninfo in_site(source.login_in_site);
    if (in_site.get("user") != given.get("user"))
        throw Failure("this server follows as role \"" + in_site.get("user") + "\", which cannot be changed at a start",
                      "Name that role again, or run \"pg_hactl follow\" with the new one on each follower first.");
    // Only a running source can show that no standby is left out.
    const std::vector<Endpoint> hosts = hosts_in(given);
    if (hosts.size() < source.hosts.size())
        throw Failure("the source's connection string has fewer hosts than this server watches",
                      "Name them all again, or run \"pg_hactl follow\" with the shorter list on each follower first.");
    source.hosts = hosts;
    source.login = stored_login(given, state);
    if (!given.get("password").empty())
        os::write_file(state + source_password_file, password_line(given.get("user"), given.get("password")));
    os::write_file(state + source_file, record_text(source));
}

FollowPlan plan_following(const LocalServer &server, const FollowOptions &options, Refusals refusals) {
    FollowPlan plan;
    const std::string state = server.state_directory(), role = options.source.get("user");
    plan.source.hosts = hosts_in(options.source);
    check_is_other_site(server, plan.source.hosts);
    Conninfo login = options.invitation ? Conninfo() : options.source;
    if (options.invitation) {
        login.set("user", role);
        login.set("password", options.source.get("password"));
        if (options.invitation->has_tls)
            bind_channel(login);
    }
    Upstream source = open_upstream(login, options.invitation ? std::vector{options.follower} : plan.source.hosts);
    Session &replication = source.replication.value();
    if (replication.version() / 10000 != local_version() / 10000)
        throw Failure(replication.server() + " is PostgreSQL " + std::to_string(replication.version() / 10000) +
                          " and this is " + std::to_string(local_version() / 10000),
                      "Install the same major version here.");
    plan.keeps_data = keeps_own_data(server, options, source);
    if (!plan.keeps_data && !source.is_primary && !options.invitation)
        refusals.add("no host of the source is a primary", "List all servers of the source, and start its primary.");
    if (replication.password().empty())
        refusals.add("the login has no password, with which this site's servers could log in to each other",
                     "Give role \"" + role + "\" a password, and pass it in PGPASSWORD.");
    if (source.sql) {
        refusals.check([&] { check_collations(*source.sql); });
        refusals.check([&] { compare_software(*source.sql); });
        if (source.is_primary && !options.accepts_unlisted_standbys)
            refusals.check([&] { check_hosts_are_complete(*source.sql, plan.source.hosts.size()); });
        if (!plan.keeps_data)
            refusals.check([&] { check_room_for_copy(*source.sql, server); });
    }
    if (!options.invitation && options.awaits_stream)
        warn_of_source(source, role, !plan.keeps_data);

    const ReadSetting present = settings_of(server), planned = overlay(plan.settings, present);
    plan.settings = settings_for_follower(present, options, replication, !plan.keeps_data);
    if (source.sql && !plan.keeps_data)
        add_settings_of_libraries(plan.settings, *source.sql);
    if (options.invitation) {
        const std::optional<SiteReport> site = site_report(replication);
        if (!site || site->servers.empty())
            throw Failure(replication.server() + " does not follow any more", "Get a new invitation there.");
        std::vector<MemberInfo> others;
        for (const Follower &each : site->servers)
            others.push_back({each.name, true, false, each.is_streaming, !each.is_alive, each.peer, each.postgres});
        const std::string host = planned("pg_ha.advertise_address").value_or("");
        const NewNode node = {planned("pg_ha.node_name").value_or(""),
                              {host, static_cast<std::uint16_t>(number(planned("pg_ha.port").value_or("7432")))},
                              {host, static_cast<std::uint16_t>(number(planned("port").value_or("5432")))}};
        refusals.check([&] { check_identity(node, others); });
        if (const auto peers = peers_to_write(planned("pg_ha.peers").value_or(""), node, others))
            plan.settings.emplace("pg_ha.peers", *peers);
    }
    plan.source.login = stored_login(options.source, state);
    refusals.check([&] { plan.invitation.role = plan_logins(plan, planned, options, state); });
    if (options.checks_address)
        refusals.check([&] { check_own_address(planned, server); });
    refusals.check([&] { check_router(server, options, planned); });
    refusals.check([&] { check_can_write(state, hint_for_state_directory); });
    refusals.check([&] { check_needed_files(planned, server.directory); });
    std::erase_if(plan.settings, [&](const auto &setting) { return present(setting.first) == setting.second; });
    const std::string auto_conf = server.directory + "/postgresql.auto.conf";
    plan.files[auto_conf] = edit_settings(os::read_for_edit(auto_conf), plan.settings);
    refusals.check([&] {
        try_all_settings({server.directory, server.config_file, plan.files[auto_conf]},
                         planned("shared_preload_libraries").value_or(""));
    });
    refusals.raise();

    // A server that has a secret stays in its site.
    const std::optional<PasswordFile> password = read_password_file(state);
    const bool has_secret = os::exists(server.secret_file());
    plan.invitation = options.invitation.value_or(
        Invitation{text_of(has_secret ? read_secret(server.secret_file()) : make_secret()), plan.invitation.role,
                   password ? password->passwords.front() : make_password(),
                   Conninfo(plan.source.login_in_site).get("channel_binding") == "require"});
    Conninfo with_password = options.source;
    with_password.set("password", replication.password());
    plan.invitation.source = with_password.text();
    if (!has_secret || options.invitation) {
        plan.files[server.secret_file()] = plan.invitation.secret;
        plan.files[password_path(state)] = password_line(plan.invitation.role, plan.invitation.password);
    }
    plan.files[state + source_password_file] = password_line(role, replication.password());
    plan.files[server.directory + "/standby.signal"] = "";
    plan.copy = request_for_copy(server, plan, source);
    return plan;
}

} // namespace pg_ha::cli
