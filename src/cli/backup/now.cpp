// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup now, for users and for the server's schedule.
//
// A primary that has been replaced may finish a backup with WAL that the cluster has abandoned. So a backup is neither
// reported as done nor allowed to expire others before a later commit on the same server has been confirmed.
#include "backup_json.hpp"
#include "cli/command/command_line.hpp"
#include "cli/output/table.hpp"
#include "pgbackrest.hpp"
#include "primary_host.hpp"
#include "record.hpp"
#include "span.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

struct BackupNow {
    std::string directory;
    std::string type = "full";
    bool json = false;
    bool scheduled = false;
};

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
    if (repository.option("repo1-host").empty())
        return arguments;
    arguments.push_back("--pg1-host=" + server.text(0, "postgres_host"));
    if (repository.option("pg1-host-config").empty())
        arguments.push_back(std::string("--pg1-host-config=") + no_config_file);
    if (repository.option("pg1-host-user").empty())
        arguments.push_back("--pg1-host-user=" + system_user_name());
    return arguments;
}

// A timeout of the site must not end pgBackRest's session, which is idle during the copy.
void lift_session_timeouts() {
    const char *options = std::getenv("PGOPTIONS");
    const std::string lifted = " -c statement_timeout=0 -c idle_session_timeout=0";
    ::setenv("PGOPTIONS", ((options != nullptr ? options : "") + lifted).c_str(), 1);
}

class BackupRun {
public:
    BackupRun(const BackupNow &options, PrimaryHost &host)
        : options_(options), host_(host),
          repository_(host.repository()), run_{repository_.id, options.type, "failed", host.member()} {}

    Backup take() {
        try {
            copy();
            confirm();
            host_.archive_missing_history();
            expire();
            return finish();
        } catch (const Failure &failure) {
            if (!host_.is_still_primary())
                throw Failure("the backup was abandoned, because " + host_.member() + " is no longer the primary",
                              "Run the command again on the new primary.");
            run_.detail = failure.what();
            record();
            throw;
        }
    }

private:
    void copy() {
        std::vector<std::string> arguments = server_arguments(repository_, host_.local());
        arguments.push_back("--type=" + options_.type);
        lift_session_timeouts();
        start_lsn_ = lsn_value(host_.local().session.value("SELECT pg_catalog.pg_current_wal_lsn()"));
        run_pgbackrest(repository_, {"backup", arguments, options_.scheduled ? "" : "backing up"});
    }

    // This session is older than the backup, and its commit follows the backup's WAL.
    void confirm() {
        Session &session = host_.local().session;
        session.ask("SET synchronous_commit = on");
        session.ask("SELECT pg_catalog.pg_logical_emit_message(true, 'pg_ha', 'backup'::pg_catalog.text)");
    }

    // The new backup is good even if the expiry fails.
    void expire() {
        PgBackRestCall call{"expire"};
        const std::uint64_t wanted = number(repository_.option("repo1-retention-full"));
        if (wanted > 0 && repository_.option("repo1-retention-full-type") != "time")
            call.arguments = {"--repo1-retention-full=" +
                              std::to_string(full_backups_to_keep(read_info(repository_), host_.lineage(), wanted))};
        try {
            run_pgbackrest(repository_, call);
        } catch (const PgBackRestError &error) {
            warn(error.what());
        }
    }

    Backup finish() {
        const std::vector<Backup> backups = host_.restorable_backups();
        if (backups.empty() || lsn_value(backups.back().stop_lsn) <= start_lsn_)
            throw Failure("the new backup or WAL after it is missing from the repository");
        const Backup &backup = backups.back();
        if (backup.has_page_errors)
            warn("the database on " + host_.member() + " has pages with wrong checksums");
        run_.kind = backup.type;
        run_.outcome = "ok";
        run_.label = backup.label;
        run_.restorable_from = backups.front().stop + 1;
        record();
        return backup;
    }

    // ha_health reports it until the next backup.
    void warn(const std::string &text) {
        std::cerr << "WARNING:  " << text << "\n";
        run_.detail += (run_.detail.empty() ? "" : "; ") + text;
    }

    void record() {
        run_.seconds = std::chrono::duration<double>(std::chrono::steady_clock::now() - begin_).count();
        record_run(host_.cluster(), run_);
    }

    const BackupNow &options_;
    PrimaryHost &host_;
    const Repository &repository_;
    RunRecord run_;
    std::uint64_t start_lsn_ = 0;
    std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
};

int run_backup_now(const BackupNow &options) {
    PrimaryHost host(options.directory);
    if (!host.lock(options.scheduled))
        return exit_done;
    const Backup backup = BackupRun(options, host).take();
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
