// SPDX-License-Identifier: PostgreSQL
#include "doctor.hpp"

#include "checkup.hpp"
#include "cli/command/command_line.hpp"
#include "cli/member/clone_source.hpp"
#include "client/failure.hpp"
#include "host_checks.hpp"
#include "cli/host/reach.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "client/session.hpp"
#include "cli/member/setup.hpp"
#include "cli/cluster/status.hpp"
#include "cli/output/table.hpp"

#include <chrono>
#include <cstdlib>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr const char *facts_of_server =
    "SELECT pg_catalog.pg_is_in_recovery() AS standby, extract(epoch FROM pg_catalog.clock_timestamp()) AS clock,"
    " pg_catalog.current_setting('pg_ha.replaced_files', true) AS replaced,"
    " (SELECT pg_catalog.string_agg(name, ', ' ORDER BY name) FROM pg_catalog.pg_settings WHERE pending_restart AND source <> 'override') AS pending,"
    " pg_catalog.current_setting('max_replication_slots')::int - (SELECT count(*) FROM pg_catalog.pg_replication_slots) AS slots,"
    " pg_catalog.current_setting('max_wal_senders')::int - (SELECT count(*) FROM pg_catalog.pg_stat_replication) AS senders,"
    " EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE backend_type = 'checkpointer') AND"
    "  NOT EXISTS (SELECT FROM pg_catalog.pg_stat_activity WHERE backend_type = 'pg_ha manager') AS unmanaged,"
    " (SELECT pg_catalog.string_agg(slot_name, ', ') FROM pg_catalog.pg_replication_slots WHERE NOT active AND slot_name !~ '^pg_ha_'"
    "  AND pg_catalog.pg_wal_lsn_diff(CASE WHEN pg_catalog.pg_is_in_recovery() THEN restart_lsn ELSE pg_catalog.pg_current_wal_lsn() END,"
    "   restart_lsn) > 1 << 30) AS idle,"
    " (SELECT last_failed_wal FROM pg_catalog.pg_stat_archiver WHERE last_failed_time > coalesce(last_archived_time, '-infinity')) AS failed,"
    " (SELECT default_version FROM pg_catalog.pg_available_extensions WHERE name = 'pg_ha' AND installed_version <> default_version) AS newer";

// What a host has for itself, and what is looked at in another way, left out.
constexpr const char *chosen_settings =
    "SELECT name, reset_val FROM pg_catalog.pg_settings WHERE context <> 'internal' AND name !~ "
    "'^(pg_ha[.]|primary_|recovery_|synchroni[sz]ed?_|synchronous_standby|transaction_|log_|ssl|lc_|unix_socket|listen_|hot_standby|"
    "max_(conn|worker|wal_send|prep|locks|repl))'"
    " AND name !~ '(file|directory|_libraries|_command)$' AND name NOT IN ('port', 'cluster_name', 'archive_mode', 'wal_level', 'wal_log_hints', 'wal_buffers',"
    " 'restart_after_crash', 'synchronous_commit', 'application_name', 'role', 'session_authorization', 'bonjour_name')";

double now() { return std::chrono::duration<double>(std::chrono::system_clock::now().time_since_epoch()).count(); }

