// SPDX-License-Identifier: PostgreSQL
#include "wal_archive.hpp"

#include "cli/host/programs.hpp"
#include "driver/timeline_history.hpp"
#include "os/files.hpp"
#include "pgbackrest.hpp"
#include "member/wal_files.hpp"
#include "os/strings.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr std::uint64_t megabyte = 1024ULL * 1024;

// pgBackRest does not report the size, but each backup has an LSN together with the name of its segment.
std::uint64_t segment_bytes_of(const RepositoryInfo &info) {
    const auto fits = [&](std::uint64_t bytes) {
        return std::ranges::all_of(info.backups, [&](const Backup &backup) {
            const auto segment = parse_segment(backup.start_wal, bytes);
            return segment && segment->number == lsn_value(backup.start_lsn) / bytes;
        });
    };
    if (fits(16 * megabyte))
        return 16 * megabyte;
    for (std::uint64_t bytes = megabyte; bytes <= 1024 * megabyte; bytes *= 2)
        if (fits(bytes))
            return bytes;
    throw Failure("the backups in the repository do not agree on the size of WAL segments");
}

} // namespace

std::string WalArchive::segment_name(std::uint32_t timeline, std::uint64_t segment) const {
    return pg_ha::segment_name({static_cast<Timeline>(timeline), segment}, segment_bytes);
}

bool WalArchive::has_segment(std::uint32_t timeline, std::uint64_t segment) const {
    const auto found = timelines.find(timeline);
    return found != timelines.end() && found->second.segments.contains(segment) &&
           !found->second.segments.at(segment).empty();
}

std::uint32_t Lineage::timeline_of(std::uint64_t segment, std::uint64_t segment_bytes) const {
    for (const TimelineFork &fork : forks)
        if (segment < fork.lsn / segment_bytes)
            return fork.parent;
    return timeline;
}

bool Lineage::contains(std::uint32_t other, std::uint64_t lsn) const {
    return other == timeline ||
           std::ranges::any_of(forks, [&](const auto &fork) { return fork.parent == other && lsn <= fork.lsn; });
}

bool Lineage::contains(const Backup &backup) const { return contains(backup.timeline, lsn_value(backup.stop_lsn)); }

std::uint32_t Lineage::child_of(const TimelineFork &fork) const {
    const auto next = std::ranges::upper_bound(forks, fork.parent, {}, &TimelineFork::parent);
    return next == forks.end() ? timeline : next->parent;
}

const TimelineFork *Lineage::fork_past(std::uint32_t other) const {
    const auto next = std::ranges::upper_bound(forks, other, {}, &TimelineFork::parent);
    return other >= timeline || next == forks.begin() ? nullptr : &*(next - 1);
}

SegmentFiles segments_of(const Lineage &lineage, const WalArchive &archive) {
    SegmentFiles segments;
    for (const auto &[timeline, files] : archive.timelines)
        for (const auto &[segment, file] : files.segments)
            if (lineage.timeline_of(segment, archive.segment_bytes) == timeline)
                segments.emplace(segment, file);
    return segments;
}

Lineage local_lineage(const std::string &data_directory, std::uint32_t timeline) {
    return {timeline, parse_history(os::read_for_edit(data_directory + "/pg_wal/" + history_file_name(timeline)))};
}

std::uint32_t oldest_needed_timeline(const RepositoryInfo &info) {
    return std::ranges::min(info.backups, {}, &Backup::timeline).timeline;
}

std::string archive_path(const Repository &repository, const RepositoryInfo &info) {
    return "archive/" + repository.stanza() + "/" + info.archive_id;
}

std::uint64_t lsn_value(const std::string &text) {
    const std::optional<Lsn> lsn = parse_lsn(text);
    if (!lsn)
        throw Failure("\"" + text + "\" is not a WAL location");
    return raw(*lsn);
}

std::string history_file_name(std::uint32_t timeline) { return history_name(static_cast<Timeline>(timeline)); }

std::vector<TimelineFork> parse_history(const std::string &text) {
    std::vector<TimelineFork> forks;
    for (const std::string &line : os::lines_of(text)) {
        if (const std::optional<HistoryLine> parsed = parse_history_line(line.c_str()))
            forks.push_back({raw(parsed->timeline), raw(parsed->end)});
        else if (line == restore_mark && !forks.empty())
            forks.back().is_restore = true;
        else if (line.starts_with(restore_time_mark) && !forks.empty())
            forks.back().restore_time = line;
    }
    // PostgreSQL names the recovery's target timeline as the parent, even if it has stopped on an earlier one.
    for (std::size_t i = forks.size(); i > 1; i--)
        forks[i - 2].lsn = std::min(forks[i - 2].lsn, forks[i - 1].lsn);
    return forks;
}

RepositoryInfo read_restorable_info(const Repository &repository) {
    RepositoryInfo info = read_stanza(repository);
    if (const std::string others = other_versions_hint(info); info.backups.empty() && !others.empty())
        throw Failure("the repository has no backup of PostgreSQL " + std::to_string(info.postgres_major),
                      "If the cluster runs, \"pg_hactl backup now\" makes one." + others);
    if (info.backups.empty())
        throw Failure("the repository has no backup", "\"pg_hactl backup now\" makes one.");
    if (info.postgres_major != local_version() / 10000)
        throw Failure("the backups are of PostgreSQL " + std::to_string(info.postgres_major) +
                          ", but this pg_hactl belongs to PostgreSQL " + std::to_string(local_version() / 10000),
                      "Run the pg_hactl of that version.");
    return info;
}

WalArchive read_archive(const Repository &repository, const RepositoryInfo &info) {
    WalArchive archive{archive_path(repository, info), segment_bytes_of(info), {}};
    for (const auto &[path, bytes] : list_files(repository, archive.path)) {
        // A segment is stored as NAME-CHECKSUM.COMPRESSION, and has another suffix while it is being written.
        const std::string name = path.substr(path.rfind('/') + 1);
        const auto segment = parse_segment(name.substr(0, name.find('-')), archive.segment_bytes);
        if (is_history_file(name)) {
            archive.timelines[std::stoul(name, nullptr, 16)].has_history = bytes > 0;
        } else if (segment && name.size() > segment_name_length && !name.ends_with(".tmp")) {
            std::string &file = archive.timelines[raw(segment->timeline)].segments[segment->number];
            file = bytes > 0 ? path : file;
        }
    }
    // A backup proves that its WAL existed. Otherwise an incomplete copy of the archive would just seem to end early.
    for (const Backup &backup : info.backups)
        archive.timelines[backup.timeline].segments.try_emplace((lsn_value(backup.stop_lsn) - 1) /
                                                                archive.segment_bytes);
    return archive;
}

Lineage read_lineage(const Repository &repository, const WalArchive &archive, std::uint32_t timeline) {
    const auto found = archive.timelines.find(timeline);
    // A stanza that was created on a later timeline lacks the history until its first backup.
    if (found == archive.timelines.end() || !found->second.has_history)
        return {timeline};
    const std::string file = archive.path + "/" + history_file_name(timeline);
    return {timeline, parse_history(read_repository_file(repository, file).value_or(""))};
}

bool is_archived(const Repository &repository, const RepositoryInfo &info, const std::string &segment_name) {
    const std::string path = archive_path(repository, info) + "/" + segment_name.substr(0, directory_name_length);
    return std::ranges::any_of(list_names(repository, path), [&](const std::string &name) {
        return name.starts_with(segment_name + "-") && !name.ends_with(".tmp");
    });
}

} // namespace pg_ha::cli
