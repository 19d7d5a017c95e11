// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl reinit: replaces the data of this standby with a new copy of the primary's.
//
// It uses the re-clone of a rejoin (src/rejoin), which keeps the old data until the copy is complete. A server that
// follows the primary does that in place, and votes meanwhile. For any other, this command writes the request and runs
// the helper. If the server's settings are lost as well, it joins again under its old name.
//
// Must never replace data that has acknowledged commits which the primary lacks (I13).
#include "cli/cluster/command_lock.hpp"
#include "cli/cluster/followers.hpp"
#include "client/damage_mark.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "rejoin_helper.hpp"
#include "cli/output/consent.hpp"
#include "clone_target.hpp"
#include "core/wal_safety.hpp"
#include "driver/password_file.hpp"
#include "driver/rejoin_journal.hpp"
#include "driver/timeline_history.hpp"
#include "member/watermark_block.hpp"
#include "cli/host/host_member.hpp"
#include "join.hpp"
#include "cli/host/member_settings.hpp"
#include "cli/host/programs.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"
#include "set_aside.hpp"

#include <algorithm>
#include <functional>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds reinit_start_timeout{120};

// A postmaster notices within a minute that its data directory is gone.
constexpr std::chrono::seconds lost_server_timeout{120};

History history_of(const HostMember &member, const ReachedPrimary &primary) {
    Session stream(primary.session.conninfo(), Session::Kind::replication);
    const Answer system = stream.ask("IDENTIFY_SYSTEM");
    if (number(system.text(0, "systemid")) != member.state.configuration.system_identifier)
        throw Failure("the server at " + stream.server() + " belongs to another cluster");
    const std::string timeline = system.text(0, "timeline");
    const std::string text = timeline == "1" ? "" : stream.ask("TIMELINE_HISTORY " + timeline).text(0, "content");
    return history_in(text, static_cast<Timeline>(number(timeline)));
}

// Where this member's WAL ends, and where it leaves the primary's history. They are equal if it has not diverged.
struct OwnWal {
    Position end, fork;
};

// Throws Failure if the member must keep its data. Only a running member can learn that an operator has accepted
// the loss in a forced failover, so this check is stricter than the server's.
OwnWal check_own_wal(const HostMember &member, const WatermarkBlock &mark, const History &history,
                     const std::string &primary) {
    const Position end = {static_cast<Timeline>(mark.reported_timeline), static_cast<Lsn>(mark.reported_lsn)};
    const CommitEvidence evidence = {
        {static_cast<Timeline>(mark.acknowledged_timeline), static_cast<Lsn>(mark.acknowledged_lsn)},
        static_cast<Timeline>(mark.forced_timeline)};
    const Timeline current = history.back().timeline;
    if (timeline_of(member.state.term) > current ||
        reason_to_keep(evidence, end, {history, Timeline::none, member.state.by_hand}) != KeepReason::none)
        throw Failure(member.name() + " may have acknowledged commits that the primary " + primary + " lacks",
                      "Its data is unchanged. Start this server if it is stopped, and copy what you need from it. "
                      "Unless it then rejoins automatically, run SELECT ha_rejoin(accept_data_loss => true) on it. "
                      "If it does not start, move its data directory away and run this command again.");
    if (end.timeline == Timeline::none)
        return {{current, Lsn::none}, {current, Lsn::none}};
    const auto entry = std::ranges::find(history, end.timeline, &TimelineEnd::timeline);
    if (entry == history.end())
        return {end, {}};
    return {end, {end.timeline, entry->end == Lsn::none ? end.lsn : std::min(end.lsn, entry->end)}};
}

// What stopping the server and the swap of a re-clone expect to find.
void repair_layout(const LocalServer &server) {
    for (const char *name : {"", "/global", "/pg_wal"}) {
        const std::string path = server.directory + name, target = os::link_target(path);
        os::make_directory(target.starts_with('/') ? target : path, 0700);
    }
    if (!os::exists(server.directory + "/global/pg_control"))
        os::write_file(server.directory + "/global/pg_control", "");
    const std::string version = std::to_string(local_version() / 10000);
    if (const std::string found = os::read_text(server.directory + "/PG_VERSION"); number(found) == 0)
        os::write_file(server.directory + "/PG_VERSION", version + "\n");
}

bool is_under_way(const RejoinJournal &journal) {
    return journal.phase == RejoinPhase::requested || rejoin_unfinished(journal.phase);
}

