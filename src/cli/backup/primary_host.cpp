// SPDX-License-Identifier: PostgreSQL
#include "primary_host.hpp"

#include "client/wait.hpp"
#include "driver/repository_file.hpp"
#include "expiry.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"
#include "member/wal_files.hpp"
#include "restore_point.hpp"

#include <fcntl.h>
#include <iostream>
#include <sys/file.h>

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
    ::unsetenv("PGHOSTADDR");
    ::unsetenv("PGSERVICE");
    Conninfo conninfo = server.conninfo();
    conninfo.set("dbname", "postgres");
    return conninfo;
}

int open_lock_file(const Repository &repository) {
    const std::string path = backup_directory(repository.state_directory) + "/backup.lock";
    const int file = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file < 0)
        fail("open", path);
    return file;
}

} // namespace

PrimaryHost::PrimaryHost(const std::string &data_directory)
    : server_(find_local_server(data_directory)), cluster_(conninfo_for(server_)), local_(cluster_.connect()),
      repository_(require_repository(server_.state_directory(), require_repository_id(local_.session))),
      member_(require_primary_here(cluster_, local_)), lock_(open_lock_file(repository_)) {
    if (local_.session.value("SHOW archive_mode") == "off")
        throw Failure("archive_mode is still off", "Run \"pg_hactl restart --rolling\".");
}

bool PrimaryHost::lock(bool is_scheduled) {
    const auto is_locked = [this] { return try_lock(lock_.get(), LOCK_EX, "backup.lock"); };
    if (const bool is_ours = is_locked(); is_ours || is_scheduled)
        return is_ours;
    std::cerr << "waiting for the backup that is running\n";
    return poll_until(no_timeout, is_locked);
}

void PrimaryHost::claim() {
    if (!require_writer(repository_, cluster_id_of(server_)))
        claim_stanza(repository_, cluster_id_of(server_));
}

Retention PrimaryHost::retention() {
    const std::optional<StanzaWriter> writer = require_writer(repository_, cluster_id_of(server_));
    return read_retention(repository_, local_, writer ? writer->released_timeline : 0);
}

// This also replaces a damaged file.
void PrimaryHost::archive_history() {
    const std::string file = server_.directory + "/pg_wal/" + history_file_name(insertion_timeline(local_.session));
    if (os::exists(file))
        archive_file(repository_, {"--pg1-path=" + server_.directory, file});
}

// Until a new primary has marked the WAL that its predecessor has not archived, the slot pg_ha_archive holds that WAL.
// The slot is therefore read first. The segment that is being written has no mark, nor has an abandoned one.
std::uint64_t PrimaryHost::first_unarchived_segment(const Lineage &history) {
    Session &session = local_.session;
    const std::uint64_t segment_bytes =
        number(session.value("SELECT setting FROM pg_catalog.pg_settings WHERE name = 'wal_segment_size'"));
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
    ArchiveView view = {lineage, first_unarchived_segment(lineage),
                        read_catalog(repository_, read_stanza(repository_))};
    view.catalog.archive.timelines.try_emplace(lineage.timeline);
    if (awaits_archiver)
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
