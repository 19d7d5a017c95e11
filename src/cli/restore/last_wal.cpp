// SPDX-License-Identifier: PostgreSQL
#include "last_wal.hpp"

#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/restore_plan.hpp"
#include "cli/member/host_member.hpp"
#include "os/files.hpp"
#include "rejoin/wal_files.hpp"

#include <algorithm>
#include <fstream>
#include <iomanip>
#include <iostream>
#include <sstream>

namespace pg_ha::cli {

namespace {

// A recycled segment has the name of future WAL, but its first page still has the old address.
bool has_own_wal(const std::string &path, std::uint64_t address) {
    constexpr std::streamoff page_address_offset = 8;
    std::uint64_t found = 0;
    std::ifstream file(path, std::ios::binary);
    file.seekg(page_address_offset).read(reinterpret_cast<char *>(&found), sizeof found);
    return file && found == address;
}

void push_wal_file(const Repository &repository, const std::string &wal, const std::string &name) {
    std::cout << "archiving " << name << std::endl;
    run_pgbackrest(repository, {"archive-push", {wal + name}});
}

// Downwards, so that a restore finds all new timelines or none. Returns the lineage of `last`.
Lineage push_histories(const Repository &repository, const WalArchive &archive, const std::string &wal,
                       std::uint32_t last) {
    for (std::uint32_t timeline = last; timeline > 1; timeline--) {
        const auto known = archive.timelines.find(timeline);
        const std::string name = history_file_name(timeline);
        if ((known == archive.timelines.end() || known->second.history_time == 0) && !os::read_text(wal + name).empty())
            push_wal_file(repository, wal, name);
    }
    return {last, parse_history(os::read_text(wal + history_file_name(last)))};
}

} // namespace

std::string history_file_name(std::uint32_t timeline) {
    std::ostringstream name;
    name << std::hex << std::uppercase << std::setfill('0') << std::setw(8) << timeline << ".history";
    return name.str();
}

Position end_of_wal(const std::string &data_directory) {
    const WatermarkBlock mark = read_watermark(data_directory);
    return {static_cast<Timeline>(mark.reported_timeline), static_cast<Lsn>(mark.reported_lsn)};
}

std::uint32_t archive_last_wal(const Repository &repository, const std::string &data_directory) {
    const RepositoryInfo info = read_restorable_info(repository);
    const WalArchive archive = read_archive(repository, info);
    const std::uint32_t newest = archive.timelines.empty() ? 1 : archive.timelines.rbegin()->first;
    const std::uint32_t last = raw(end_of_wal(data_directory).timeline);
    if (last == 0) {
        std::cout << "WARNING:  no member knows the end of its WAL, so the archive may lack the last commits\n";
        return newest;
    }
    const std::string wal = data_directory + "/pg_wal/";
    const Lineage lineage = push_histories(repository, archive, wal, last);
    for (const rejoin::WalFile &file : rejoin::wal_files_in(wal)) {
        const std::optional<rejoin::Segment> segment = rejoin::parse_segment(file.name, file.bytes);
        if (!segment || file.name < info.oldest_wal || archive.time_of(raw(segment->timeline), segment->number))
            continue;
        if (lineage.timeline_of(segment->number, file.bytes) == raw(segment->timeline) &&
            has_own_wal(wal + file.name, segment->number * file.bytes))
            push_wal_file(repository, wal, file.name);
    }
    return std::max(newest, last);
}

} // namespace pg_ha::cli