// The primary knows the progress.
void await_in_place(const HostMember &member, ReachedPrimary &primary) {
    const auto begun = std::chrono::steady_clock::now();
    std::string shown;
    const auto has_ended = [&] {
        const RejoinJournal journal = read_rejoin_journal(member.state_directory);
        if (!is_under_way(journal))
            return true;
        const bool late = std::chrono::steady_clock::now() - begun > reinit_start_timeout;
        if (!has_postmaster(member.server) || (late && journal.phase == RejoinPhase::requested))
            throw Failure("the server does not carry out the re-clone",
                          "Its log has the reason. Stop it if it runs, and run the same command again.");
        try {
            const std::string query = "SELECT reason FROM " + primary.schema + "ha_members WHERE name = $1 AND " +
                                      "'recloning' = ANY (reason_codes)";
            if (const std::string reason = primary.session.ask(query, {member.name()}).text(0, "reason");
                !reason.empty() && reason != std::exchange(shown, reason))
                std::cout << "  " << member.name() << " " << reason << std::endl;
        } catch (const Failure &) { // the re-clone survives a failover, and the role may lack pg_monitor
            return false;
        }
        return false;
    };
    if (poll_until(no_timeout, has_ended))
        check_rejoin_outcome(member.state_directory);
}

// False if the server does not accept the request, so that it has to be stopped.
bool request_in_place(const HostMember &member) {
    try {
        Session session(member.server.conninfo());
        session.value("SELECT " + session.required_schema() + "ha_reinit()");
        return true;
    } catch (const Failure &failure) {
        if (is_under_way(read_rejoin_journal(member.state_directory)) && failure.status() == exit_unreachable)
            return true;
        std::cout << "  could not re-clone in place: " << failure.what() << std::endl;
        return false;
    }
}

RejoinJournal request_for(const HostMember &member, const ReachedPrimary &primary, Timeline timeline, OwnWal own) {
    RejoinJournal journal;
    journal.phase = RejoinPhase::requested;
    journal.data_directory = member.server.directory;
    journal.config_file = member.server.config_file;
    journal.program_directory = program_directory();
    journal.system_identifier = member.state.configuration.system_identifier;
    journal.clone = reinit_reason;
    journal.by_operator = true;
    journal.self = member.state.self;
    journal.primary = primary.name;
    Conninfo login = member.login();
    for (const Member &other : member.members()) {
        login.set_server(other.postgres.host, std::to_string(other.postgres.port));
        if (other.kind == MemberKind::data && other.name != member.name())
            journal.candidates[other.name] = login.text();
    }
    login.set_server(primary.session.conninfo().get("host"), primary.session.conninfo().get("port"));
    journal.conninfo = journal.candidates[primary.name] = login.text();
    journal.term = static_cast<Term>(raw(timeline));
    journal.timeline = timeline;
    journal.own = own.end;
    journal.fork = own.fork;
    journal.began_at = journal.at = std::time(nullptr);
    return journal;
}

CheckedHost check_host_for_reinit(const LocalServer &server) {
    CheckedHost host(
        server, Purpose::reinit,
        {.container_hint = "Remove the container and its volume. A new one clones the data at its start."});
    host.print_warnings();
    return host;
}

// The other commands see a stopped voter, so the lock does not have to last for the copy.
void stop_if_spare(const CheckedHost &host, const HostMember &member, const Steps &steps,
                   const std::function<void(ReachedPrimary &)> &work, const std::function<bool()> &has_old_data) {
    auto lock = std::make_optional<CommandLock>("reinit", [&member] { return reach_primary(member).session; });
    const StopPermit permit = steps.only_say() ? NoLock::dry_run : lock->hold_to_stop(member.server);
    ReachedPrimary primary = reach_other_primary(member); // it may have been elected during the prompt
    check_majority_without(member.name(), primary.session.ask("SELECT * FROM " + primary.schema + "ha_members"));
    if (has_postmaster(member.server) || !member.server.unit().empty())
        steps.take("stop " + member.server.name());
    const auto unlocked_work = [&] {
        lock.reset();
        work(primary);
    };
    stop_server(host, permit, {.work = unlocked_work, .undo = has_old_data, .is_dry_run = steps.only_say()});
}

void copy_from_primary(const HostMember &member, const ReachedPrimary &primary) {
    if (!rejoin_unfinished(read_rejoin_journal(member.state_directory).phase)) {
        const History history = history_of(member, primary);
        const OwnWal own = check_own_wal(member, read_watermark(member.server.directory), history, primary.name);
        write_rejoin_journal(member.state_directory, request_for(member, primary, history.back().timeline, own));
    }
    run_rejoin_helper(member.state_directory);
}

// The member's evidence can grow until the server has stopped, so it is checked again.
void reclone_stopped(const HostMember &running, const Steps &steps) {
    const LocalServer &server = running.server;
    const auto copy = [&](const ReachedPrimary &primary) {
        steps.take("copy the data from " + primary.name + ", then remove the old data",
                   [&] { copy_from_primary(find_host_member(server).value_or(running), primary); });
    };
    stop_if_spare(check_host_for_reinit(server), running, steps, copy,
                  [&] { return !is_under_way(read_rejoin_journal(running.state_directory)); });
    steps.take("start " + server.name(), [&] { start_server(server); });
}

