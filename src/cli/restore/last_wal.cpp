// SPDX-License-Identifier: PostgreSQL
#include "last_wal.hpp"

#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/probe.hpp"
#include "cli/backup/restore_plan.hpp"
#include "cli/backup/wal_segment.hpp"
#include "cli/host/programs.hpp"
#include "cli/output/table.hpp"
#include "os/files.hpp"
#include "member/control_data.hpp"
#include "member/wal_files.hpp"

#include <algorithm>
#include <fstream>
#include <iostream>
#include <unistd.h>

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

// Sorted by timeline and number. A member in the middle of a rejoin may have no pg_wal.
std::vector<std::pair<Segment, WalFile>> written_segments(const std::string &wal) {
    std::vector<std::pair<Segment, WalFile>> found;
    if (!os::exists(wal))
        return found;
    for (const WalFile &file : wal_files_in(wal))
        if (const auto segment = parse_segment(file.name, file.bytes);
            segment && has_own_wal(wal + file.name, segment->number * file.bytes))
            found.emplace_back(*segment, file);
    return found;
}

std::span<unsigned char> as_segment(std::string &bytes) {
    return {reinterpret_cast<unsigned char *>(bytes.data()), bytes.size()};
}

Lineage lineage_in(const std::string &wal, std::uint32_t timeline) {
    return {timeline, parse_history(os::read_text(wal + history_file_name(timeline)))};
}

void push_wal_file(const Repository &repository, const std::string &wal, const std::string &name) {
    std::cout << "archiving " << name << std::endl;
    archive_file(repository, {wal + name});
}

// Downwards, so that a restore finds all new timelines or none.
void push_histories(const Repository &repository, const WalArchive &archive, const std::string &wal,
                    std::uint32_t first, std::uint32_t last) {
    for (std::uint32_t timeline = last; timeline >= std::max(first, 2U); timeline--) {
        const auto known = archive.timelines.find(timeline);
        const std::string name = history_file_name(timeline);
        if ((known == archive.timelines.end() || !known->second.has_history) && !os::read_text(wal + name).empty())
            push_wal_file(repository, wal, name);
    }
}

std::vector<WalFile> unarchived_segments(const RepositoryInfo &info, const WalArchive &archive, const std::string &wal,
                                         std::uint32_t last) {
    const Lineage lineage = lineage_in(wal, last);
    std::vector<WalFile> files;
    for (const auto &[segment, file] : written_segments(wal))
        if (file.name >= info.oldest_wal && !archive.has_segment(raw(segment.timeline), segment.number) &&
            lineage.timeline_of(segment.number, file.bytes) == raw(segment.timeline))
            files.push_back(file);
    return files;
}

// It is not known how well the WAL compresses.
std::string directory_problem(const Repository &repository, const RepositoryInfo &info, const std::string &data) {
    const std::string directory =
        os::existing_part_of(repository.location() + "/archive/" + repository.stanza() + "/" + info.archive_id);
    if (::access(directory.c_str(), W_OK) != 0)
        return "\"" + directory + "\" is not writable";
    const std::string wal = data + "/pg_wal/";
    const std::uint64_t free = os::free_bytes(directory);
    if (!os::exists(wal) || free >= os::tree_bytes(wal))
        return "";
    std::uint64_t needed = 0;
    for (const WalFile &file :
         unarchived_segments(info, read_archive(repository, info), wal, raw(end_of_wal(data).timeline)))
        needed += file.bytes;
    if (needed <= free)
        return "";
    return "not enough space in the repository: up to " + format_bytes(needed) + " needed, " + format_bytes(free) +
           " free";
}

} // namespace

std::string last_wal_problem(const Repository &repository, const std::string &data_directory) {
    const RepositoryInfo info = read_restorable_info(repository);
    if (repository.location().starts_with('/') && os::exists(repository.location() + "/archive"))
        return directory_problem(repository, info, data_directory);
    try {
        read_control_data(program_directory(), data_directory);
    } catch (const std::runtime_error &) {
        return ""; // the test needs the control file, but archiving does not
    }
    try {
        prove_writable(repository, data_directory);
        return "";
    } catch (const Failure &failure) {
        return failure.what();
    }
}

