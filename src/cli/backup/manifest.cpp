// SPDX-License-Identifier: PostgreSQL
#include "manifest.hpp"

#include <charconv>
#include <cstring>
#include <sstream>

namespace pg_ha::cli {

namespace {

constexpr const char *damaged_manifest = "its manifest is missing or damaged";

// Outside a bundle, a file has the suffix of its compression or of a block incremental backup.
std::uint64_t stored_size(const FileSizes &files, const std::string &name) {
    if (name.starts_with("bundle/") && files.contains(name))
        return files.at(name);
    for (const char *suffix : {".zst", ".gz", ".lz4", ".bz2", ".pgbi", ""})
        if (const auto file = files.find(name + suffix); file != files.end())
            return file->second;
    return 0;
}

// Returns the text from the value of that key on, or an empty one. A JSON parser would take most of the time of a
// backup's expiry, which reads a line for each file of each retained backup.
std::string_view value_in_entry(std::string_view entry, std::string_view key) {
    const void *found = ::memmem(entry.data(), entry.size(), key.data(), key.size());
    return found == nullptr ? "" : entry.substr(static_cast<const char *>(found) - entry.data() + key.size());
}

std::optional<std::uint64_t> number_in_entry(std::string_view entry, std::string_view key) {
    const std::string_view text = value_in_entry(entry, key);
    std::uint64_t value = 0;
    const bool is_number = std::from_chars(text.data(), text.data() + text.size(), value).ec == std::errc();
    return is_number ? std::optional(value) : std::nullopt;
}

// The line is NAME={"size":...}. An empty file is not stored.
std::string entry_defect(std::string_view line, const std::string &label, const BackupLister &files_of) {
    const std::string_view path = line.substr(0, line.find("={\"")), entry = line.substr(path.size());
    const std::optional<std::uint64_t> size = number_in_entry(entry, R"("size":)");
    if (!size || !entry.ends_with('}') || line.find('\0') != std::string_view::npos)
        return damaged_manifest;
    if (*size == 0)
        return "";
    const std::string_view reference = value_in_entry(entry, R"("reference":")");
    const std::string holder(reference.empty() ? label : reference.substr(0, reference.find('"')));
    const std::optional<std::uint64_t> bundle = number_in_entry(entry, R"("bni":)");
    const std::string name = bundle ? "bundle/" + std::to_string(*bundle) : std::string(path);
    const std::uint64_t end =
        number_in_entry(entry, R"("bno":)").value_or(0) + number_in_entry(entry, R"("repo-size":)").value_or(1);
    return stored_size(files_of(holder), name) >= end ? "" : "file " + holder + "/" + name + " is missing or too short";
}

} // namespace

std::string manifest_defect(const std::string &manifest, const std::string &label, const BackupLister &files_of) {
    if (manifest.find("\nbackrest-checksum=") == std::string::npos) // the last line
        return damaged_manifest;
    std::istringstream lines(manifest);
    std::string section, defect;
    for (std::string line; defect.empty() && std::getline(lines, line);) {
        if (line.starts_with('['))
            section = line;
        else if (section == "[target:file]" && !line.empty())
            defect = entry_defect(line, label, files_of);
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