// What the cluster remembers of this member.
Settings remembered_settings(const HostMember &member, ReachedPrimary &primary) {
    const Member *self = member.state.configuration.find(member.name());
    if (self == nullptr) {
        const Conninfo &there = primary.session.conninfo();
        throw Failure("the cluster has not admitted this server",
                      "Run \"" + join_command_for(there.get("host"), there.get("port")) + "\".");
    }
    Settings settings = {{"pg_ha.node_name", self->name},
                         {"pg_ha.advertise_address", self->peer.host},
                         {"pg_ha.port", std::to_string(self->peer.port)},
                         {"port", std::to_string(self->postgres.port)}};
    const Answer row =
        primary.session.try_ask("SELECT * FROM " + primary.schema + "ha_members WHERE name = $1", {self->name})
            .value_or(Answer({}, {}));
    if (!row.text(0, "zone").empty())
        settings["pg_ha.zone"] = row.text(0, "zone");
    if (row.text(0, "reason_codes").find("read_replica") != std::string::npos)
        settings["pg_ha.voter"] = "off";
    else if (self->priority != Member{}.priority)
        settings["pg_ha.failover_priority"] = std::to_string(self->priority);
    return settings;
}

// Until then, join would take the old member for another server with the same name.
void await_unreachable(const HostMember &member, ReachedPrimary &primary) {
    const std::string query =
        "SELECT FROM " + primary.schema + "ha_members WHERE name = $1 AND liveness <> 'unreachable'";
    if (!poll_until(lost_server_timeout, [&] { return primary.session.ask(query, {member.name()}).rows() == 0; }))
        throw Failure("a server still runs as " + member.name(), "Stop it, and run the same command again.");
}

// The copy needs them empty. Without the old data directory, nothing shows that their content is this member's.
void check_tablespace_directories(ReachedPrimary &primary) {
    const std::string mapping = "To put the tablespace elsewhere, use \"pg_hactl join\" with --tablespace-mapping.";
    const Answer tablespaces = primary.session.ask_verbatim(
        "SELECT pg_catalog.pg_tablespace_location(oid) AS location FROM pg_catalog.pg_tablespace");
    for (std::size_t row = 0; row < tablespaces.rows(); row++) {
        const std::string location = tablespaces.text(row, "location");
        if (!location.starts_with('/'))
            continue;
        check_can_write(location, "Nothing has been changed. Create the directory for that user. " + mapping);
        if (os::exists(location) && !os::entries(location).empty())
            throw Failure("tablespace directory \"" + location + "\" is not empty",
                          "Nothing has been changed. If it has only this member's old data, stop the server, move "
                          "that data away, and run the same command again. " +
                              mapping);
    }
}

// create and join write them to postgresql.auto.conf, in the data directory.
bool has_lost_settings(const HostMember &member) {
    const LocalServer &server = member.server;
    if (!server.exists() || has_clone_marker(server.directory))
        return true;
    return os::read_text(server.directory + "/postgresql.auto.conf").empty() &&
           (!preloads_pg_ha(server) || server.setting("pg_ha.node_name") != member.name());
}

int join_again(const HostMember &member, ReachedPrimary &primary, const Consent &consent) {
    const LocalServer &server = member.server;
    const std::optional<PasswordFile> password = read_password_file(member.state_directory);
    if (!password)
        throw Failure("the settings of " + member.name() + " are lost, and pg_hactl has no password for the copy",
                      "Clone the server with \"pg_hactl clone\", as when you added it.");
    const CheckedHost host = check_host_for_reinit(server);
    JoinOptions join;
    join.settings = remembered_settings(member, primary);
    join.own_invitation = {text_of(member.credentials().secret), password->role, password->passwords.front()};
    std::optional<SetAside> rest;
    if (!has_clone_marker(server.directory)) { // join removes its own leftovers
        if (!consent.dry_run)
            undo_interrupted_set_aside(server.directory);
        check_tablespace_directories(primary);
        if (os::exists(server.directory + "/base") || os::exists(server.directory + "/global"))
            rest.emplace(server.directory, "");
    }
    std::cout << member.name() << " has lost its data directory or the settings in it. It joins again with a copy from "
              << primary.name << ", and with:" << listed(join.settings)
              << "\nFor other settings, --waldir or --tablespace-mapping, use \"pg_hactl join\" instead.\n";
    consent.require("Re-clone " + member.name() + "?");
    const Steps steps(consent.dry_run);
    const auto make_room = [&](ReachedPrimary &source) {
        const Conninfo &there = source.session.conninfo();
        join.member = {there.get("host"), static_cast<std::uint16_t>(number(there.get("port")))};
        steps.take("wait until the cluster has noticed the stop", [&] { await_unreachable(member, source); });
        if (rest)
            steps.take("move what is left of the data directory to " + rest->place(), [&] { rest->move(); });
    };
    stop_if_spare(host, member, steps, make_room, [] { return false; });
    steps.take("join the cluster", [&] { run_join(server, join); });
    return exit_done;
}