ServerFacts ask_server(const std::string &name, Session &session, const Conninfo &login) {
    ServerFacts facts;
    facts.name = name;
    const Answer settings = session.ask("SELECT name, setting FROM pg_catalog.pg_settings");
    for (std::size_t row = 0; row < settings.rows(); row++)
        facts.settings[settings.text(row, "name")] = settings.text(row, "setting");
    const Answer chosen = session.ask(chosen_settings);
    for (std::size_t row = 0; row < chosen.rows(); row++)
        facts.chosen[chosen.text(row, "name")] = chosen.text(row, "reset_val");
    facts.errors = errors_in_settings(session);
    facts.errors_in_hba = errors_in_hba(session);
    const double before = now();
    const Answer state = session.ask(facts_of_server);
    facts.clock_ahead = std::atof(state.text(0, "clock").c_str()) - (before + now()) / 2;
    facts.primary = state.text(0, "standby") == "f";
    facts.replaced = state.text(0, "replaced");
    facts.pending = state.text(0, "pending");
    facts.extension_update = state.text(0, "newer");
    facts.free_slots = std::atoi(state.text(0, "slots").c_str());
    facts.free_senders = std::atoi(state.text(0, "senders").c_str());
    facts.lacks_manager = state.is_true(0, "unmanaged");
    facts.idle_slots = state.text(0, "idle");
    facts.archive_failure = state.text(0, "failed");
    facts.clients = client_rules(session, login.get("user"));
    if (const auto schema = session.schema()) {
        facts.lost_wal = session.value("SELECT pg_catalog.string_agg(member, ', ') FROM " + *schema + "ha_slots WHERE state = 'dropped'");
        if (const auto own = session.try_ask("SELECT pg_catalog.string_agg('pg_ha.' || name, ', ') AS names FROM " + *schema +
                                             "ha_settings WHERE value <> own AND own <> 'auto'")) // not in 1.0
            facts.overruled = own->text(0, "names");
        facts.unheard = session.value("SELECT pg_catalog.string_agg(name, ', ') FROM " + *schema + "ha_members WHERE liveness = 'unreachable'");
    }
    return facts;
}

