// SPDX-License-Identifier: PostgreSQL
#include "primary_host.hpp"

#include "client/wait.hpp"
#include "expiry.hpp"
#include "injected_bugs.hpp"
#include "member/wal_files.hpp"
#include "member/work_meter.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"
#include "record.hpp"
#include "restore_point.hpp"
#include "wal_copy.hpp"

#include <fcntl.h>
#include <iostream>
#include <sys/file.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// The name of this member.
std::string require_primary_here(Cluster &cluster, Connection &local) {
    const Answer known = local.session.ask("SELECT " + local.schema + "ha_is_primary() AS here, name, host FROM " +
                                           local.schema + "ha_primary()");
    if (known.is_true(0, "here"))
        return known.text(0, "name");
    const std::string primary = known.get(0, "host") ? known.text(0, "name") : cluster.primary().name;
    throw Failure("backups are taken and checked on the primary, which is " + primary,
                  "Run the same command on " + (known.get(0, "host") ? known.text(0, "host") : primary) + ".");
}

// The user's variables must not lead this program or pgBackRest to another server or database.
Conninfo conninfo_for(const LocalServer &server) {
    forget_variables({"PGHOSTADDR", "PGSERVICE"});
    Conninfo conninfo = server.conninfo();
    conninfo.set("dbname", "postgres");
    return conninfo;
}

int open_lock_file(const Repository &repository, const char *name) {
    os::make_directory(repository.work_directory(), 0700);
    const std::string path = repository.work_directory() + "/" + name;
    const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0)
        fail("open", path);
    return file;
}

// The process ID of the backend that holds pgBackRest's advisory lock. Empty if there is none.
std::string backup_session(Session &session) {
    return session.value("SELECT coalesce(pg_catalog.min(pid)::pg_catalog.text, '') FROM pg_catalog.pg_locks"
                         " JOIN pg_catalog.pg_stat_activity USING (pid)"
                         " WHERE locktype = 'advisory' AND granted AND application_name LIKE 'pgBackRest%'");
}

// A backup that makes no progress for so long hangs. That must be known before the schedule ends the waiting backup.
std::chrono::seconds hang_timeout(Session &session) {
    return std::chrono::seconds(
        number(session.value("SELECT least(60, pg_catalog.min(NULLIF(setting::pg_catalog.int4, 0) / 2 + 1))"
                             " FROM pg_catalog.pg_settings WHERE name = 'pg_ha.backup_stall_timeout'")));
}

bool waits_for_checkpoint(Session &session, const std::string &pid) {
    return session
               .ask("SELECT FROM pg_catalog.pg_stat_activity WHERE pid = $1 AND wait_event LIKE 'Checkpoint%'", {pid})
               .rows() > 0;
}

// An active session waits for this server, and not for a repository.
void end_idle_session(Session &session, const std::string &pid) {
    const Answer ended = session.ask("SELECT pg_catalog.pg_terminate_backend(pid, 10000)"
                                     " FROM pg_catalog.pg_stat_activity WHERE pid = $1 AND state = 'idle'",
                                     {pid});
    if (ended.rows() > 0)
        std::cerr << "WARNING:  ended the session of the other backup, because that backup makes no progress\n";
}

} // namespace

PrimaryHost::PrimaryHost(const std::string &data_directory, Which which)
    : server_(find_local_server(data_directory)), cluster_(conninfo_for(server_), Cluster::Sql::any),
      local_(cluster_.connect()), first_(repository_for(Which::first)), repository_(repository_for(which)),
      member_(require_primary_here(cluster_, local_)), lock_(open_lock_file(repository_, "backup.lock")) {
    if (local_.session.value("SHOW archive_mode") == "off")
        throw Failure("archive_mode is still off", "Run \"pg_hactl restart --rolling\".");
}

Repository PrimaryHost::repository_for(Which which) {
    return require_repository(server_.state_directory(), require_repository_id(local_.session, which));
}

bool PrimaryHost::lock(bool is_scheduled) {
    const auto is_locked = [this] { return try_lock(lock_.get(), LOCK_EX, "backup.lock"); };
    if (const bool is_ours = is_locked(); is_ours || is_scheduled)
        return is_ours;
    std::cerr << "waiting for the backup that is running\n";
    return poll_until(no_timeout, is_locked);
}

void PrimaryHost::claim() {
    copy_wal({.is_thorough = true});
    claim_stanza(repository_, cluster_id_of(server_), read_retention(repository_, local_, 0).chosen_seconds());
}

