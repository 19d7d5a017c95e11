// SPDX-License-Identifier: PostgreSQL
//
// The subcommands that ha_invite() and ha_join() run (src/server/session/join.cpp), so that both use the checks and
// settings of create and join. They run as the server's user, and must not depend on a superuser's login to it.
#include "cli/cluster/unlogged_tables.hpp"
#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "client/member_password.hpp"
#include "client/wait.hpp"
#include "create.hpp"
#include "driver/password_file.hpp"
#include "driver/rejoin_journal.hpp"
#include "follow_plan.hpp"
#include "former_manager.hpp"
#include "join.hpp"
#include "member/user_data.hpp"
#include "net/addresses.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"
#include "own_address.hpp"
#include "set_aside.hpp"
#include "shared_config.hpp"
#include "site_differences.hpp"

#include <cstdlib>
#include <ctime>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr const char *internal_exit_status = "0 success, 1 refused or failed, 2 no primary, 3 a server is\n"
                                             "unreachable, 4 invalid command line.";

constexpr std::chrono::seconds reload_time{10};

void add_server_options(CommandLine &line, LocalServer &server) {
    line.option("pgdata,D", "DIRECTORY", server.directory, "data directory of the server");
    line.option("config-file", "FILE", server.config_file, "its postgresql.conf");
}

void require_server(const CommandLine &line, const LocalServer &server) {
    if (server.directory.empty() || server.config_file.empty())
        line.misuse("-D and --config-file are required");
}

// ---- ha_invite() ----

// A restart lies ahead only with `adds_needs`. Otherwise a setting that needs one is left to the user.
void write_first_settings(const LocalServer &server, const std::string &conninfo, bool adds_needs) {
    Settings settings = adds_needs && !has_needs_already(server) ? limits_with_needs(settings_of(server)) : Settings{};
    Settings missing = common_settings(overlay(settings, settings_of(server)));
    settings["pg_ha.replication_conninfo"] = conninfo;
    settings.insert(missing.extract("wal_keep_size"));
    if (adds_needs)
        settings.insert(missing.extract("wal_log_hints"));
    const std::string file = server.directory + "/postgresql.auto.conf";
    write_configuration(file, edit_settings(os::read_for_edit(file), missing_settings(server, settings)));
    // A member has no default address, and would go on advertising localhost.
    if (missing.contains("pg_ha.listen_addresses") && server.setting("pg_ha.advertise_address").value_or("").empty())
        missing["pg_ha.advertise_address"] = host_name();
    if (!missing.empty())
        std::cerr << "A member needs these lines in postgresql.conf, and a restart:\n" << edit_settings("", missing);
}

// As create does. The server may refuse the login that the last two need.
void warn_of_site(const LocalServer &server) {
    warn_of_what_stays(server, has_configuration_outside(server));
    Refusals().check([&] {
        Session session = superuser_session(server);
        warn_of_unlogged_tables(session);
        warn_of_logical_slots(session);
    });
}

// One line for each network, whether it is new or this server had it already. The server may log these lines, and
// other options than clientcert can contain a password.
std::string rules_to_share(const FirstLogin &login, const std::vector<std::string> &networks) {
    const HbaRules rules = read_hba_rules(login.hba.file);
    const auto is_harmless = [](const std::string &option) { return option.starts_with("clientcert="); };
    std::string lines;
    for (const std::string &network : networks) {
        const auto found = std::ranges::find_if(rules, [&](const HbaRule &rule) {
            return rule.address == network && rule.users == HbaField{login.role} && rule.method != "reject";
        });
        if (found != rules.end() && std::ranges::all_of(found->options, is_harmless))
            lines += "rule: " + os::lines_of(members_block({*found})).back() + "\n";
        else
            std::cerr << "WARNING:  only this server admits members from " << network
                      << "\nHINT:  Repeat this call on each member.\n";
    }
    return lines;
}

