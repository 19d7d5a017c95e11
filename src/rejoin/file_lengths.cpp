// SPDX-License-Identifier: PostgreSQL
//
// The file begins with a line that names the rejoin. Each entry is a length, a space, a path and a zero byte.
#include "file_lengths.hpp"

#include "member/server_data.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <filesystem>
#include <map>
#include <sstream>

namespace pg_ha::rejoin {

namespace {

// By the path below the data directory.
using FileLengths = std::map<std::string, std::uint64_t>;

std::string lengths_file(const Places &places) { return places.state + "/rejoin.lengths"; }

// A downgrade may leave the file of an earlier rejoin behind.
std::string lengths_header(const RejoinJournal &journal) { return "began_at " + std::to_string(journal.began_at); }

// Follows the link at the top, but no other: they may lead to files that are not this server's.
void measure_files(const std::string &data, const std::filesystem::path &directory, FileLengths &lengths) {
    for (const auto &entry : std::filesystem::recursive_directory_iterator(
             directory, std::filesystem::directory_options::skip_permission_denied)) {
        os::leave_if_stopped();
        if (!entry.is_symlink() && entry.is_regular_file())
            lengths[entry.path().string().substr(data.size())] = entry.file_size();
    }
}

// Includes pg_wal and the tablespaces. The link to a tablespace has the length 0.
FileLengths measure_data_directory(const std::string &data) {
    FileLengths lengths;
    measure_files(data, data, lengths);
    measure_files(data, data + "/pg_wal", lengths);
    for (const auto &tablespace : std::filesystem::directory_iterator(data + "/pg_tblspc")) {
        if (!tablespace.is_symlink() || !tablespace.is_directory())
            continue;
        lengths[tablespace.path().string().substr(data.size())] = 0;
        for (const std::string &version : directories_of_version(tablespace.path(), major_version_of(data)))
            measure_files(data, tablespace.path() / version, lengths);
    }
    return lengths;
}

// With the link in place, the next pg_rewind would also remove other files from the tablespace's directory.
void remove_new_file(const std::string &data, const std::filesystem::path &path) {
    if (std::filesystem::is_symlink(path))
        remove_directories_of_version(path, major_version_of(data));
    os::remove_tree(path);
}

} // namespace

void record_file_lengths(const Places &places, const RejoinJournal &journal) {
    std::string text = lengths_header(journal) + "\n";
    for (const auto &[path, length] : measure_data_directory(places.hidden))
        text.append(std::to_string(length)).append(" ").append(path).push_back('\0');
    os::write_file(lengths_file(places), text);
}

// The changes need no flush. If the power fails again, the next call repeats them.
bool restore_file_lengths(const Places &places, const RejoinJournal &journal) {
    std::istringstream in(os::read_for_edit(lengths_file(places)));
    if (std::string header; !std::getline(in, header) || header != lengths_header(journal))
        return false;
    FileLengths recorded;
    while (in.peek() != std::istringstream::traits_type::eof()) {
        std::uint64_t length = 0;
        std::string path;
        if (!(in >> length) || in.get() != ' ' || !std::getline(in, path, '\0') || in.eof())
            return false;
        recorded[path] = length;
    }
    for (const auto &[path, length] : measure_data_directory(places.hidden)) {
        const auto before = recorded.find(path);
        if (before == recorded.end())
            remove_new_file(places.hidden, places.hidden + path);
        else if (length > before->second)
            std::filesystem::resize_file(places.hidden + path, before->second);
    }
    return true;
}

void forget_file_lengths(const Places &places) { os::remove_tree(lengths_file(places)); }

} // namespace pg_ha::rejoin
