// SPDX-License-Identifier: PostgreSQL
#include "clone.hpp"

#include "cli/command/refusals.hpp"
#include "cli/host/programs.hpp"
#include "clone_target.hpp"
#include "client/failure.hpp"
#include "from_backup.hpp"
#include "member/base_backup.hpp"
#include "new_server.hpp"
#include "cli/output/progress.hpp"
#include "client/tool_conninfo.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/room.hpp"
#include "restored.hpp"
#include "cli/output/table.hpp"
#include "server_options.hpp"

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <map>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// A part of the clone outside of the data directory.
struct Part {
    std::string what, place, option; // that chooses another place
    std::uint64_t bytes = 0;
};

std::vector<Part> parts_of(const CloneSource &source, const CloneOptions &options) {
    std::vector<Part> parts;
    for (const Tablespace &tablespace : source.tablespaces) {
        const auto mapped = options.mapping.find(tablespace.location);
        parts.push_back({"tablespace \"" + tablespace.name + "\"",
                         mapped == options.mapping.end() ? tablespace.location : mapped->second,
                         "--tablespace-mapping=" + tablespace.location, tablespace.bytes});
    }
    if (!options.wal_directory.empty())
        parts.push_back({"WAL", options.wal_directory, "--waldir", wal_allowance});
    return parts;
}

void check_parts(const CloneSource &source, const CloneOptions &options, const CloneTarget &target, const std::string &vacated) {
    std::map<std::string, std::string> taken;
    Refusals refusals;
    for (const Part &part : parts_of(source, options)) {
        if ((part.place + "/").starts_with(options.directory + "/"))
            throw Failure(part.what + " would go into the data directory, to \"" + part.place + "\"",
                          "Choose another place with " + part.option + "=NEW.");
        if (const auto [other, fresh] = taken.emplace(part.place, part.what); !fresh)
            throw Failure(other->second + " and " + part.what + " would both go to \"" + part.place + "\"");
        if (part.place != vacated)
            refusals.check([&] { target.check_place(part.place, part.what, part.option); });
    }
    refusals.raise();
}

BaseBackup plan_copy(const CloneSource &source, const CloneOptions &options, const CloneTarget &target) {
    Conninfo conninfo = source.session->conninfo();
    conninfo.set("application_name", "pg_hactl");
    BaseBackup backup = {program_directory(), for_command_line("-d", conninfo.text()), target.copy(), options.wal_directory, options.mapping};
    if (!options.rate.empty())
        backup.options.push_back("--max-rate=" + options.rate);
    backup.is_flushed = !options.no_sync;
    return backup;
}

os::Amount copy(const CloneSource &source, const CloneOptions &options, CloneTarget &target, double &seconds) {
    std::cerr << "copying " << format_bytes(source.bytes) << " from " << source.session->server()
              << ", after a checkpoint there\n";
    ProgressDisplay display(::isatty(STDERR_FILENO));
    os::Ran ran;
    // What precedes the first line with the program's name is no error, such as the wait for the checkpoint.
    bool has_error = false;
    const auto hear = [&](const std::string &line) {
        has_error = has_error || line.starts_with("pg_basebackup: ");
        if (const os::Heard heard = display.hear(line); heard != os::Heard::a_line || has_error)
            return heard;
        display.end();
        std::cerr << line;
        return os::Heard::progress;
    };
    try {
        ran = take_base_backup(plan_copy(source, options, target), os::Echo::off, hear);
    } catch (const os::Stopped &) {
        display.end();
        throw Failure("interrupted; the unfinished copy is still in \"" + options.directory + "\"",
                      "Run the same command again. It removes the unfinished copy and starts over.");
    }
    display.end();
    seconds = display.seconds();
    if (ran.status == 0) {
        std::cerr << ran.output; // its warnings, such as of a symbolic link that it has left out
        return display.last();
    }
    target.remove();
    throw Failure("pg_basebackup failed: " + os::last_lines(ran.output),
                  "The incomplete copy has been removed. Fix the cause, and run the same command again.");
}

bool try_backup(NewServer &server, CloneTarget &target) {
    try {
        return restore_backup(server, target.copy());
    } catch (const std::exception &error) {
        std::cerr << "WARNING:  no backup is used: " << error.what() << "\n";
        target.discard_copy();
        return false;
    }
}

void make_copy(NewServer &server, CloneTarget &target, const CloneOptions &options) {
    std::vector<std::string> places;
    for (const Part &part : parts_of(server.source, options))
        places.push_back(part.place);
    target.begin(places);
    double seconds = 0;
    const bool is_restored = options.prefers_backup && try_backup(server, target);
    const os::Amount copied = is_restored ? os::Amount{} : copy(server.source, options, target, seconds);
    write_secret_into_copy(server, target.copy());
    write_settings(target.copy(), server);
    target.bring_out();
    target.finish();
    if (!is_restored)
        std::cerr << "copied " << format_bytes(copied.done_kb * 1024) << " in " << static_cast<int>(seconds + 0.5) << " s\n";
}

