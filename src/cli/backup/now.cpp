// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup now, for users and for the server's schedule.
//
// A primary that has been replaced may finish a backup with WAL that the cluster has abandoned. So a backup is neither
// reported as done nor allowed to expire others before a later commit on the same server has been confirmed.
#include "backup_json.hpp"
#include "cli/command/command_line.hpp"
#include "cli/output/table.hpp"
#include "expiry.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"
#include "primary_host.hpp"
#include "record.hpp"
#include "restore_point.hpp"
#include "second_option.hpp"
#include "site_settings.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

struct BackupNow {
    std::string directory;
    std::string type = "full";
    bool json = false;
    bool scheduled = false;
    SecondOption second;
};

// How pgBackRest finds this server, from here or from the repository host. Its session is idle during the copy.
PgBackRestCall backup_call(const Repository &repository, Connection &local) {
    const Answer server = local.session.ask(
        "SELECT pg_catalog.current_setting('data_directory') AS data, pg_catalog.current_setting('port') AS port,"
        " session_user AS role, postgres_host FROM " +
        local.schema + "ha_members WHERE is_self");
    PgBackRestCall call = {"backup",
                           {"--pg1-path=" + server.text(0, "data"), "--pg1-port=" + server.text(0, "port"),
                            "--pg1-user=" + server.text(0, "role")}};
    call.environment["PGOPTIONS"] = startup_options(SessionUse::backup, local.session.version());
    if (const std::string host = local.session.conninfo().get("host"); host.starts_with('/'))
        call.arguments.push_back("--pg1-socket-path=" + host);
    else
        call.environment["PGHOST"] = host;
    if (repository.option("repo1-host").empty())
        return call;
    call.arguments.push_back("--pg1-host=" + server.text(0, "postgres_host"));
    if (repository.option("pg1-host-config").empty())
        call.arguments.push_back(std::string("--pg1-host-config=") + no_config_file);
    if (repository.option("pg1-host-user").empty())
        call.arguments.push_back("--pg1-host-user=" + system_user_name());
    return call;
}

// PGOPTIONS does not pass through SSH, and a forced command in authorized_keys rules out a prefix that would set it.
std::string session_limits_hint(const Repository &repository, const PgBackRestError &error) {
    constexpr int connect_error = 56;
    constexpr int query_error = 57;
    constexpr int service_error = 101;
    const bool is_of_session =
        error.code() == connect_error || error.code() == query_error || error.code() == service_error;
    if (repository.option("repo1-host").empty() || !is_of_session)
        return "";
    return "With a repository host, statement_timeout, idle_session_timeout and a default role apply to the backup. "
           "If one is set, exempt the superuser as docs/backups.md shows.";
}

class BackupRun {
public:
    BackupRun(const BackupNow &options, PrimaryHost &host)
        : options_(options), host_(host),
          repository_(host.repository()), run_{repository_.id, options.type, "failed", host.member()} {}

