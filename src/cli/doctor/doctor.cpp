// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl doctor: everything that is wrong with a member and its cluster, or will be at the next failover, each with its
// cure.  It looks from where the members do: at each of their ports, with their own role.
//
// Must never change anything, and never call well what it could not look at.
#include "backup_checks.hpp"
#include "checkup.hpp"
#include "cli/cluster/followers.hpp"
#include "cli/cluster/reason_codes.hpp"
#include "cli/command/command_line.hpp"
#include "cli/host/host_software.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/clone_source.hpp"
#include "cli/host/host_member.hpp"
#include "cli/member/member_router.hpp"
#include "net/addresses.hpp"
#include "client/failure.hpp"
#include "core/address_text.hpp"
#include "host_checks.hpp"
#include "router_checks.hpp"
#include "server_facts.hpp"
#include "cli/host/reach.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "client/session.hpp"
#include "cli/member/setup.hpp"
#include "cli/cluster/status.hpp"
#include "cli/cluster/unlogged_tables.hpp"
#include "cli/output/table.hpp"
#include "unfinished.hpp"
#include "upgrade_steps.hpp"

#include <algorithm>
#include <iostream>
#include <utility>

namespace pg_ha::cli {

namespace {

struct DoctorOptions {
    std::string directory; // empty: Debian's cluster
    bool json = false;
};

// Each member as this one would stream from it.
void visit_members(const Answer &members, const Conninfo &login, std::vector<ServerFacts> &servers, Report &report) {
    report.look("ports", "this host reaches each member, and each server receives all heartbeats");
    report.look("access", "each other server accepts this member's login");
    for (const MemberInfo &member : members_of(members)) {
        os::leave_if_stopped();
        if (const std::string why = member.gone ? "" : why_unreachable(member.peer); !why.empty())
            report.find("ports", member.name, "cannot be reached at " + address_text(member.peer) + " from this host: " + why,
                        "Open that port in its firewall; pg_ha.listen_addresses there must include this address, and this host must resolve the name.");
        if (member.data && member.gone)
            for (const char *about : {"access", ""})
                report.omit(about, member.name);
        if (!member.data || member.gone || member.name == servers.front().name)
            continue;
        Conninfo conninfo = login;
        conninfo.set_server(member.postgres.host, std::to_string(member.postgres.port));
        try {
            Session(conninfo, Session::Kind::replication).ask("IDENTIFY_SYSTEM");
            Session session(conninfo, Session::Kind::brief);
            servers.push_back(read_server_facts(member.name, session, login.get("user")));
        } catch (const Failure &failure) {
            report.omit("", member.name);
            report.find("access", member.name, failure.what(),
                        failure.hint().empty() ? "Check that PostgreSQL's port is open between the two hosts, "
                                                 "and that listen_addresses there includes this address."
                                               : failure.hint());
        }
    }
}

// Such as "; receive / replay lag: db2 0 bytes / 14 kB".  Empty if no lag is known.
std::string lags_in(const View &view) {
    std::string lags;
    for (std::size_t row = 0; row < view.members.rows(); row++) {
        const std::string name = view.members.text(row, "name"), replay_lag = replay_lag_of(view.verdicts, name);
        if (!replay_lag.empty() && !view.members.is_true(row, "is_primary"))
            lags += (lags.empty() ? "; receive / replay lag: " : ", ") + name + " " + format_bytes(number(view.members.text(row, "lag_bytes"))) + " / " + replay_lag;
    }
    return lags;
}

std::string how_to_enable_failover(const View &view, bool has_lockout) {
    if (view.cluster.is_true(0, "paused"))
        return "When the maintenance is over, run: pg_hactl resume.";
    if (has_lockout)
        return "Fix the secret or certificate, as the check \"ports\" says.";
    if (std::string hint = view.cluster.text(0, "hint"); !hint.empty())
        return hint;
    bool is_one_missing = false;
    for (std::size_t row = 0; row < view.members.rows(); row++) {
        if (view.members.is_true(row, "is_primary") && number(view.cluster.text(0, "voters")) < 3) // a server can join only through a primary
            return "On another host: " + join_command_for(view.members.text(row, "postgres_host"), view.members.text(row, "postgres_port")) + "; or run a witness.";
        is_one_missing = is_one_missing || view.members.text(row, "liveness") != "alive";
    }
    if (!defective_members(view.verdicts).empty())
        return is_one_missing ? "Fix the defects above, and start any member that is down." : "Fix the defects above.";
    return std::string(is_one_missing ? "Start the missing members" : "Fix the other findings") + "; docs/reference/messages.md explains this text.";
}

void check_cluster(const View &view, bool has_lockout, Report &report) {
    const std::string time = expected_failover_time(view.verdicts);
    check_verdicts(view.verdicts, report);
    report.look("streaming", "every reachable standby receives WAL" + lags_in(view));
    report.look("failover", "ha_cluster reports that another server would take over now" + (time.empty() ? "" : ", in about " + time));
    report.look("fence", "no member is fenced by an operator");
    for (std::size_t row = 0; row < view.members.rows(); row++) {
        const std::string reason = view.members.text(row, "reason");
        if (const std::string name = view.members.text(row, "name"); view.members.is_true(row, "fenced"))
            report.find("fence", name, reason,
                        "When the server is healthy again: pg_hactl unfence " + name + ". If it is permanently lost: pg_hactl remove " + name + ".");
        if (view.members.text(row, "kind") != "witness" && view.members.text(row, "liveness") == "alive" &&
            !view.members.is_true(row, "is_primary") && !view.members.is_true(row, "streaming") && !has_reason(view.members, row, Reason::awaits_delay))
            report.find("streaming", view.members.text(row, "name"), "receives no WAL" + (reason.empty() ? "" : ": " + reason),
                        "Check that pg_ha.replication_conninfo lets it connect to the primary. docs/reference/messages.md explains this text; its log has more. "
                        "To re-clone it, run pg_hactl reinit there.");
    }
    std::vector<PlacedMember> placed;
    for (std::size_t row = 0; row < view.members.rows(); row++)
        placed.push_back({view.members.text(row, "name"), view.members.get(row, "zone").value_or(""), view.members.is_true(row, "voter"),
                          view.members.text(row, "kind") != "witness"});
    check_zones(placed, report);
    if (view.cluster.is_true(0, "failover_possible"))
        return;
    if (std::ranges::count(report.findings(), "commands", &Finding::about) > 0) // any other fix would disturb it
        return report.find("failover", "", "not possible", "Finish that command first.");
    report.find("failover", "", "not possible: " + view.cluster.text(0, "failover_reason"), how_to_enable_failover(view, has_lockout));
}

// The members that run, but do not accept this member's secret or certificate.
std::set<std::string> members_that_refuse(const LocalServer &server, const View &view, Report &report) {
    std::set<std::string> names;
    try {
        const std::optional<HostMember> self = find_host_member(server);
        for (const MemberInfo &member : members_of(view.members)) {
            if (!self || !member.gone || !why_unreachable(member.peer).empty())
                continue;
            const MemberReply reply = send_request(self->credentials(), member.peer, {RequestKind::check_secret, member.name, ""});
            if (reply.status != ReplyStatus::not_authenticated)
                continue;
            names.insert(member.name);
            report.find("ports", member.name, "its port is open, but it and this member do not accept each other's secret or certificate: " + reply.text,
                        "If a rotation has left one of them out, run pg_hactl rotate --invitation FILE there, with the output of pg_hactl invite on the "
                        "primary. If that host was reinstalled and has a cluster of its own, run pg_hactl leave there, and then pg_hactl join.");
        }
    } catch (const Failure &) { // the host's checks report a secret that cannot be read
    }
    return names;
}

// Their missing heartbeats are explained already.
void omit_from_unheard(std::vector<ServerFacts> &servers, const std::set<std::string> &refusing) {
    for (ServerFacts &server : servers)
        for (const std::string &name : split_list(std::exchange(server.unheard, "")))
            if (refusing.contains(name) == refusing.contains(server.name))
                server.unheard += (server.unheard.empty() ? "" : ", ") + name;
}

void check_running(const LocalServer &server, Report &report) {
    Session here(server.conninfo(), Session::Kind::brief);
    if (follows(server))
        return report.note("This server follows another site. \"pg_hactl status\" checks that; the checks of a cluster "
                           "apply after its promotion.");
    const auto schema = here.schema();
    const auto cluster = schema ? here.try_ask("SELECT * FROM " + *schema + "ha_cluster") : std::nullopt;
    if (!cluster || cluster->text(0, "role") == "passive") {
        report.look("cluster", "this server is a member");
        if (!cluster && os::exists(server.secret_file()) && !here.only_observes())
            return report.find("cluster", "", "the extension pg_ha is missing from the database postgres; the cluster still runs",
                               "On the primary: CREATE EXTENSION pg_ha.");
        const std::string why = cluster                ? "this server is not an active member: " + cluster->text(0, "reason")
                                : here.only_observes() ? "pg_ha only observes here (pg_ha.mode)"
                                                       : "this server has no extension pg_ha, or has not loaded it";
        return report.find("cluster", "", why, not_a_member_hint);
    }
    const View view = look(server.conninfo());
    const std::set<std::string> refusing = members_that_refuse(server, view, report);
    check_cluster(view, !refusing.empty(), report);
    Conninfo login(here.ask_verbatim("SELECT pg_catalog.current_setting('pg_ha.replication_conninfo') AS login").text(0, "login"));
    if (!login.get("passfile").empty())
        login.set("password", login.get("password")); // even an empty one overrides the caller's PGPASSWORD
    std::vector<ServerFacts> servers = {read_server_facts(view.asked, here, login.get("user"))};
    visit_members(view.members, login, servers, report);
    omit_from_unheard(servers, refusing);
    check_servers(servers, report);
    check_backup_repository(here, view.members, report);
    check_other_archiver(servers.front(), report);
    if (const std::string warning = unlogged_warning(unlogged_tables(here)); !warning.empty())
        report.note("With pg_ha, " + warning);
    for (const std::string &text : missing_locales(here))
        report.find("locales", view.asked, text, locale_hint);
    check_routers(servers, report);
    note_upgrade_steps(here, servers, login.get("user"), report);
    check_router_key(servers.front(), server.directory, report);
    if (const std::string unit = stopped_router_unit(server); !unit.empty())
        report.find("routers", view.asked, "its router does not run", "Run: systemctl start " + shell_argument(unit) + ".");
}

int run_doctor(const DoctorOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    bool running = is_running(server);
    Report report;
    std::vector<UnfinishedCommand> unfinished;
    report.attempt("commands", [&] {
        unfinished = unfinished_commands(server);
        running = running && !is_joining(server);
    });
    if (running || unfinished.empty()) // otherwise its advice, such as to start the server, would not work
        check_host(server, running, report);
    if (std::ranges::count(report.findings(), "commands", &Finding::about) == 0)
        report.look("commands", "no restore, upgrade or copy is unfinished on this host");
    for (const UnfinishedCommand &command : unfinished)
        report.find("commands", "", command.text, command.hint);
    if (running) {
        try {
            check_running(server, report);
        } catch (const Failure &failure) {
            report.find("server", "", std::string("cannot be queried: ") + failure.what(),
                        failure.hint().empty() ? "See its log, " + server.log_file() + "." : failure.hint());
        }
    }
    std::cout << (options.json ? report.for_programs() : report.for_people());
    return report.findings().empty() ? exit_done : exit_failed;
}

} // namespace

Action doctor_command(CommandLine &line) {
    DoctorOptions doctor;
    line.option("pgdata,D", "DIRECTORY", doctor.directory, local_directory_help);
    line.flag("json", doctor.json, "print one JSON object");
    line.parse({
        .description = "pg_hactl doctor checks the server on this host and its cluster for problems, including those\n"
                       "that would only appear at the next failover, and prints a fix for each. It changes nothing,\n"
                       "and also works while the server is down. Run it on each host.",
        .usage = {"[-D DIRECTORY] [--json]"},
        .exit_status = "0 no problems, 1 problems found, 4 invalid command line.",
    });
    doctor.directory = absolute_if_given(doctor.directory);
    return [doctor] { return run_doctor(doctor); };
}

} // namespace pg_ha::cli
