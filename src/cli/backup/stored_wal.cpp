// SPDX-License-Identifier: PostgreSQL
#include "stored_wal.hpp"

#include "member/wal_files.hpp"
#include "os/strings.hpp"
#include "pgbackrest.hpp"

#include <algorithm>
#include <archive.h>
#include <array>
#include <memory>
#include <openssl/sha.h>

namespace pg_ha::cli {

StoredWal::StoredWal(const Repository &repository, RepositoryInfo info)
    : repository_(repository), info_(std::move(info)), path_(archive_path(repository, info_)) {
    if (info_.has_stanza)
        names_ = list_names(repository, path_);
}

bool StoredWal::has(const std::string &name) const { return std::ranges::count(names_, name) > 0; }

std::string StoredWal::text_of(const std::string &name) const {
    return has(name) ? read_repository_file(repository_, path_ + "/" + name).value_or("") : "";
}

const std::map<std::string, std::string> &StoredWal::segments_in(const std::string &directory) {
    const auto [entry, is_new] = directories_.try_emplace(directory);
    const std::string path = path_ + "/" + directory + "/";
    if (is_new && has(directory) && directory.size() == directory_name_length && !is_history_file(directory))
        for (const std::string &file : list_names(repository_, path_ + "/" + directory))
            if (file.find('-') == segment_name_length && !file.ends_with(".tmp"))
                entry->second[file.substr(0, segment_name_length)] = path + file;
    return entry->second;
}

std::map<std::string, std::string> StoredWal::segments_from(const std::string &name) {
    std::map<std::string, std::string> segments;
    for (const std::string &directory : names_)
        if (directory >= name.substr(0, directory_name_length))
            segments.insert(segments_in(directory).lower_bound(name), segments_in(directory).end());
    return segments;
}

std::map<std::string, std::string> StoredWal::segments_on(std::uint32_t timeline) {
    const std::string digits = history_file_name(timeline).substr(0, timeline_digits);
    std::map<std::string, std::string> segments;
    for (const std::string &directory : names_)
        if (directory.starts_with(digits))
            segments.insert(segments_in(directory).begin(), segments_in(directory).end());
    return segments;
}

std::string StoredWal::path_of(const std::string &segment) {
    const std::map<std::string, std::string> &segments = segments_in(segment.substr(0, directory_name_length));
    return segments.contains(segment) ? segments.at(segment) : "";
}

bool is_same_segment(const std::string &path, const std::string &other) {
    const auto name_and_checksum = [](const std::string &whole) {
        const std::string file = whole.substr(whole.rfind('/') + 1);
        return file.substr(0, file.find('.'));
    };
    return !path.empty() && name_and_checksum(path) == name_and_checksum(other);
}

Failure other_history(const Repository &repository, const std::string &file) {
    return Failure("stanza \"" + repository.stanza() + "\" in " + repository.location() + " has another file " + file +
                       ", which another copy of this cluster has archived",
                   "One stanza cannot hold both. Run \"pg_hactl backup setup\" with a new name for --stanza.");
}

// Two restores from different repositories can choose the same number for their timelines.
void require_same_history(const Repository &repository, const RepositoryInfo &info, const Lineage &lineage) {
    StoredWal stored(repository, info);
    for (auto fork = lineage.forks.begin(); fork != lineage.forks.end(); ++fork) {
        const bool is_unreached = fork + 1 != lineage.forks.end() && (fork + 1)->lsn == fork->lsn;
        const std::uint32_t timeline = lineage.child_of(*fork);
        const std::vector<TimelineFork> forks = parse_history(stored.text_of(history_file_name(timeline)));
        if (!is_unreached && !forks.empty() && forks.back() != *fork && !stored.segments_on(timeline).empty())
            throw other_history(repository, history_file_name(timeline));
    }
}

bool has_checksum_of(const std::string &path, std::span<const unsigned char> segment) {
    std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
    ::SHA1(segment.data(), segment.size(), digest.data());
    return path.find(os::to_hex(digest)) != std::string::npos;
}

std::vector<unsigned char> read_stored_segment(const Repository &repository, const std::string &path,
                                               std::uint64_t segment_bytes) {
    const std::string stored = read_repository_file(repository, path).value_or("");
    const std::unique_ptr<::archive, int (*)(::archive *)> reader(::archive_read_new(), ::archive_read_free);
    for (const auto support :
         {::archive_read_support_filter_zstd, ::archive_read_support_filter_gzip, ::archive_read_support_filter_lz4,
          ::archive_read_support_filter_bzip2, ::archive_read_support_format_raw})
        support(reader.get());
    std::vector<unsigned char> segment(segment_bytes);
    ::archive_entry *entry = nullptr;
    if (::archive_read_open_memory(reader.get(), stored.data(), stored.size()) != ARCHIVE_OK ||
        ::archive_read_next_header(reader.get(), &entry) != ARCHIVE_OK ||
        ::archive_read_data(reader.get(), segment.data(), segment.size()) < 0 || !has_checksum_of(path, segment))
        segment.clear();
    return segment;
}

} // namespace pg_ha::cli
