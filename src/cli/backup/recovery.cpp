// SPDX-License-Identifier: PostgreSQL
#include "recovery.hpp"

#include "cli/host/libraries.hpp"
#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "os/descriptor.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"
#include "member/server_data.hpp"
#include "member/wal_files.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <fcntl.h>
#include <fstream>
#include <future>
#include <iostream>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::milliseconds flush_interval{50};

// A file from another host may include one that is missing here.
std::string preloaded_by(const std::string &config_file) {
    try {
        return os::exists(config_file) ? read_setting(config_file, "shared_preload_libraries").value_or("") : "";
    } catch (const Failure &) {
        return "";
    }
}

// The names of the imported symbols are strings in the file.
bool imports_registration(const std::string &file) {
    std::ifstream bytes(file, std::ios::binary);
    for (std::string text; std::getline(bytes, text, '\0');)
        if (text == "RegisterCustomRmgr")
            return true;
    return false;
}

bool has_resource_manager(std::string entry) {
    std::vector<std::string> directories = {""};
    if (!entry.starts_with('/')) {
        entry.erase(0, entry.starts_with("$libdir/") ? entry.find('/') + 1 : 0);
        const std::string configured =
            os::query(Installation().command(Child::client, "pg_config", {"--pkglibdir"})).output;
        directories = {program_directory() + "/../lib/", configured.substr(0, configured.find('\n')) + "/"};
    }
    return std::ranges::any_of(directories, [&](const std::string &directory) {
        return imports_registration(directory + entry) || imports_registration(directory + entry + ".so");
    });
}

// Finds the libraries without which PostgreSQL cannot replay a cluster's WAL. A restored copy loads no others.
// Returns a value for shared_preload_libraries. It has the installed libraries that register a WAL resource manager,
// of those that the backup's annotation, its configuration files or this host's server preload. `host` may be null.
std::string resource_manager_libraries(const Backup &backup, const std::string &restored_directory,
                                       const LocalServer *host) {
    std::string list = (host != nullptr ? preloaded_by(host->config_file) : "") + "," + backup.libraries;
    if (backup.libraries.empty())
        for (const char *file : {"/postgresql.auto.conf", "/postgresql.conf"})
            list += "," + preloaded_by(restored_directory + file);
    std::string needed;
    for (const std::string &entry : path_entries(list))
        if (library_name(entry) != "pg_ha" && has_resource_manager(entry))
            needed = with_library(needed, entry);
    return needed;
}

// pgBackRest has written it, and a standby with that setting would not follow a failover.
void remove_target_timeline(const std::string &file) {
    std::string text;
    for (const std::string &line : os::lines_of(os::read_for_edit(file)))
        if (!line.starts_with("recovery_target_timeline"))
            text.append(line).append("\n");
    os::write_file(file, text);
}

