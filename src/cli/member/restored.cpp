// SPDX-License-Identifier: PostgreSQL
#include "restored.hpp"

#include "cli/host/programs.hpp"
#include "driver/timeline_history.hpp"
#include "client/failure.hpp"
#include "clone_target.hpp"
#include "member/control_data.hpp"
#include "os/files.hpp"
#include "member/wal_files.hpp"
#include "os/strings.hpp"

#include <cstdio>
#include <iostream>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

void check_directory(const std::string &directory, int local_version) {
    if (!os::exists(directory + "/PG_VERSION"))
        throw Failure("there is no data directory in \"" + directory + "\"", "Restore the backup first, or clone without --restored.");
    if (has_clone_marker(directory))
        throw Failure("\"" + directory + "\" was made by pg_hactl clone", "Run pg_hactl clone without --restored.");
    struct stat info;
    if (::stat(directory.c_str(), &info) != 0 || info.st_uid != ::geteuid())
        throw Failure("directory \"" + directory + "\" belongs to another user", "Run pg_hactl as the server's user.");
    if (os::exists(directory + "/postmaster.pid"))
        throw Failure("file \"" + directory + "/postmaster.pid\" exists: a server may be running there",
                      "Stop it. If the file came with the backup and no server runs there, remove it.");
    const int major = std::atoi(os::read_text(directory + "/PG_VERSION").c_str());
    if (major != local_version / 10000)
        throw Failure("\"" + directory + "\" is from PostgreSQL " + std::to_string(major) + " and this is " +
                      std::to_string(local_version / 10000));
}

// The way out if the directory cannot be kept.  pg_hactl join has no option --restored.
std::string copy_instead(const CloneOptions &options) {
    return options.caller_starts ? "stop the server, move \"" + options.directory + "\" away and run the same command again."
                                 : "clone without --restored.";
}

// Where the directory's own history ends, as far as it can be known without replaying it.
Position position_of(const CloneOptions &options, const ControlData &control) {
    const std::string &directory = options.directory;
    if (os::exists(directory + "/backup_label")) {
        if (const auto position = parse_backup_label(os::read_text(directory + "/backup_label")))
            return *position;
        throw Failure("file \"" + directory + "/backup_label\" is not readable", "Restore the backup again.");
    }
    if (control.state != "shut down" && control.state != "shut down in recovery")
        throw Failure("\"" + directory + "\" is not a backup: it has no backup_label, and its server was not shut down (\"" +
                          control.state + "\")",
                      options.caller_starts ? "If it is a standby that has crashed, start it and run the same command again."
                                            : "A copy of a running server's files is not usable. Restore a backup, or clone without --restored.");
    return {control.recovery_timeline, control.end};
}

void check_history(const CloneSource &source, Position position, const CloneOptions &options) {
    const std::string subject = "\"" + options.directory + "\"";
    const auto current = static_cast<Timeline>(std::strtoul(source.timeline.c_str(), nullptr, 10));
    if (position.timeline > current)
        throw Failure(subject + " is on timeline " + std::to_string(raw(position.timeline)) +
                          ", which is newer than the cluster's, " + source.timeline,
                      "Its timeline history differs from the cluster's. To discard it, " + copy_instead(options));
    Session replication(source.session->conninfo(), Session::Kind::replication);
    if (position.timeline == current) {
        const auto end = parse_lsn(replication.ask("IDENTIFY_SYSTEM").text(0, "xlogpos"));
        if (end && position.lsn > *end)
            throw Failure(subject + " is at " + to_string(position.lsn) + ", further than the cluster, which is at " +
                              to_string(*end),
                          "It has WAL that the cluster has lost, so inspect it first. To discard it, " + copy_instead(options));
        return;
    }
    const Answer answer = replication.ask("TIMELINE_HISTORY " + source.timeline);
    if (!descends_from(position, history_in(answer.text(0, "content"), current)))
        throw Failure(subject + ", at " + to_string(position) + ", is not part of the history of the cluster's timeline " +
                          source.timeline,
                      "It has changes that the cluster has abandoned. To discard them, " + copy_instead(options));
}

void check_recovery_settings(NewServer &server) {
    for (const std::string &name : recovery_targets)
        if (const std::string value = server.setting(name).value_or(""); !value.empty())
            throw Failure(name + " is set, to \"" + value + "\": the server would stop replay at that target",
                          "Remove it from the configuration (pgBackRest: restore with --type=standby).");
    if (const auto timeline = server.setting("recovery_target_timeline"); timeline && *timeline != "latest")
        throw Failure("recovery_target_timeline is \"" + *timeline + "\"", "Set it to latest.");
}

// From the archive, or from the server that it will stream from.
void check_wal(NewServer &server, Position position, std::uint64_t segment_bytes) {
    if (!server.setting("restore_command").value_or("").empty())
        return;
    const auto oldest = server.source.session->try_ask(
        "SELECT coalesce(min(substr(name, 9)), '') AS oldest FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'");
    const std::string needed =
        segment_name({position.timeline, raw(position.lsn) / segment_bytes}, segment_bytes).substr(8);
    if (!oldest)
        std::cerr << "WARNING:  the role may not list WAL, so it is not known whether the cluster has all WAL since "
                  << to_string(position.lsn) << "\n";
    else if (oldest->text(0, "oldest") > needed)
        throw Failure("\"" + server.options.directory + "\" needs WAL from " + to_string(position.lsn) + " on, which " +
                          server.source.session->server() + " has removed",
                      "Set restore_command to read it from the archive, or " + copy_instead(server.options));
}

void check_system(const CloneSource &source, const std::string &directory, const ControlData &control) {
    if (source.system_identifier != std::to_string(control.system_identifier))
        throw Failure("\"" + directory + "\" has system identifier " + std::to_string(control.system_identifier) + ", but the cluster has " +
                          source.system_identifier,
                      "It belongs to another cluster.");
}

} // namespace

std::optional<Position> parse_backup_label(const std::string &text) {
    std::optional<Lsn> start;
    unsigned timeline = 0;
    for (const std::string &line : os::lines_of(text)) {
        char lsn[32];
        if (std::sscanf(line.c_str(), "START WAL LOCATION: %31s", lsn) == 1)
            start = parse_lsn(lsn);
        std::sscanf(line.c_str(), "START TIMELINE: %u", &timeline);
    }
    if (!start || timeline == 0)
        return std::nullopt;
    return Position{static_cast<Timeline>(timeline), *start};
}

void check_adoptable(NewServer &server, bool running) {
    const CloneOptions &options = server.options;
    const ControlData control = read_control_data(program_directory(), options.directory);
    const Position position = running ? Position{control.recovery_timeline, control.end} : position_of(options, control);
    check_system(server.source, options.directory, control);
    check_history(server.source, position, options);
    check_recovery_settings(server);
    if (!running)
        check_wal(server, position, control.segment_bytes);
}

int adopt_restored(const CloneOptions &options, int local_version) {
    check_directory(options.directory, local_version);
    NewServer server(options, open_source(options, local_version));
    check_adoptable(server, false);
    check_new_server(server);
    if (options.check_only) {
        std::cout << "all checks for adopting this directory passed\n";
        return exit_done;
    }
    write_secret(server);
    write_settings(options.directory, server);
    if (!options.caller_starts)
        tell_what_is_next(server);
    return exit_done;
}

} // namespace pg_ha::cli
