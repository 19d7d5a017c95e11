// SPDX-License-Identifier: PostgreSQL
#include "catalog.hpp"

#include "manifest.hpp"
#include "stored_segment.hpp"

#include <memory>
#include <tuple>

namespace pg_ha::cli {

namespace {

// The copies of the returned function share the results.
template <class... Key, class Function> auto cached(Function function) {
    using Value = std::invoke_result_t<Function, Key...>;
    const auto results = std::make_shared<std::map<std::tuple<Key...>, Value>>();
    return [function, results](const Key &...key) -> const Value & {
        const auto known = results->find({key...});
        return (known != results->end() ? known : results->emplace(std::tuple(key...), function(key...)).first)->second;
    };
}

std::optional<WalTimes> times_from(const Catalog &catalog, const SegmentFiles::value_type &segment, std::uint64_t lsn) {
    if (segment.second.empty())
        return std::nullopt;
    return catalog.times_in(segment.second, std::max(lsn, segment.first * catalog.archive.segment_bytes));
}

// Names the missing manifest of that backup, or of one that it is based on. Empty if none is missing.
std::string lost_manifest(const std::vector<Backup> &backups, std::string label, const BackupLister &files_of) {
    for (auto backup = backups.rbegin(); backup != backups.rend(); ++backup) {
        if (backup->label != label)
            continue;
        if (!files_of(label).contains("backup.manifest"))
            return "file " + label + "/backup.manifest is missing";
        label = backup->prior;
    }
    return "";
}

} // namespace

std::uint64_t Catalog::start_segment(const Backup &backup) const {
    return lsn_value(backup.start_lsn) / archive.segment_bytes;
}

std::uint64_t Catalog::stop_segment(const Backup &backup) const {
    return (lsn_value(backup.stop_lsn) - 1) / archive.segment_bytes;
}

Catalog read_catalog(const Repository &repository, const RepositoryInfo &info, BackupUse use) {
    const auto wal = std::make_shared<const WalArchive>(read_archive(repository, info));
    const BackupLister files_of = cached<std::string>([repository](const std::string &label) {
        return list_files(repository, "backup/" + repository.stanza() + "/" + label);
    });
    const auto lineage_of = [repository, wal](std::uint32_t timeline) {
        return read_lineage(repository, *wal, timeline);
    };
    const auto defect_of = [repository, files_of, use, backups = info.backups](const std::string &label) {
        const std::string defect = use == BackupUse::keep ? lost_manifest(backups, label, files_of) : "";
        return defect.empty() ? backup_defect(repository, label, files_of) : defect;
    };
    const auto times_in = [repository, wal](const std::string &file, std::uint64_t lsn) {
        std::vector<unsigned char> bytes = read_stored_segment(repository, wal->path + "/" + file, wal->segment_bytes);
        TargetSearch search(lsn, end_of_time);
        search.read(bytes);
        return bytes.empty() ? std::nullopt : std::optional(search.times());
    };
    return {info, *wal, cached<std::uint32_t>(lineage_of), cached<std::string>(defect_of),
            cached<std::string, std::uint64_t>(times_in)};
}

FirstCommit first_commit_after(const Catalog &catalog, const Lineage &lineage, std::uint64_t lsn) {
    const SegmentFiles segments = segments_of(lineage, catalog.archive);
    std::uint64_t expected = lsn / catalog.archive.segment_bytes;
    for (auto segment = segments.lower_bound(expected); segment != segments.end(); ++segment) {
        const std::optional<WalTimes> times = times_from(catalog, *segment, lsn);
        if (times && times->first_commit)
            return {*times->first_commit, segment->first == expected};
        expected += times ? 1 : 0;
    }
    return {};
}

std::optional<WallTime> last_time_in(const Catalog &catalog, const SegmentFiles &segments, std::uint64_t lsn,
                                     std::optional<WallTime> WalTimes::*field) {
    const std::uint64_t first = lsn / catalog.archive.segment_bytes;
    for (auto segment = segments.rbegin(); segment != segments.rend() && segment->first >= first; ++segment)
        if (const std::optional<WallTime> time = times_from(catalog, *segment, lsn).value_or(WalTimes{}).*field)
            return time;
    return std::nullopt;
}

} // namespace pg_ha::cli