// pgBackRest flushes each file after its last byte, and its process is idle until the disk has it all. So the disk
// begins earlier. A failed write is reported only once, and therefore must not be dropped here.
void run_while_flushing(const std::string &directory, const std::function<void()> &work) {
    std::future<void> flushes;
    std::promise<void> is_working; // its end also ends the thread, for which `flushes` waits
    flushes = std::async(std::launch::async, [&directory, end = is_working.get_future()] {
        const Fd file(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
        while (end.wait_for(flush_interval) == std::future_status::timeout)
            if (::syncfs(file.get()) != 0)
                fail("flush the file system of", directory);
    });
    work();
    is_working.set_value();
    flushes.get();
}

void restore_files(const Repository &repository, const RestorePlan &plan, const PrivateServer &server,
                   const RecoveryOptions &options) {
    // Unless told otherwise, newer versions of pgBackRest refuse a backup that does not lead to the highest timeline.
    PgBackRestCall call{
        "restore",
        {"--pg1-path=" + server.data_directory(), "--set=" + plan.backup.label, "--target-timeline=current"}};
    // The repository's options must not place a file outside the copy.
    if (options.is_copy)
        call.arguments.insert(call.arguments.end(), {"--reset-link-map", "--reset-tablespace-map", "--no-link-all",
                                                     "--tablespace-map-all=" + server.directory() + "/tablespaces"});
    if (repository.option("process-max").empty())
        call.arguments.push_back("--process-max=" + std::to_string(options.processes));
    // Newer versions would refuse the whole backup for one damaged page, which may only be that of an index.
    if (pgbackrest_has_option("restore", "checksum-page-error"))
        call.arguments.emplace_back("--no-checksum-page-error");
    if (plan.backup.has_page_errors)
        std::cerr << "WARNING:  backup " << plan.backup.label << " has pages with wrong checksums\n";
    call.arguments.emplace_back(os::entries(server.data_directory()).empty() ? "--no-delta" : "--delta");
    if (options.shows_progress)
        call.progress = "restoring backup " + plan.backup.label;
    try {
        if (options.is_urgent && os::has_reliable_syncfs(server.data_directory()))
            run_while_flushing(server.data_directory(), [&] { run_pgbackrest(repository, call); });
        else
            run_pgbackrest(repository, call);
    } catch (const PgBackRestError &error) {
        throw BackupFailure("could not restore backup " + plan.backup.label + ": " + error.what(), error.hint());
    }
    os::remove_tree(server.data_directory() + "/standby.signal");
    remove_target_timeline(server.data_directory() + "/postgresql.auto.conf");
}

// pgBackRest would leave the files of a tablespace that the replay has created outside the data directory.
void empty_tablespaces(const std::string &data_directory) {
    for (const auto &[oid, directory] : tablespaces_here(data_directory))
        remove_directories_of_version(directory, static_cast<unsigned>(local_version() / 10000));
}

// Without its CREATE TABLESPACE record, a tablespace gets a directory only with its first table.
void make_missing_tablespaces(PrivateServer &server) {
    const std::string links = server.data_directory() + "/pg_tblspc/";
    for (const std::string &path : server.query_names(
             "SELECT format('%s/PG_%s_%s', oid, current_setting('server_version_num')::int / 10000, catalog_version_no)"
             "::name AS name FROM pg_tablespace, pg_control_system() WHERE oid >= 16384")) {
        os::make_directory(parent_of(links + path), 0700);
        os::make_directory(links + path, 0700);
    }
}

void mark_new_timeline(const std::string &data_directory) {
    std::string newest;
    for (const std::string &name : os::entries(data_directory + "/pg_wal"))
        if (is_history_file(name))
            newest = name;
    const std::string file = data_directory + "/pg_wal/" + newest;
    os::write_file(file, os::read_whole_file(file) + restore_mark + "\n" + restore_time_mark +
                             format_instant(current_instant()) + "\n");
}

// The server must be stopped.
std::vector<std::string> invalid_databases(PrivateServer &server, const RecoveryOptions &options) {
    server.configure(options.settings);
    return server.query_names("SELECT datname AS name FROM pg_database WHERE datconnlimit = -2");
}

// PostgreSQL stops at the first commit after the time, and some statements take effect before their commit.
void undo_uncommitted_drops(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                            const RecoveryOptions &options, const TargetSearch &search) {
    if (search.has_late_removal() || (search.has_late_mark() && !invalid_databases(server, options).empty())) {
        std::cerr << "restoring again, to stop before a DROP DATABASE or TABLESPACE that follows the target time\n";
        if (!options.is_copy)
            empty_tablespaces(server.data_directory());
        restore_files(repository, plan, server, options);
        replay_until(repository, plan, server, options,
                     std::max(search.last_transaction_end() + 1, lsn_value(plan.backup.stop_lsn)));
    }
    const std::optional<WallTime> before = search.time_before_open_drop();
    if (!before)
        return;
    const std::string earlier = format_instant(*before != 0 ? *before : plan.backup.start * one_second);
    for (const std::string &name : invalid_databases(server, options)) {
        const std::string text = "database \"" + name + "\" is invalid, because DROP DATABASE was running at that time";
        const std::string hint = "To get it back, restore with --to '" + earlier + "'.";
        if (plan.time != end_of_time && !plan.overrides.accepts_data_loss)
            throw Failure(text, hint + " To restore without it, add --accept-data-loss.");
        std::cerr << "WARNING:  " << text << "\nHINT:  " << hint << "\n";
    }
}

// Leaves the server stopped.
Recovered recover_backup(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                         const RecoveryOptions &options, WallTime start) {
    Recovered recovered;
    recovered.backup = plan.backup;
    os::make_directory(server.data_directory(), 0700);
    restore_files(repository, plan, server, options);
    recovered.restore_seconds = seconds_since(start);
    server.preload(plan.overrides.libraries
                       ? *plan.overrides.libraries
                       : resource_manager_libraries(plan.backup, server.data_directory(), options.host));
    const Replayed replayed = replay_to_target(repository, plan, server, options);
    if (plan.time)
        undo_uncommitted_drops(repository, replayed.plan, server, options, replayed.search);
    recovered.reached_end_of_archive = replayed.reached_end_of_archive;
    recovered.replay_seconds = seconds_since(start) - recovered.restore_seconds;
    recovered.wal_bytes = replayed.wal_bytes;
    recovered.summary = {repository, plan.backup.label, replayed.search.times().last_commit};
    return recovered;
}

Recovered recover_with_fallbacks(const Repository &repository, RestorePlan plan, PrivateServer &server,
                                 const RecoveryOptions &options) {
    const WallTime start = current_instant();
    std::optional<std::uint64_t> stopped_in;
    for (auto next = plan.fallbacks.begin();; ++next) {
        try {
            return recover_backup(repository, plan, server, options, start);
        } catch (const BackupFailure &failure) {
            const bool is_full = os::free_bytes(server.data_directory()) < reserved_bytes(plan);
            // If the replay of two backups stops in the same WAL file, the backups are not the cause.
            const bool is_repeated =
                failure.segment() && std::exchange(stopped_in, failure.segment()) == failure.segment();
            if (!options.is_copy && os::exists(server.data_directory() + "/pg_tblspc"))
                empty_tablespaces(server.data_directory());
            if (next == plan.fallbacks.end() || is_full || is_repeated)
                throw;
            std::cerr << "WARNING:  " << failure.what() << "\ntrying backup " << next->label << " instead\n";
        }
        os::remove_tree(server.data_directory());
        os::remove_tree(server.directory() + "/tablespaces");
        plan.backup = *next;
        plan.first_segment = lsn_value(next->start_lsn) / plan.segment_bytes;
    }
}

} // namespace

Recovered recover(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                  const RecoveryOptions &options) {
    os::make_directory(server.directory(), 0700);
    Recovered recovered = recover_with_fallbacks(repository, plan, server, options);
    mark_new_timeline(server.data_directory());
    server.configure(options.settings);
    if (options.is_copy)
        make_missing_tablespaces(server);
    return recovered;
}

} // namespace pg_ha::cli