int prepare_invitation(const LocalServer &server, const std::vector<std::string> &networks, bool is_first,
                       bool adds_needs) {
    const std::string passwords = password_file(server, {});
    const ReadSetting setting = settings_of(server);
    const FirstLogin login =
        is_first || !networks.empty() ? plan_first_login(setting, passwords, networks, is_first) : FirstLogin{};
    const std::string present = setting("pg_ha.replication_conninfo").value_or("");
    const bool creates_login = is_first && login.is_own_role;
    Invitation invitation{text_of(read_secret(server.secret_file())), members_role, ""};
    if (creates_login) {
        if (password_in(os::read_text(passwords)).empty())
            write_password(passwords, members_role, make_password());
        invitation.password = password_in(os::read_text(passwords));
    } else {
        Session member = session_with_any_password(members_login_at(server));
        invitation.role = member.value("SELECT CURRENT_USER");
        invitation.password = member.password();
    }
    invitation.has_tls = Conninfo(is_first ? login.conninfo : present).get("channel_binding") == "require";
    if (is_first && present.empty())
        warn_of_site(server);
    if (creates_login || (is_first && login.conninfo != present))
        write_first_settings(server, login.conninfo, adds_needs);
    if (login.hba.is_needed())
        write_configuration(login.hba.file, login.hba.text());
    const std::string rules = is_first || networks.empty() ? "" : rules_to_share(login, networks);
    std::cout << to_text(invitation) << "\n" << rules;
    return exit_done;
}

// ---- ha_join() ----

struct JoinRequest {
    LocalServer server;
    std::string hosts, name, address, extension_files, user_object;
};

// A re-clone from the primary, after which pg_ha_rejoin writes the files that pg_hactl join writes.
RejoinJournal journal_of_join(const JoinRequest &request, const Invitation &invitation, NewServer &server,
                              const HbaChange &hba) {
    const std::string &data = request.server.directory;
    const std::string state = request.server.state_directory();
    RejoinJournal journal;
    journal.phase = RejoinPhase::requested;
    journal.data_directory = data;
    journal.config_file = request.server.config_file;
    journal.program_directory = program_directory();
    journal.system_identifier = number(server.source.system_identifier);
    journal.timeline = static_cast<Timeline>(number(server.source.timeline));
    journal.clone = "ha_join() has requested it";
    journal.by_operator = true;
    journal.began_at = journal.at = std::time(nullptr);
    journal.old_server = next_aside(data);
    journal.extension_files = request.extension_files;
    Conninfo login = server.options.from;
    for (const MemberInfo &member : server.source.members) {
        login.set_server(member.postgres.host, std::to_string(member.postgres.port));
        if (member.data && !member.gone)
            journal.candidates[member.name] = login.text();
    }

    server.to_write.merge(values_in(edit_settings(os::read_for_edit(data + "/postgresql.auto.conf"), {})));
    for (auto &[path, text] : files_with_settings(data, source_auto_conf(*server.source.session), server))
        journal.files[path] = std::move(text);
    if (hba.is_needed())
        journal.files[hba.file] = hba.text();
    journal.files[password_path(state)] = password_line(invitation.role, invitation.password);
    journal.files[server.secret.path] = invitation.secret;
    for (const auto &file : journal.files) // after the copy, there is no way back
        check_can_write(os::exists(file.first) ? file.first : os::real_path(parent_of(file.first)),
                        "Make the server's user its owner.");
    journal.files_before = checksum_of_files(journal);
    return journal;
}

// As after a first ha_invite() without ha_restart(). The new member starts with those values.
void warn_of_pending_restart(Session &source) {
    const std::string names = source.value("SELECT pg_catalog.string_agg(name, ', ' ORDER BY name)"
                                           " FROM pg_catalog.pg_settings WHERE pending_restart");
    if (!names.empty())
        std::cerr << "WARNING:  " << source.conninfo().get("host") << " needs a restart for " << names
                  << "\nHINT:  Run this there: SELECT ha_restart();\n";
}

// Returns the invitation for the other servers of the site.
Invitation request_following(const JoinRequest &request, FollowOptions options, const Refusals &refusals) {
    options.is_empty = true;
    options.settings.erase("pg_ha.state_directory");
    FollowPlan plan = plan_following(request.server, options, refusals);
    plan.copy.extension_files = request.extension_files;
    write_rejoin_journal(request.server.state_directory(), plan.copy);
    return plan.invitation;
}

