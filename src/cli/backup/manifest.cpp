// SPDX-License-Identifier: PostgreSQL
#include "manifest.hpp"

#include "cli/output/json.hpp"

#include <sstream>

namespace pg_ha::cli {

namespace {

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

} // namespace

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

// pgBackRest uses the second copy if it cannot use the first.
std::string backup_defect(const Repository &repository, const std::string &label, const BackupLister &files_of) {
    const auto defect_by = [&](const char *file) {
        const std::string path = "backup/" + repository.stanza() + "/" + label + "/" + file;
        return manifest_defect(read_repository_file(repository, path).value_or(""), label, files_of);
    };
    const std::string defect = defect_by("backup.manifest");
    return defect.empty() || defect_by("backup.manifest.copy").empty() ? "" : defect;
}

} // namespace pg_ha::cli
