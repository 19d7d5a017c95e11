// SPDX-License-Identifier: PostgreSQL
#include "from_backup.hpp"

#include "cli/backup/info.hpp"
#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/wal_archive.hpp"
#include "cli/backup/wal_batch.hpp"
#include "cli/output/progress_line.hpp"
#include "cli/output/table.hpp"
#include "client/failure.hpp"
#include "member/server_data.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <filesystem>
#include <iostream>

namespace pg_ha::cli {

namespace {

// So much WAL is replayed quickly, however small the database is.
constexpr std::uint64_t little_wal_bytes = std::uint64_t{1} << 30U;

// The cluster's WAL as the source knows it.
struct SourceWal {
    Lineage lineage;
    std::uint64_t end = 0;
    std::string oldest_segment{}; // in its pg_wal, without the timeline
};

SourceWal read_source_wal(Session &source) {
    Session replication(source.conninfo(), Session::Kind::replication);
    const Answer system = replication.ask("IDENTIFY_SYSTEM");
    const std::string timeline = system.text(0, "timeline");
    SourceWal wal{{static_cast<std::uint32_t>(number(timeline))}, lsn_value(system.text(0, "xlogpos"))};
    if (wal.lineage.timeline > 1)
        wal.lineage.forks = parse_history(replication.ask("TIMELINE_HISTORY " + timeline).text(0, "content"));
    wal.oldest_segment =
        source.value("SELECT min(substr(name, 9)) FROM pg_catalog.pg_ls_waldir() WHERE name ~ '^[0-9A-F]{24}$'");
    return wal;
}

Repository get_repository(NewServer &server, const std::string &id) {
    std::vector<Member> peers;
    for (const MemberInfo &member : server.source.members)
        if (member.data && !member.gone)
            peers.push_back({.name = member.name, .peer = member.peer, .postgres = member.postgres});
    const auto file = [&server](const char *name) { return server.setting(name).value_or(""); };
    const CertificateFiles certificate = {file("pg_ha.ssl_cert_file"), file("pg_ha.ssl_key_file"),
                                          file("pg_ha.ssl_ca_file")};
    const Credentials credentials = read_credentials({server.secret.path, certificate, server.node().peer.host});
    return fetch_repository(state_directory_of(server), id, credentials, peers);
}

const Backup &choose_backup(const RepositoryInfo &info, const CloneSource &source, const SourceWal &wal) {
    const auto is_usable = [&wal](const Backup &backup) {
        const std::uint64_t end = lsn_value(backup.stop_lsn);
        return !backup.has_page_errors && end <= wal.end && wal.lineage.contains(backup.timeline, end);
    };
    const auto newest = std::find_if(info.backups.rbegin(), info.backups.rend(), is_usable);
    if (newest == info.backups.rend() || std::to_string(info.system_identifier) != source.system_identifier)
        throw Failure("the repository has no intact backup from the history of this cluster");
    return *newest;
}

// The segments that the backup needs and that the source has removed. Throws Failure if the archive lacks one, since a
// standby with a restore_command would wait for it without end.
std::vector<std::string> segments_from_archive(const WalArchive &archive, const Backup &backup, const SourceWal &wal) {
    std::vector<std::string> needed;
    for (std::uint64_t segment = lsn_value(backup.start_lsn) / archive.segment_bytes;; segment++) {
        const std::uint32_t timeline = wal.lineage.timeline_of(segment, archive.segment_bytes);
        const std::string name = archive.segment_name(timeline, segment);
        if (name.substr(8) >= wal.oldest_segment)
            return needed;
        if (!archive.has_segment(timeline, segment))
            throw Failure("the archive lacks WAL segment " + name + ", which backup " + backup.label + " needs");
        needed.push_back(name);
    }
}

// The same holds for a damaged segment. pgBackRest needs the control file in `copy` to read one.
void test_segments(const Repository &repository, const std::vector<std::string> &segments, std::uint64_t segment_bytes,
                   const std::string &copy) {
    ProgressLine progress("testing " + std::to_string(segments.size()) + " WAL segments of the archive");
    const std::string scratch = copy + "/pg_wal/RECOVERYXLOG";
    WalPrefetch prefetch(repository, {copy + "/pg_wal/prefetch", copy, segment_bytes});
    const auto name_of = [&segments](std::uint64_t i) { return i < segments.size() ? segments[i] : ""; };
    for (std::size_t i = 0; i < segments.size(); i++) {
        prefetch.take(i, scratch, name_of, [&] {
            run_pgbackrest(repository, {"archive-get", {"--pg1-path=" + copy, segments[i], scratch}});
            return true;
        });
        os::remove_tree(scratch);
        progress.show((i + 1) * 100 / segments.size());
    }
    prefetch.clear();
}

// The backup's files may be older than a network in pg_hba.conf, and pgBackRest adds recovery settings of its own.
void copy_configuration_files(Session &source, const std::string &copy) {
    const Answer files = source.ask_verbatim(
        "SELECT name, pg_catalog.encode(pg_catalog.pg_read_binary_file(name), 'hex') AS digits"
        " FROM pg_catalog.pg_ls_dir('.', false, false) AS name WHERE name ~ '[.](conf|crt|key|pem)$'");
    for (std::size_t row = 0; row < files.rows(); row++)
        os::write_file(copy + "/" + files.text(row, "name"), os::from_hex(files.text(row, "digits")).value());
}

// Replay would wait for an operator to create the directory of a tablespace that is newer than the backup.
void make_tablespace_directories(const CloneSource &source) {
    for (const Tablespace &tablespace : source.tablespaces) {
        std::filesystem::path path;
        for (const std::filesystem::path &part : std::filesystem::path(tablespace.location))
            if (path /= part; !os::exists(path))
                os::make_directory(path, 0700);
    }
}

} // namespace

bool restore_backup(NewServer &server, const std::string &copy) {
    Session &source = *server.source.session;
    const std::string id = repository_id_of(source);
    if (id.empty())
        return false;
    const Repository repository = get_repository(server, id);
    const RepositoryInfo info = read_info(repository);
    const SourceWal wal = read_source_wal(source);
    const Backup &backup = choose_backup(info, server.source, wal);
    // A restore may have put a tablespace into another directory than the earlier backups and WAL name.
    const auto is_later_restore = [&backup](const TimelineFork &fork) {
        return fork.is_restore && fork.parent >= backup.timeline;
    };
    if (!server.source.tablespaces.empty() && std::ranges::any_of(wal.lineage.forks, is_later_restore))
        throw Failure("the cluster has tablespaces, and was restored after backup " + backup.label);
    const std::uint64_t to_replay = wal.end - lsn_value(backup.start_lsn);
    if (to_replay > std::max(server.source.bytes, little_wal_bytes))
        throw Failure("backup " + backup.label + " needs " + format_bytes(to_replay) +
                      " of WAL, which is more than the size of the databases");
    const WalArchive archive = read_archive(repository, info);
    const std::vector<std::string> segments = segments_from_archive(archive, backup, wal);

    std::cerr << "restoring backup " << backup.label << ", " << format_bytes(backup.database_bytes) << "\n";
    os::make_directory(copy, 0700);
    // By default, pgBackRest 2.55 demands a backup that leads to the archive's highest timeline, even an abandoned one.
    run_pgbackrest(repository,
                   {.command = "restore",
                    .arguments = {"--pg1-path=" + copy, "--set=" + backup.label, "--type=standby",
                                  "--target-timeline=current", "--reset-link-map", "--reset-tablespace-map"},
                    .progress = "restoring"});
    test_segments(repository, segments, archive.segment_bytes, copy);
    copy_configuration_files(source, copy);
    make_tablespace_directories(server.source);
    if (!server.options.wal_directory.empty()) // pgBackRest restores pg_wal as a directory
        ServerData{.place = copy, .outer = {{"pg_wal", server.options.wal_directory}}}.fill_outer_directories();
    return true;
}

} // namespace pg_ha::cli
