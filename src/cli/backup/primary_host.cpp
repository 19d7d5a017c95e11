// SPDX-License-Identifier: PostgreSQL
#include "primary_host.hpp"

#include "driver/repository_file.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"
#include "rejoin/wal_files.hpp"
#include "span.hpp"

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
    for (bool reported = false; ::flock(lock_.get(), LOCK_EX | LOCK_NB) != 0; os::wait_a_second()) {
        if (errno != EWOULDBLOCK)
            fail("lock", "backup.lock");
        if (is_scheduled)
            return false;
        if (!std::exchange(reported, true))
            std::cerr << "waiting for the backup that is running\n";
    }
    return true;
}

std::string PrimaryHost::timeline_name() {
    return local_.session.value(
        "SELECT pg_catalog.left(pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()), 8)");
}

// Recovery refuses a target timeline that has no history file.
void PrimaryHost::archive_missing_history() {
    const std::string name = timeline_name() + ".history";
    const std::string file = server_.directory + "/pg_wal/" + name;
    if (!os::exists(file))
        return;
    const std::string archive = "archive/" + repository_.stanza() + "/" + read_info(repository_).archive_id;
    if (run_pgbackrest(repository_, {"repo-ls", {archive}}).find(name) == std::string::npos)
        run_pgbackrest(repository_, {"archive-push", {"--pg1-path=" + server_.directory, file}});
}

// The archive may not have the history of a new timeline yet.
Lineage PrimaryHost::lineage() {
    const std::string name = timeline_name();
    return {static_cast<std::uint32_t>(std::stoul(name, nullptr, 16)),
            parse_history(os::read_for_edit(server_.directory + "/pg_wal/" + name + ".history"))};
}

// Until a new primary has marked the WAL that its predecessor has not archived, the slot pg_ha_archive holds that WAL.
// The slot is therefore read first. The segment that is being written has no mark.
std::uint64_t PrimaryHost::first_unarchived_segment() {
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
        if (const auto segment = rejoin::parse_segment(name, segment_bytes);
            segment && !os::exists(marks + name + ".done"))
            first = std::min(first, segment->number);
    return first;
}

// The server's position is read before the repository, which grows meanwhile.
std::vector<Backup> PrimaryHost::restorable_backups() {
    const std::uint64_t end = first_unarchived_segment();
    const RepositoryInfo info = read_info(repository_);
    if (info.backups.empty())
        return {};
    return cli::restorable_backups(info, read_archive(repository_, info), lineage(), end);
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