// For ha_follow(), the variable has the source instead of an invitation.
int prepare_join(const JoinRequest &request, bool follows) {
    const LocalServer &server = request.server;
    const char *variable = std::getenv("PG_HA_INVITATION");
    const std::string text = variable != nullptr ? variable : "";
    forget_variables({"PG_HA_INVITATION"});

    Refusals refusals;
    const std::string file = find_user_data(server.directory, request.extension_files);
    if (!request.user_object.empty() || !file.empty())
        refusals.add(Failure("this server has user data: " + (request.user_object.empty() ? file : request.user_object),
                             "Only an empty server can join. If the data is not needed, drop it."));
    JoinOptions options;
    options.settings = {{"pg_ha.node_name", request.name},
                        {"pg_ha.advertise_address", request.address},
                        {"pg_ha.state_directory", server.state_directory()}};
    if (follows) {
        const Invitation invitation = request_following(request, {options, Conninfo(text)}, refusals);
        std::cout << to_text(invitation) << "\n";
        return exit_done;
    }
    const auto port = static_cast<std::uint16_t>(number(server.setting("port").value_or("5432")));
    options.seeds = parse_peers(request.hosts, port).value_or(std::vector<Endpoint>{});
    if (options.seeds.empty())
        refusals.add(Failure("no valid host was given", "List the members in pg_ha.peers, or pass one to ha_join()."));
    refusals.check([&] { options.own_invitation = parse_invitation(text); });
    if (const auto &invitation = options.own_invitation;
        invitation && !invitation->source.empty() && !options.seeds.empty()) {
        request_following(request, {options, Conninfo(invitation->source), invitation, reachable_seed(server, options)},
                          refusals);
        return exit_done;
    }
    const auto request_clone = [&](NewServer &member, const HbaChange &hba) {
        warn_of_pending_restart(*member.source.session);
        member.to_write.erase("pg_ha.state_directory"); // it was only to keep the primary's value out
        write_rejoin_journal(server.state_directory(),
                             journal_of_join(request, options.own_invitation.value(), member, hba));
    };
    if (options.own_invitation && !options.seeds.empty())
        refusals.check([&] { check_join_in_place(server, options, refusals, request_clone); });
    refusals.raise();
    return exit_done;
}

// ---- ha_set_replication_tls() ----

void log_in_to(const Member &server, Conninfo login) {
    login.set_server(server.postgres.host, std::to_string(server.postgres.port));
    session_with_any_password(login);
    session_with_any_password(login, Session::Kind::replication);
}

// The other members may still be loading their certificates.
void check_logs_in(const HostMember &self, const Conninfo &login) {
    for (const Member &other : self.members()) {
        Refusals refusals;
        const auto logs_in = [&] { return (refusals = {}).check([&] { log_in_to(other, login); }); };
        if (other.kind == MemberKind::data && other.name != self.name() && !poll_until(reload_time, logs_in))
            refusals.raise();
    }
}

// Tries the other servers once, or this one if it is alone.
bool is_admitted_by_all(const HostMember &self, const Conninfo &login) {
    std::vector<Member> servers = self.members();
    std::erase_if(servers, [](const Member &member) { return member.kind != MemberKind::data; });
    return std::ranges::all_of(servers, [&](const Member &server) {
        return (server.name == self.name() && servers.size() > 1) ||
               Refusals().check([&] { log_in_to(server, login); });
    });
}

// Only a login shows whether an md5 line uses SCRAM, because the stored password is for superusers to read.
Conninfo checked_tls_login(const HostMember &self, const ReadSetting &setting, const Conninfo &present) {
    const Conninfo login = protected_login(setting, present), with_scram = protected_login(setting, present, {}, true);
    check_logs_in(self, login);
    return with_scram.text() != login.text() && is_admitted_by_all(self, with_scram) ? with_scram : login;
}

