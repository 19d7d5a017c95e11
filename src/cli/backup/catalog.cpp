// SPDX-License-Identifier: PostgreSQL
#include "catalog.hpp"

#include "cli/output/json.hpp"
#include "stored_wal.hpp"

#include <memory>
#include <sstream>
#include <tuple>

namespace pg_ha::cli {

namespace {

// The copies of the returned function share the results.
template <class... Key, class Function> auto cached(const Function &function) {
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

constexpr const char *damaged_manifest = "its manifest is missing or damaged";

// Outside a bundle, a file has the suffix of its compression or of a block incremental backup.
std::uint64_t stored_size(const FileSizes &files, const std::string &name) {
    for (const char *suffix : {".zst", ".gz", ".lz4", ".bz2", ".pgbi", ""})
        if (const auto file = files.find(name + suffix); file != files.end())
            return file->second;
    return 0;
}

// The line is NAME={"size":...}. An empty file is not stored, and "repo-size" is omitted if it equals "size".
std::string entry_defect(const std::string &line, const std::string &label, const BackupLister &files_of) {
    const std::size_t equals = line.rfind("={");
    const nlohmann::json entry = nlohmann::json::parse(line.substr(equals + 1));
    const auto size = entry.at("size").get<std::uint64_t>();
    const std::string holder = entry.value("reference", label);
    const std::string name = entry.contains("bni") ? "bundle/" + entry.at("bni").dump() : line.substr(0, equals);
    const std::uint64_t end = entry.value("bno", std::uint64_t{0}) + entry.value("repo-size", size);
    if (size == 0 || stored_size(files_of(holder), name) >= end)
        return "";
    return "file " + holder + "/" + name + " is missing or too short";
}

// Throws PgBackRestError if the repository cannot be read.
// pgBackRest uses the second copy if it cannot use the first.
std::string backup_defect(const Repository &repository, const std::string &label, const BackupLister &files_of) {
    const auto defect_by = [&](const char *file) {
        const std::string path = "backup/" + repository.stanza() + "/" + label + "/" + file;
        return manifest_defect(read_repository_file(repository, path).value_or(""), label, files_of);
    };
    const std::string defect = defect_by("backup.manifest");
    return defect.empty() || defect_by("backup.manifest.copy").empty() ? "" : defect;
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

std::string manifest_defect(const std::string &manifest, const std::string &label, const BackupLister &files_of) {
    if (manifest.find("\nbackrest-checksum=") == std::string::npos) // the last line
        return damaged_manifest;
    std::istringstream lines(manifest);
    std::string section, defect;
    try {
        for (std::string line; defect.empty() && std::getline(lines, line);) {
            if (line.starts_with('['))
                section = line;
            else if (section == "[target:file]" && !line.empty())
                defect = entry_defect(line, label, files_of);
        }
    } catch (const nlohmann::json::exception &) {
        return damaged_manifest;
    }
    return defect;
}

} // namespace pg_ha::cli