Position end_of_wal(const std::string &data_directory) {
    const std::string wal = data_directory + "/pg_wal/";
    for (auto segments = written_segments(wal); !segments.empty(); segments.pop_back()) {
        const auto &[segment, file] = segments.back();
        std::string bytes = os::read_whole_file(wal + file.name);
        const std::uint64_t last = std::max(last_record_in(as_segment(bytes)), segment.number * file.bytes);
        // A standby receives a timeline's first segment from its start, so it may have more on the parent timeline.
        if (const Lineage lineage = lineage_in(wal, raw(segment.timeline));
            lineage.forks.empty() || last >= lineage.forks.back().lsn)
            return {segment.timeline, static_cast<Lsn>(last)};
    }
    return {};
}

std::string unarchived_commit(const std::string &data_directory, const std::string &last_archived) {
    const std::string wal = data_directory + "/pg_wal/";
    const Lineage lineage = lineage_in(wal, raw(end_of_wal(data_directory).timeline));
    std::optional<TargetSearch> search; // a commit record may begin in the archived segment
    for (const auto &[segment, file] : written_segments(wal)) {
        if (file.name < last_archived || lineage.timeline_of(segment.number, file.bytes) != raw(segment.timeline))
            continue;
        std::string bytes = os::read_whole_file(wal + file.name);
        if (!search)
            search.emplace(segment.number * file.bytes, end_of_time);
        const std::optional<WallTime> before = search->times().last_commit;
        search->read(as_segment(bytes));
        if (file.name > last_archived && search->times().last_commit != before)
            return file.name;
    }
    return "";
}

std::uint32_t archive_last_wal(const Repository &repository, const std::string &data_directory) {
    const RepositoryInfo info = read_restorable_info(repository);
    const WalArchive archive = read_archive(repository, info);
    const std::uint32_t newest = archive.timelines.empty() ? 1 : archive.timelines.rbegin()->first;
    const std::uint32_t last = raw(end_of_wal(data_directory).timeline);
    if (last == 0) {
        std::cout << "WARNING:  no member has WAL, so the archive may lack the last commits\n";
        return newest;
    }
    const std::string wal = data_directory + "/pg_wal/";
    push_histories(repository, archive, wal, oldest_needed_timeline(info), last);
    for (const WalFile &file : unarchived_segments(info, archive, wal, last))
        push_wal_file(repository, wal, file.name);
    return std::max(newest, last);
}

void replace_history_placeholders(const Repository &repository, const std::string &data_directory) {
    const std::string wal = data_directory + "/pg_wal/";
    const Lineage lineage = lineage_in(wal, raw(end_of_wal(data_directory).timeline));
    const std::uint32_t first = oldest_needed_timeline(read_restorable_info(repository));
    for (const TimelineFork &fork : lineage.forks)
        if (const std::string name = history_file_name(lineage.child_of(fork));
            lineage.child_of(fork) >= first && !os::read_text(wal + name).empty())
            push_wal_file(repository, wal, name);
}

void detach_from_tablespaces(const std::string &data_directory) {
    Lsn redo = Lsn::none;
    try {
        redo = read_control_data(program_directory(), data_directory).redo.lsn;
    } catch (const std::runtime_error &) {
        return; // no server can start on it
    }
    const std::string wal = data_directory + "/pg_wal/";
    for (const auto &[segment, file] : written_segments(wal)) {
        if (segment.number < raw(redo) / file.bytes)
            continue;
        const std::string original = os::read_whole_file(wal + file.name);
        std::string bytes = original;
        disable_tablespace_records(as_segment(bytes));
        if (bytes != original)
            os::write_file(wal + file.name, bytes);
    }
}

} // namespace pg_ha::cli