// Prints the pg_ha.replication_conninfo that the server has to store after this step (rotate.cpp).
int prepare_tls(const LocalServer &server, const std::string &step) {
    const ReadSetting setting = settings_of(server);
    const std::optional<HostMember> self = find_host_member(server);
    Conninfo login(setting("pg_ha.replication_conninfo").value_or(""));
    if (!self || !login.get("service").empty())
        throw Failure(self ? "pg_ha.replication_conninfo names a service" : "this server is not a member",
                      "See \"Encrypting replication\" in docs/security.md.");
    const HbaChange hba = {setting("hba_file").value_or(""), {}, login.get("user")};
    const bool changes_hba = hba.text() != os::read_for_edit(hba.file);
    if (changes_hba)
        check_can_write(hba.file, "Make the server's user its owner.");
    if (step == "offer" && !demands_tls(login)) {
        raise_sslmode(login, "prefer");
        login.set("channel_binding", "prefer"); // makes the server offer TLS
    }
    if (step == "require")
        login = checked_tls_login(*self, setting, login);
    if (step == "enforce" && changes_hba)
        write_configuration(hba.file, hba.text());
    if (step == "offer" || step == "require")
        std::cout << "login: " << login.text() << "\n";
    return exit_done;
}

} // namespace

Action prepare_tls_command(CommandLine &line) {
    LocalServer server;
    std::string step;
    add_server_options(line, server);
    line.option("step", "NAME", step, "check, offer, require or enforce");
    line.parse({.description = "ha_set_replication_tls() runs this command for a step of pg_hactl rotate --tls.",
                .usage = {"-D DIRECTORY --config-file FILE --step NAME"},
                .exit_status = internal_exit_status});
    require_server(line, server);
    if (step != "check" && step != "offer" && step != "require" && step != "enforce")
        line.misuse("there is no step \"" + step + "\"");
    return [=] { return prepare_tls(server, step); };
}

Action prepare_invite_command(CommandLine &line) {
    LocalServer server;
    std::string networks;
    bool is_first = false;
    bool adds_needs = false;
    add_server_options(line, server);
    line.option("networks", "LIST", networks, "networks from which members may log in");
    line.flag("first", is_first, "the server is the only member, and may lack a login for others");
    line.flag("add-needs", adds_needs, "add pg_ha's workers, WAL senders and slots to the limits");
    line.parse({.description = "ha_invite() runs this command, which prints the invitation.",
                .usage = {"-D DIRECTORY --config-file FILE [OPTION]..."},
                .exit_status = internal_exit_status});
    require_server(line, server);
    return [=] { return prepare_invitation(server, split_list(networks), is_first, adds_needs); };
}

Action prepare_config_command(CommandLine &line) {
    LocalServer server;
    add_server_options(line, server);
    line.parse({.description = "ha_invite() runs this command, which prints SQL that shares the configuration.",
                .usage = {"-D DIRECTORY --config-file FILE"},
                .exit_status = internal_exit_status});
    require_server(line, server);
    return [server]() -> int {
        std::cout << statements_for_sharing(server) << "\n";
        return exit_done;
    };
}

static Action join_or_follow(CommandLine &line, bool follows) {
    JoinRequest request;
    add_server_options(line, request.server);
    line.option("hosts", "LIST", request.hosts, "members through which to find the primary");
    line.option("node-name", "NAME", request.name, "pg_ha.node_name of the running server");
    line.option("advertise-address", "HOST", request.address, "its pg_ha.advertise_address");
    line.option("extension-files", "LIST", request.extension_files, "paths of the extension's own relations");
    line.option("user-object", "TEXT", request.user_object, "an object that a user has created on the server");
    line.parse(
        {.description = "ha_join() and ha_follow() run this command, which checks the server and requests its clone.",
         .usage = {"-D DIRECTORY --config-file FILE [OPTION]..."},
         .exit_status = internal_exit_status});
    require_server(line, request.server);
    return [request, follows] { return prepare_join(request, follows); };
}

Action prepare_join_command(CommandLine &line) { return join_or_follow(line, false); }
Action prepare_follow_command(CommandLine &line) { return join_or_follow(line, true); }

} // namespace pg_ha::cli
