// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup now, for users and for the server's schedule.
//
// A primary that has been replaced may finish a backup with WAL that the cluster has abandoned. So a backup is neither
// reported as done nor allowed to expire others before a later commit on the same server has been confirmed.
#include "backup_json.hpp"
#include "cli/cluster/cluster.hpp"
#include "cli/command/command_line.hpp"
#include "cli/output/table.hpp"
#include "driver/repository_file.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"

#include <fcntl.h>
#include <iostream>
#include <sys/file.h>

namespace pg_ha::cli {

namespace {

struct BackupNow {
    std::string directory;
    std::string type = "full";
    bool json = false;
    bool scheduled = false;
};

// The name of this member. Throws Failure unless it is the primary.
std::string require_primary_here(Cluster &cluster, Connection &local) {
    const Answer known = local.session.ask("SELECT " + local.schema + "ha_is_primary() AS here, name, host FROM " +
                                           local.schema + "ha_primary()");
    if (known.is_true(0, "here"))
        return known.text(0, "name");
    const std::string primary = known.get(0, "host") ? known.text(0, "name") : cluster.primary().name;
    throw Failure("backups are taken on the primary, which is " + primary,
                  "Run the same command on " + (known.get(0, "host") ? known.text(0, "host") : primary) + ".");
}

// False if a scheduled backup finds another one running. A user's waits for it.
bool lock_backups(const Fd &lock, bool scheduled) {
    for (bool reported = false; ::flock(lock.get(), LOCK_EX | LOCK_NB) != 0; os::wait_a_second()) {
        if (errno != EWOULDBLOCK)
            fail("lock", "backup.lock");
        if (scheduled)
            return false;
        if (!std::exchange(reported, true))
            std::cerr << "waiting for the backup that is running\n";
    }
    return true;
}

// How pgBackRest finds this server, from here or from the repository host.
std::vector<std::string> server_arguments(const Repository &repository, Connection &local) {
    const Answer server = local.session.ask(
        "SELECT pg_catalog.current_setting('data_directory') AS data, pg_catalog.current_setting('port') AS port,"
        " session_user AS role, postgres_host FROM " +
        local.schema + "ha_members WHERE is_self");
    std::vector<std::string> arguments = {"--pg1-path=" + server.text(0, "data"),
                                          "--pg1-port=" + server.text(0, "port"),
                                          "--pg1-user=" + server.text(0, "role")};
    if (const std::string host = local.session.conninfo().get("host"); host.starts_with('/'))
        arguments.push_back("--pg1-socket-path=" + host);
    else
        ::setenv("PGHOST", host.c_str(), 1);
    if (!repository.option("repo1-host").empty())
        arguments.push_back("--pg1-host=" + server.text(0, "postgres_host"));
    if (!repository.option("repo1-host").empty() && repository.option("pg1-host-user").empty())
        arguments.push_back("--pg1-host-user=" + system_user_name());
    return arguments;
}

class BackupRun {
public:
    BackupRun(const BackupNow &options, Cluster &cluster, Connection &local, Repository repository, std::string member)
        : options_(options), cluster_(cluster), local_(local), repository_(std::move(repository)),
          member_(std::move(member)) {}

    Backup take() {
        try {
            Backup backup = copy();
            confirm();
            record(backup.type, "ok", backup.label, std::to_string(expire(backup).stop + 1), std::nullopt);
            return backup;
        } catch (const Failure &failure) {
            if (!is_still_primary())
                throw Failure("the backup was abandoned, because " + member_ + " is no longer the primary",
                              "Run the command again on the new primary.");
            std::string detail = failure.what();
            std::erase(detail, '\n');
            record(options_.type, "failed", std::nullopt, std::nullopt, detail);
            throw;
        }
    }

private:
    using Text = std::optional<std::string>;

    Backup copy() {
        std::vector<std::string> arguments = server_arguments(repository_, local_);
        arguments.push_back("--type=" + options_.type);
        run_pgbackrest(repository_, {"backup", arguments, options_.scheduled ? "" : "backing up"});
        const RepositoryInfo info = read_info(repository_);
        if (info.backups.empty())
            throw Failure("the repository does not list the new backup");
        return info.backups.back();
    }