void check_mapping(const CloneSource &source, const CloneOptions &options) {
    for (const auto &[from, to] : options.mapping) {
        bool known = false;
        for (const Tablespace &tablespace : source.tablespaces)
            known = known || tablespace.location == from;
        if (!known)
            throw Failure("the cluster has no tablespace at \"" + from + "\"", "psql's \\db shows where its tablespaces are.",
                          exit_misused);
    }
}

void check_space(const CloneSource &source, const CloneOptions &options) {
    os::RoomNeeded room;
    std::uint64_t elsewhere = 0;
    for (const Part &part : parts_of(source, options))
        room.add(part.place, part.bytes);
    for (const Tablespace &tablespace : source.tablespaces) {
        elsewhere += tablespace.bytes;
        if (!tablespace.size_known)
            std::cerr << "WARNING:  the role may not see the size of tablespace \"" << tablespace.name
                      << "\", so it is counted as part of the data directory\n";
    }
    room.add(options.directory,
             source.bytes - std::min(elsewhere, source.bytes) + (options.wal_directory.empty() ? wal_allowance : 0));
    if (const auto shortage = room.shortage(5))
        throw Failure("not enough space in \"" + shortage->place + "\": " + format_bytes(shortage->needed) + " needed, " +
                          format_bytes(shortage->free) + " free",
                      "Free disk space, name another directory, or map tablespaces elsewhere with --tablespace-mapping.");
}

} // namespace

void check_copy(CloneSource &source, const CloneOptions &options, const CloneTarget &target, const std::string &vacated) {
    const auto check_is_writable = [&options] {
        if (const std::string there = os::existing_part_of(options.directory); ::access(there.c_str(), W_OK | X_OK) != 0)
            throw Failure("directory \"" + options.directory + "\" cannot be created: \"" + there + "\" is not writable",
                          "Run pg_hactl as the server's user.");
    };
    check_all({
        [&] { check_mapping(source, options); },
        [&] { check_parts(source, options, target, vacated); },
        check_is_writable,
        [&] { check_space(source, options); },
        [&] { check_room_on_source(source); },
    });
}

int run_clone(const CloneOptions &options) {
    if (::geteuid() == 0)
        throw Failure("pg_hactl clone must not be run as root", "Run it as the server's user: sudo -u postgres pg_hactl clone ...");
    const int version = local_version();
    if (options.restored)
        return adopt_restored(options, version);
    CloneTarget target(options.directory);
    if (target.complete()) {
        if (!options.check_only)
            target.finish();
        std::cout << "the clone in \"" << options.directory << "\" was already completed by an earlier run\n";
        return exit_done;
    }
    if (target.unfinished() && !options.check_only) {
        std::cerr << "removing what an interrupted clone left in \"" << options.directory << "\"\n";
        target.remove_leftovers();
    }
    NewServer server(options, open_source(options, version));
    check_copy(server.source, options, target);
    check_new_server(server);
    if (options.check_only) {
        std::cout << "all checks for this clone passed\n";
        return exit_done;
    }
    write_secret(server);
    make_copy(server, target, options);
    if (!options.caller_starts)
        tell_what_is_next(server);
    return exit_done;
}

CloneOptions parse_clone(CommandLine &line) {
    CloneOptions clone;
    std::string from;
    line.option("pgdata,D", "DIRECTORY", clone.directory, "data directory of the new server; must be missing or empty (required)");
    line.option("from", "CONNINFO", from, "any member, with a role that has REPLICATION (required)");
    IdentityArguments identity(line, "name of the new server (pg_ha.node_name)");
    CopyArguments copy(line, clone);
    line.option("config-file", "FILE", clone.config_file, "postgresql.conf of the new server, if it is outside the data directory and not Debian's");
    line.option("secret-file", "FILE", clone.secret_file, "copy of the cluster secret, or - for standard input; not needed with a superuser in --from");
    line.flag("restored", clone.restored, "check and use a directory that was restored from a backup, instead of copying");
    line.flag("check", clone.check_only, "only run the checks");
    line.flag("no-sync", clone.no_sync, "do not wait until the copy is on disk (for tests only)");
    line.parse({
        .description = "pg_hactl clone creates the data directory of a new standby from a running cluster. Run it\n"
                       "as the user of the server. It runs all checks before it writes anything. After an\n"
                       "interruption, run it again: it removes the incomplete copy and starts over.",
        .usage = {"-D DIRECTORY --from CONNINFO --node-name NAME [OPTION]..."},
        .exit_status = "0 success, 1 failed or interrupted, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    if (clone.directory.empty())
        line.misuse("no data directory was given (-D)");
    if (from.empty())
        line.misuse("no member was given to clone from (--from)");
    clone.directory = absolute(clone.directory);
    clone.from = Conninfo(from);
    copy.fill(line, clone);
    clone.config_file = absolute_if_given(clone.config_file);
    identity.fill(line, clone.settings);
    if (clone.restored && (!clone.source.empty() || !clone.rate.empty() || !clone.mapping.empty() || !clone.wal_directory.empty()))
        line.misuse("--restored copies nothing, so --source, --rate, --tablespace-mapping and --waldir have no meaning with it");
    return clone;
}

Action clone_command(CommandLine &line) {
    return [options = parse_clone(line)] { return run_clone(options); };
}

} // namespace pg_ha::cli
