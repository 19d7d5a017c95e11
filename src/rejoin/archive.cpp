// SPDX-License-Identifier: PostgreSQL
#include "archive.hpp"

#include "os/files.hpp"
#include "os/process.hpp"

#include <stdexcept>

namespace pg_ha::rejoin {

std::string parse_missing_segment(const std::string &output) {
    const std::string before = "could not open file \"", after = "\": No such file or directory",
                      directory = "/pg_wal/";
    const std::size_t at = output.find(before), end = output.find(after, at);
    if (at == std::string::npos || end == std::string::npos)
        return "";
    const std::string path = output.substr(at + before.size(), end - at - before.size());
    const std::size_t at_name = path.rfind(directory);
    const std::string name = at_name == std::string::npos ? "" : path.substr(at_name + directory.size());
    // The other server may have said this, and a shell gets the name.
    return name.size() == 24 && name.find_first_not_of("0123456789ABCDEF") == std::string::npos ? name : "";
}

std::string fill_restore_command(const std::string &command, const std::string &file, const std::string &path) {
    std::string filled;
    for (std::size_t i = 0; i < command.size(); i++) {
        const char next = command[i] == '%' && i + 1 < command.size() ? command[i + 1] : '\0';
        if (next == 'f')
            filled += file;
        else if (next == 'p')
            filled += path;
        else if (next == 'r')
            filled += std::string(24, '0'); // the oldest file that is needed: PostgreSQL says so when it does not know
        else if (next == '%')
            filled += '%';
        else {
            filled += command[i];
            continue;
        }
        i++;
    }
    return filled;
}

std::chrono::seconds restore_patience(std::uint64_t segment_bytes) {
    return std::chrono::seconds(60 + (segment_bytes >> 20));
}

void restore_segment(const std::string &command, const std::string &file, const std::string &wal,
                     std::uint64_t segment_bytes, std::chrono::seconds patience) {
    const std::string path = wal + "/pg_ha.restored";
    os::remove_tree(path);
    const os::Ran ran =
        os::run({"/bin/sh", "-c", fill_restore_command(command, file, path)}, os::Echo::on, {}, os::Family::group, patience);
    const std::uint64_t bytes = os::exists(path) ? os::size_of(path) : 0;
    if (ran.status == 0 && bytes == segment_bytes) {
        os::sync_file(path);
        return os::move(path, wal + "/" + file);
    }
    os::remove_tree(path);
    throw std::runtime_error("restore_command did not restore " + file + ": " +
                             (ran.status != 0 ? os::last_lines(ran.output.empty() ? "it failed" : ran.output)
                                              : "its file has " + std::to_string(bytes) + " bytes"));
}

} // namespace pg_ha::rejoin