// The health check also notices an archiver that hangs, but a failure only after some seconds.
bool PrimaryHost::archiving_fails() {
    const Answer signs = local_.session.ask(
        "SELECT FROM pg_catalog.pg_stat_archiver WHERE last_failed_time > coalesce(last_archived_time, '-infinity')"
        " UNION ALL SELECT FROM " +
        local_.schema + "ha_health WHERE \"check\" = 'archive_failure_seconds' AND value > 0");
    return signs.rows() > 0;
}

// "pg_hactl restore cleanup" writes only to the first repository.
Retention PrimaryHost::retention() {
    const auto released_in = [this](const Repository &repository) {
        return require_writer(repository, cluster_id_of(server_)).value_or(StanzaWriter{}).released_timeline;
    };
    const std::uint32_t released = released_in(repository_);
    return read_retention(repository_, local_, is_second() && !archiving_fails() ? released_in(first_) : released);
}

// Two processes that push one file would share its temporary name.
Fd lock_copy(const Repository &second) {
    Fd lock(open_lock_file(second, "copy.lock"));
    const auto is_locked = [&] { return try_lock(lock.get(), LOCK_EX, "copy.lock"); };
    if (!poll_until(std::chrono::seconds(5), is_locked)) { // a short wait is not worth a message
        std::cerr << "waiting for the copy of WAL to the second repository\n";
        (void)poll_until(no_timeout, is_locked);
    }
    return Fd(lock.release());
}

// It needs no help from the other backup's processes, which may be frozen, or may have lost their repository host.
// Without its session, that backup can only fail.
bool PrimaryHost::wait_for_other_backup(bool is_scheduled) {
    Session &session = local_.session;
    if (!newest_repository(first_.state_directory, Which::second))
        return true;
    WorkMeter meter(::getpid(), session.value("SHOW data_directory"), WorkMeter::Scope::all_backups);
    for (bool has_waited = false;; has_waited = true) {
        const std::string pid = backup_session(session);
        (void)meter.has_progressed(); // only later work counts
        // Without processes to measure, the backup has another configuration, and pgBackRest reports the conflict.
        if (pid.empty() || !meter.sees_processes())
            return true;
        if (has_waited && is_scheduled) {
            std::cerr << "postponing the backup, because the backup to the other repository is still running\n";
            return false;
        }
        if (!has_waited)
            std::cerr << "waiting for the backup to the other repository\n";
        bool has_checkpointed = false; // it does no work during its checkpoint
        const bool has_ended = poll_until(hang_timeout(session), [&] {
            has_checkpointed = has_checkpointed || waits_for_checkpoint(session, pid);
            return backup_session(session) != pid;
        });
        const bool hangs = !has_ended && !has_checkpointed && !meter.has_progressed();
        if (hangs && !is_second() && !is_injected("hang_not_ended"))
            end_idle_session(session, pid);
    }
}

void PrimaryHost::copy_wal(CopyScope scope) {
    if (!is_second())
        return;
    if (is_injected("copy_retains_wal"))
        local_.session.ask("SELECT pg_create_physical_replication_slot('copy', true)"
                           " WHERE 'copy' NOT IN (SELECT slot_name FROM pg_replication_slots)");
    const Fd lock = lock_copy(repository_);
    const Lineage lineage = local_lineage(server_.directory, insertion_timeline(local_.session));
    const auto require_primary = [this] {
        if (!is_still_primary())
            throw Failure(member_ + " is no longer the primary");
    };
    const bool reads_pg_wal = scope.includes_unarchived || archiving_fails();
    const std::uint64_t end =
        reads_pg_wal ? lsn_value(local_.session.value("SELECT pg_catalog.pg_current_wal_flush_lsn()")) / segment_bytes()
                     : first_unarchived_segment(lineage);
    cli::copy_wal({.first = first_,
                   .second = repository_,
                   .cluster = cluster_id_of(server_),
                   .data_directory = server_.directory,
                   .lineage = lineage,
                   .segment_bytes = segment_bytes(),
                   .first_unarchived = end,
                   .is_thorough = scope.is_thorough,
                   .reads_pg_wal = reads_pg_wal,
                   .require_primary = require_primary,
                   .report_gap = [this](const std::string &reason) { record_gap(reason); }});
}

// Only a backup that no failed check has followed is still counted on.
void PrimaryHost::record_gap(const std::string &reason) {
    const Answer last = local_.session.ask(
        "SELECT outcome FROM " + local_.schema + "ha_second_backup_runs() WITH ORDINALITY WHERE kind <> 'verify'" +
        " AND (kind = 'check') = (outcome = 'failed') ORDER BY ordinality DESC LIMIT 1");
    if (last.text(0, "outcome") != "ok" || is_injected("gap_not_reported"))
        return;
    std::cerr << "WARNING:  second repository: " << reason << "\n";
    if (!record_run(
            cluster_,
            {.repository = repository_.id, .kind = "check", .outcome = "failed", .member = member_, .detail = reason}))
        throw Failure(reason);
}