// Each member as this one would stream from it.
void visit_members(const Answer &members, const Conninfo &login, std::vector<ServerFacts> &servers, Report &report) {
    report.look("ports", "every member can be reached, and hears the others");
    report.look("access", "every member lets this one in");
    for (const MemberInfo &member : members_of(members)) {
        os::leave_if_stopped();
        if (const std::string why = member.gone ? "" : why_unreachable(member.peer); !why.empty())
            report.find("ports", member.name, "cannot be reached at " + member.peer.host + ":" + std::to_string(member.peer.port) + " from this host: " + why,
                        "Open that port in its firewall; pg_ha.listen_addresses there must include this address, and the name must be known here.");
        if (!member.data || member.gone || member.name == servers.front().name)
            continue;
        Conninfo conninfo = login;
        conninfo.set_server(member.postgres.host, std::to_string(member.postgres.port));
        try {
            Session(conninfo, Session::Kind::replication).ask("IDENTIFY_SYSTEM");
            Session session(conninfo, Session::Kind::brief);
            servers.push_back(ask_server(member.name, session, login));
        } catch (const Failure &failure) {
            report.find("access", member.name, failure.what(),
                        failure.hint().empty() ? "Is PostgreSQL's port open between the two, and does listen_addresses there include this address?" : failure.hint());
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

void check_cluster(const View &view, Report &report) {
    const std::string time = expected_failover_time(view.verdicts);
    check_verdicts(view.verdicts, report);
    report.look("streaming", "every standby gets WAL" + lags_in(view));
    report.look("failover", "another server would take over now" + (time.empty() ? "" : ", in about " + time));
    report.look("fence", "no member is out of play");
    for (std::size_t row = 0; row < view.members.rows(); row++) {
        const std::string reason = view.members.text(row, "reason");
        if (const std::string name = view.members.text(row, "name"); view.members.is_true(row, "fenced"))
            report.find("fence", name, reason, "When the server is well again: pg_hactl unfence " + name + ". If it is gone for good: pg_hactl remove " + name + ".");
        if (view.members.text(row, "kind") != "witness" && view.members.text(row, "liveness") == "alive" &&
            !view.members.is_true(row, "is_primary") && !view.members.is_true(row, "streaming"))
            report.find("streaming", view.members.text(row, "name"), "gets no WAL" + (reason.empty() ? "" : ": " + reason),
                        "Check that pg_ha.replication_conninfo lets it connect to the primary. docs/reference/messages.md explains this text; its log has more.");
    }
    std::vector<PlacedMember> placed;
    for (std::size_t row = 0; row < view.members.rows(); row++)
        placed.push_back({view.members.text(row, "name"), view.members.get(row, "zone").value_or(""), view.members.is_true(row, "voter"),
                          view.members.text(row, "kind") != "witness"});
    check_zones(placed, report);
    if (view.cluster.is_true(0, "failover_possible"))
        return;
    const std::string reason = view.cluster.text(0, "failover_reason"), hint = view.cluster.text(0, "hint");
    bool has_primary = false; // a server can join only through a primary
    for (std::size_t row = 0; row < view.members.rows(); row++)
        has_primary = has_primary || view.members.is_true(row, "is_primary");
    const bool needs_voter = has_primary && number(view.cluster.text(0, "voters")) < 3;
    report.find("failover", "", "not possible: " + reason,
                !hint.empty()                               ? hint
                : needs_voter                               ? "On another host: pg_hactl join " + view.asked + "; or run a witness."
                : !defective_members(view.verdicts).empty() ? "Fix the defects above, and start any member that is down."
                                                            : "Start who is missing; docs/reference/messages.md explains this text.");
}

void check_running(const LocalServer &server, Report &report) {
    Session here(server.conninfo(), Session::Kind::brief);
    const auto schema = here.schema();
    const auto cluster = schema ? here.try_ask("SELECT * FROM " + *schema + "ha_cluster") : std::nullopt;
    if (!cluster || cluster->text(0, "role") == "passive") {
        report.look("cluster", "this server is a member");
        if (!cluster && os::exists(server.secret_file()) && !here.only_observes())
            return report.find("cluster", "", "the extension pg_ha is gone from the database postgres; the cluster goes on without it",
                               "On the primary: CREATE EXTENSION pg_ha.");
        const std::string why = cluster                ? "takes no part: " + cluster->text(0, "reason")
                                : here.only_observes() ? "pg_ha only observes here (pg_ha.mode)"
                                                       : "this server has no extension pg_ha, or has not loaded it";
        return report.find("cluster", "", why, "pg_hactl create makes a new cluster of it, pg_hactl join HOST a member of that host's.");
    }
    const View view = look(server.conninfo());
    check_cluster(view, report);
    const Conninfo login(here.value("SELECT pg_catalog.current_setting('pg_ha.replication_conninfo')"));
    std::vector<ServerFacts> servers = {ask_server(view.asked, here, login)};
    visit_members(view.members, login, servers, report);
    check_servers(servers, report);
}

} // namespace

int run_doctor(const DoctorOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    const bool running = is_running(server);
    Report report;
    check_host(server, running, report);
    if (running) {
        try {
            check_running(server, report);
        } catch (const Failure &failure) {
            report.find("server", "", std::string("cannot be asked: ") + failure.what(),
                        failure.hint().empty() ? "Its log, " + server.log_file() + ", says what it waits for." : failure.hint());
        }
    }
    std::cout << (options.json ? report.for_programs() : report.for_people());
    return report.findings().empty() ? exit_done : exit_failed;
}

Action doctor_command(CommandLine &line) {
    DoctorOptions doctor;
    line.option("pgdata,D", "DIRECTORY", doctor.directory, local_directory_help);
    line.flag("json", doctor.json, "print one JSON object");
    line.parse({
        .description = "pg_hactl doctor checks the server on this host and its cluster for problems, including\n"
                       "those that would only appear at the next failover, and prints a fix for each. It changes\n"
                       "nothing, and also works while the server is down.",
        .usage = {"[-D DIRECTORY] [--json]"},
        .exit_status = "0 no problems, 1 problems found, 4 invalid command line.",
    });
    doctor.directory = absolute_if_given(doctor.directory);
    return [doctor] { return run_doctor(doctor); };
}

} // namespace pg_ha::cli