    // This session is older than the backup, and its commit follows the backup's WAL.
    void confirm() {
        local_.session.ask("SET synchronous_commit = on");
        local_.session.ask("SELECT pg_catalog.pg_logical_emit_message(true, 'pg_ha', 'backup'::pg_catalog.text)");
    }

    // Returns the oldest backup that remains. The new backup is good even if the expiry fails.
    Backup expire(const Backup &newest) {
        try {
            run_pgbackrest(repository_, {"expire"});
        } catch (const PgBackRestError &error) {
            std::cerr << "WARNING:  " << error.what() << "\n";
        }
        const RepositoryInfo info = read_info(repository_);
        return info.backups.empty() ? newest : info.backups.front();
    }

    bool is_still_primary() {
        try {
            return local_.session.value("SELECT " + local_.schema + "ha_is_primary()") == "t";
        } catch (const Failure &) {
            os::leave_if_stopped();
            return false;
        }
    }

    void record(const std::string &kind, const char *outcome, const Text &label, const Text &restorable_from,
                const Text &detail) {
        const std::chrono::duration<double> seconds = std::chrono::steady_clock::now() - begin_;
        try {
            Connection primary = cluster_.primary();
            cluster_.call(primary, "backup_record",
                          {repository_.id, kind, outcome, member_, label, std::to_string(seconds.count()), std::nullopt,
                           restorable_from, detail});
        } catch (const Failure &failure) {
            std::cerr << "WARNING:  could not record the result: " << failure.what() << "\n";
        }
    }

    const BackupNow &options_;
    Cluster &cluster_;
    Connection &local_;
    Repository repository_;
    std::string member_;
    std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
};

int run_backup_now(const BackupNow &options) {
    const LocalServer server = find_local_server(options.directory);
    Cluster cluster(server.conninfo());
    Connection local = cluster.connect();
    const std::string id = repository_id_of(local.session);
    if (id.empty())
        throw Failure("backups are not set up", "Run \"pg_hactl backup setup\".");
    const std::string member = require_primary_here(cluster, local);
    if (local.session.value("SHOW archive_mode") == "off")
        throw Failure("archive_mode is still off", "Run \"pg_hactl restart --rolling\".");
    const Repository repository = require_repository(server.state_directory(), id);
    const std::string lock_path = backup_directory(repository.state_directory) + "/backup.lock";
    const Fd lock(::open(lock_path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    if (lock.get() < 0)
        fail("open", lock_path);
    if (!lock_backups(lock, options.scheduled))
        return exit_done;
    const Backup backup = BackupRun(options, cluster, local, repository, member).take();
    if (backup.has_page_errors)
        std::cerr << "WARNING:  the backup contains pages with wrong checksums; the database on " << member
                  << " is damaged\n";
    if (options.json)
        std::cout << json_line(backup_json(backup));
    else
        std::cout << backup.type << " backup " << backup.label << " is done: " << format_bytes(backup.database_bytes)
                  << " of data, " << format_bytes(backup.stored_bytes) << " stored\n";
    return exit_done;
}

} // namespace

Action backup_now_command(CommandLine &line) {
    BackupNow options;
    line.option("pgdata,D", "DIRECTORY", options.directory, local_directory_help);
    line.option("type", "TYPE", options.type,
                "full (default), diff for the changes since the last full backup, or incr since the last backup");
    line.flag("json", options.json, "print one JSON object");
    line.flag("scheduled", options.scheduled, "show no progress, and do nothing if a backup is running");
    line.parse({
        .description = "pg_hactl backup now takes a backup of the primary, and then removes the backups that have\n"
                       "expired. Run it on the primary's host.",
        .usage = {"[-D DIRECTORY] [--type TYPE] [--json]"},
        .exit_status = "0 success, 1 failed, 2 no primary, 3 the server is unreachable,\n4 invalid command line.",
    });
    if (options.type != "full" && options.type != "diff" && options.type != "incr")
        line.misuse("--type must be full, diff or incr");
    options.directory = absolute_if_given(options.directory);
    return [options] { return run_backup_now(options); };
}

} // namespace pg_ha::cli