// A member that has not copied yet holds all WAL. The hold's limit counts from the second repository's last sign of
// life.
std::optional<std::string> PrimaryHost::first_held_segment() {
    const Repository second = {first_.state_directory, repository_id_of(local_.session, Which::second), {}};
    if (is_second() || second.id.empty())
        return std::nullopt;
    const std::string seconds = local_.session.value(
        "SELECT (pg_catalog.date_part('epoch', pg_catalog.now()) - pg_catalog.date_part('epoch', greatest("
        "pg_catalog.to_timestamp($1), restorable_to, (SELECT pg_catalog.max(finished_at) FROM " +
            local_.schema + "ha_second_backup_history WHERE outcome = 'ok'))))::pg_catalog.int8 FROM " + local_.schema +
            "ha_second_backups",
        {std::to_string(second.setup_time())});
    if (std::stoll(seconds) <= hold_limit / one_second)
        return first_uncopied_segment(second, cluster_id_of(server_));
    std::cerr << "WARNING:  no WAL is kept for the second repository, which has been unusable for 30 days\n";
    return std::nullopt;
}

// This also replaces a damaged file.
void PrimaryHost::archive_history() {
    const std::string file = server_.directory + "/pg_wal/" + history_file_name(insertion_timeline(local_.session));
    const Fd lock = is_second() ? lock_copy(repository_) : Fd(-1);
    if (os::exists(file))
        archive_file(repository_, {"--pg1-path=" + server_.directory, file});
}

std::uint64_t PrimaryHost::segment_bytes() {
    return number(local_.session.value("SELECT setting FROM pg_catalog.pg_settings WHERE name = 'wal_segment_size'"));
}

// Until a new primary has marked the WAL that its predecessor has not archived, the slot pg_ha_archive holds that WAL.
// The slot is therefore read first. The segment that is being written has no mark, nor has an abandoned one.
std::uint64_t PrimaryHost::first_unarchived_segment(const Lineage &history) {
    Session &session = local_.session;
    const std::uint64_t segment_bytes = this->segment_bytes();
    std::uint64_t first =
        lsn_value(session.value("SELECT least(pg_catalog.min(restart_lsn), pg_catalog.pg_current_wal_lsn())"
                                " FROM pg_catalog.pg_replication_slots WHERE slot_name = 'pg_ha_archive'")) /
        segment_bytes;
    const std::string directory = server_.directory + "/pg_wal";
    const std::string marks = directory + "/archive_status/";
    for (const std::string &name : os::entries(directory))
        if (const auto segment = parse_segment(name, segment_bytes);
            segment && raw(segment->timeline) == history.timeline_of(segment->number, segment_bytes) &&
            !os::exists(marks + name + ".done"))
            first = std::min(first, segment->number);
    return first;
}

// The server's position is read before the repository, which grows meanwhile.
ArchiveView PrimaryHost::read_archive_view() {
    const Lineage lineage = local_lineage(server_.directory, insertion_timeline(local_.session));
    const bool awaits_archiver =
        os::exists(server_.directory + "/pg_wal/archive_status/" + history_file_name(lineage.timeline) + ".ready");
    std::optional<std::uint64_t> first_unarchived;
    if (!is_second())
        first_unarchived = first_unarchived_segment(lineage);
    else if (const auto uncopied =
                 parse_segment(first_uncopied_segment(repository_, cluster_id_of(server_)), segment_bytes());
             uncopied && raw(uncopied->timeline) == lineage.timeline_of(uncopied->number, segment_bytes()))
        first_unarchived = uncopied->number;
    ArchiveView view = {lineage, first_unarchived,
                        read_catalog(repository_, read_stanza(repository_), BackupUse::keep)};
    const bool has_no_wal = view.catalog.archive.timelines[lineage.timeline].segments.empty();
    if (is_second() ? has_no_wal : awaits_archiver) // the history file is still on its way
        view.catalog.lineage_of = [lineage, archived = view.catalog.lineage_of](std::uint32_t timeline) {
            return timeline == lineage.timeline ? lineage : archived(timeline);
        };
    return view;
}

bool PrimaryHost::is_still_primary() {
    try {
        return local_.session.value("SELECT " + local_.schema + "ha_is_primary()") == "t";
    } catch (const Failure &) {
        os::leave_if_stopped();
        return false;
    }
}

} // namespace pg_ha::cli