    Backup take() {
        try {
            host_.claim();
            finish_first_checkpoint();
            record_settings();
            if (!copy(type_for(read_stanza(repository_))))
                copy("full");
            confirm();
            host_.copy_wal({});
            host_.archive_history();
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
    // pgBackRest would base a backup on an earlier one that has lost files.
    [[nodiscard]] std::string type_for(const RepositoryInfo &info) const {
        const auto base = std::find_if(info.backups.rbegin(), info.backups.rend(), [this](const Backup &backup) {
            return backup.type == "full" || options_.type == "incr";
        });
        if (options_.type == "full" || base == info.backups.rend() ||
            read_catalog(repository_, info, BackupUse::keep).defect_of(base->label).empty())
            return options_.type;
        std::cerr << "taking a full backup, because backup " << base->label << " is incomplete\n";
        return "full";
    }

    // A full disk must not prevent the backup.
    void record_settings() try { record_site_settings(host_.local()); } catch (const std::system_error &error) {
        warn(std::string("the backup may lack the current settings: ") + error.what());
    }

    // pgBackRest refuses a control file of an earlier timeline, and the first checkpoint after a promotion is spread.
    void finish_first_checkpoint() {
        Session &session = host_.local().session;
        if (number(session.value("SELECT timeline_id FROM pg_catalog.pg_control_checkpoint()")) ==
            insertion_timeline(session))
            return;
        if (!options_.scheduled)
            std::cerr << "waiting for the first checkpoint of the new primary\n";
        session.ask("SET statement_timeout = 0");
        host_.cluster().call(host_.local(), "checkpoint");
        session.ask("SET statement_timeout = '300s'");
    }

    // Returns false if it has to be a full backup. pgBackRest refuses a label that sorts before an earlier one, which
    // happens after the deletion of a later set, and with a wrong clock.
    bool copy(const std::string &type) {
        constexpr int label_order_error = 106;
        const std::vector<std::string> earlier = list_names(repository_, "backup/" + repository_.stanza());
        Session &session = host_.local().session;
        PgBackRestCall call = backup_call(repository_, host_.local());
        call.progress = options_.scheduled ? "" : "backing up";
        call.arguments.push_back("--type=" + type);
        // In Debian's layout, a backup has no configuration file.
        call.arguments.push_back(std::string("--annotation=") + libraries_annotation + "=" +
                                 session.value("SHOW shared_preload_libraries"));
        // pgBackRest discards a finished backup if its last WAL is 60 s late. A failing archiver is not worth a longer
        // wait, but the second repository gets its WAL without the archiver.
        if (repository_.option("archive-timeout").empty() &&
            (repository_.which() == Which::second || !host_.archiving_fails()))
            call.arguments.emplace_back("--archive-timeout=600");
        call.environment["TZ"] = label_zone(earlier, current_instant() / one_second);
        start_lsn_ = lsn_value(session.value("SELECT pg_catalog.pg_current_wal_lsn()"));
        try {
            run_in_turn(call);
            return true;
        } catch (const PgBackRestError &error) {
            if (error.code() == label_order_error && type != "full") {
                std::cerr << "trying a full backup, because the repository has had a backup with a later label\n";
                return false;
            }
            if (error.code() == label_order_error)
                throw Failure(error.what(), "Check the clock of this host. If an earlier backup was taken with a clock "
                                            "that was far ahead, continue in a new stanza.");
            const bool is_full = is_repository_full(repository_, error);
            remove_own_files(earlier);
            throw Failure(error.what(), is_full ? "\"pg_hactl backup expire\" frees space in the repository."
                                                : session_limits_hint(repository_, error));
        } catch (const os::Stopped &) {
            clean_up_interruption(earlier);
            throw;
        }
    }

    // The other repository's backup may have begun since the first wait. pgBackRest then fails before it writes a file.
    void run_in_turn(const PgBackRestCall &call) {
        constexpr int lock_error = 50;
        constexpr int lock_attempts_max = 3;
        for (int attempt = 1;; attempt++) {
            try {
                run_pgbackrest(repository_, call);
                return;
            } catch (const PgBackRestError &error) {
                if (error.code() != lock_error || attempt == lock_attempts_max)
                    throw;
            }
            host_.wait_for_other_backup(false);
        }
    }

    // A stopping server must not wait for the repository, and pgBackRest on a repository host may still be writing.
    void clean_up_interruption(const std::vector<std::string> &earlier) {
        if (options_.scheduled)
            return;
        if (!repository_.option("repo1-host").empty()) {
            std::cerr << "the next backup, or \"pg_hactl backup expire\", removes the files of this backup\n";
            return;
        }
        std::cerr << "removing the files of this backup; interrupt again to leave that to the next backup\n";
        os::forget_stop();
        remove_own_files(earlier);
    }

    // They may fill the disk, which stops WAL archiving. After a failover, new files may be those of the next primary.
    void remove_own_files(const std::vector<std::string> &earlier) {
        try {
            std::vector<std::string> labels = unfinished_backups(repository_, read_stanza(repository_));
            std::erase_if(labels, [&](const std::string &label) { return std::ranges::count(earlier, label) > 0; });
            if (host_.is_still_primary())
                delete_unfinished_backups(repository_, labels);
        } catch (const std::runtime_error &error) {
            std::cerr << "WARNING:  could not remove the files of the failed backup: " << error.what() << "\n";
        }
    }

    // This session is older than the backup, and its commit follows the backup's WAL.
    void confirm() {
        Session &session = host_.local().session;
        session.ask("SET synchronous_commit = on");
        session.ask("SELECT pg_catalog.pg_logical_emit_message(true, 'pg_ha', 'backup'::pg_catalog.text)");
    }

    // The new backup is good even if the expiry fails. Returns true if the restorable span may have changed.
    bool expire(const ArchiveView &view) {
        try {
            const Retention retention = host_.retention();
            const Expiry expiry = choose_expiry(view.catalog, view.lineage, retention);
            if (const std::string warning = retention_warning(expiry, retention); !warning.empty())
                warn(warning);
            print_deletions(std::cerr, "deleting the expired", expiry.expired);
            if (!delete_backups(repository_, expiry.expired, expiry.first_with_wal, host_.first_held_segment()))
                std::cerr << "keeping the expired WAL, because the second repository does not have all of it yet\n";
            return !expiry.expired.empty() || view.catalog.info.backups.front().label < expiry.first_with_wal;
        } catch (const PgBackRestError &error) {
            warn(error.what());
            return true;
        }
    }

    [[nodiscard]] RestorableSpan span_with_new_backup(const ArchiveView &view) const {
        RestorableSpan span = view.span();
        if (span.backups.empty() || lsn_value(span.backups.back().stop_lsn) <= start_lsn_)
            throw Failure("the new backup or WAL after it is missing from the repository" +
                          (span.problem.empty() ? "" : ": " + span.problem));
        return span;
    }

    Backup finish() {
        const ArchiveView view = host_.read_archive_view();
        RestorableSpan span = span_with_new_backup(view);
        if (expire(view))
            span = span_with_new_backup(host_.read_archive_view());
        const Backup &backup = span.backups.back();
        if (backup.has_page_errors)
            warn("the database on " + host_.member() + " has pages with wrong checksums");
        run_.kind = backup.type;
        run_.outcome = "ok";
        run_.label = backup.label;
        run_.restorable_from = span.since;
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
    PrimaryHost host(options.directory, options.second.which());
    if (!host.lock(options.scheduled) || !host.wait_for_other_backup(options.scheduled))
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
    options.second.declare(line);
    line.option("type", "TYPE", options.type,
                "full (default), diff for the changes since the last full backup, or incr since the last backup");
    line.flag("json", options.json, "print one JSON object");
    line.flag("scheduled", options.scheduled, "show no progress, and do nothing if a backup is running");
    line.parse({
        .description = "pg_hactl backup now takes a backup of the primary, and then removes the backups that have\n"
                       "expired. Run it on the primary's host.",
        .usage = {"[-D DIRECTORY] [--second] [--type TYPE] [--json]"},
        .exit_status = "0 success, 1 failed, 2 no primary, 3 the server is unreachable,\n4 invalid command line.",
    });
    if (options.type != "full" && options.type != "diff" && options.type != "incr")
        line.misuse("--type must be full, diff or incr");
    options.directory = absolute_if_given(options.directory);
    return with_hints_for(options.second.which(), [options] { return run_backup_now(options); });
}

} // namespace pg_ha::cli