void warn_of_replication(const HostMember &member, ReachedPrimary &primary) {
    const auto others = primary.session.try_ask(
        "SELECT count(*) AS streaming, (SELECT coalesce(value, own) FROM " + primary.schema +
            "ha_settings WHERE name LIKE '%min_sync_standbys') AS needed FROM " + primary.schema +
            "ha_members WHERE streaming AND liveness = 'alive' AND in_sync_set AND NOT is_primary AND name <> $1",
        {member.name()});
    if (others && number(others->text(0, "streaming")) < number(others->text(0, "needed")))
        std::cerr << "WARNING:  commits wait until the copy is complete, because of min_sync_standbys\n"
                     "HINT:  Start another standby first, or run \"pg_hactl set min_sync_standbys="
                  << others->text(0, "streaming") << "\".\n";
    else if (others && others->text(0, "streaming") == "0")
        std::cerr << "WARNING:  no other standby confirms commits, so no failover is possible during the copy\n";
}

int run_reinit(const LocalServer &server, const Consent &consent) {
    if (!has_clone_marker(server.directory))
        check_configuration_found(server, "Otherwise run SELECT ha_reinit() on the server. If the file is lost, stop "
                                          "the server, move its data directory away, and run the same command again.");
    if (follows(server))
        throw Failure(server.name() + " follows another site",
                      "\"pg_hactl follow\" re-clones a follower that cannot stream.");
    const std::optional<HostMember> member = find_host_member(server);
    if (!member)
        throw Failure("there is no member's state in \"" + server.state_directory() + "\"",
                      "To add this server to a cluster, run \"pg_hactl join HOST\". Move a damaged data directory "
                      "away first.");
    const WatermarkBlock mark = read_watermark(server.directory); // before the history, which must not be older
    ReachedPrimary primary = reach_other_primary(*member);
    const bool resumes = rejoin_unfinished(read_rejoin_journal(member->state_directory).phase);
    if (!resumes)
        check_own_wal(*member, mark, history_of(*member, primary), primary.name);
    if (has_lost_settings(*member))
        return join_again(*member, primary, consent);

    if (!resumes && is_marked_as_damaged(primary.session))
        throw Failure(primary.name + " has damaged data, and " + member->name() + " may have the only intact copy",
                      "Nothing has been changed. Run \"pg_hactl verify\", and follow its hint. To give up that copy, "
                      "call ha_clear_damage() on " +
                          primary.name + ".");
    const bool runs = has_postmaster(server);
    if (!runs && !preloads_pg_ha(server))
        throw Failure(server.name() + " does not load pg_ha", "Add it to shared_preload_libraries first.");
    if (!runs)
        check_privileges(server);
    std::cout << (resumes ? "A rewind or re-clone of " + member->name() + " is unfinished, and continues.\n"
                          : member->name() + " gets a new copy of the data from " + primary.name +
                                ". Its sessions end, and its old data is removed when the copy is complete.\n"
                                "If it has the only intact copy of a page, that page is lost. This command compares "
                                "no pages, but \"pg_hactl verify\" does.\n")
              << std::flush;
    warn_of_replication(*member, primary);
    consent.require("Re-clone " + member->name() + "?");

    const Steps steps(consent.dry_run);
    if (!resumes && !steps.only_say())
        repair_layout(server);
    bool in_place = runs;
    if (runs)
        steps.take("re-clone " + server.name() + " in place; it continues to vote", [&] {
            in_place = resumes || request_in_place(*member);
            if (in_place)
                await_in_place(*member, primary);
        });
    if (!in_place)
        reclone_stopped(*member, steps);
    if (!steps.only_say())
        wait_and_show(server, "the server was re-cloned, but does not stream",
                      [](const Answer &, const Answer &members) { return is_primary_or_streams(members); });
    return exit_done;
}

} // namespace

Action reinit_command(CommandLine &line) {
    std::string directory;
    Consent consent;
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    consent.declare(line);
    line.parse({
        .description = "pg_hactl reinit replaces the data of the standby on this host with a new copy from the\n"
                       "primary. The member keeps its name and its settings. The server may be running or stopped,\n"
                       "and its data directory damaged or missing. It is safe to run the command again.",
        .usage = {"[--yes | --dry-run] [OPTION]..."},
        .exit_status = "0 success, 1 refused or failed, 2 no primary, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    directory = absolute_if_given(directory);
    return [=] { return run_reinit(find_local_server(directory), consent); };
}

} // namespace pg_ha::cli
