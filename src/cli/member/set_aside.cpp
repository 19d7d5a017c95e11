// SPDX-License-Identifier: PostgreSQL
#include "set_aside.hpp"

#include "client/failure.hpp"
#include "member/kept_data.hpp"
#include "member/replacement.hpp"
#include "os/files.hpp"
#include "os/room.hpp"

#include <filesystem>

namespace pg_ha::cli {

namespace {

constexpr std::string_view aside_suffix = ".before_join";

std::string numbered_suffix(int number) {
    return std::string(aside_suffix) + (number == 1 ? "" : std::to_string(number));
}

int next_number(const std::string &directory) {
    int number = 1;
    while (os::exists(kept_directory(directory, numbered_suffix(number))))
        number++;
    return number;
}

// The data that was set aside to `place`, with its WAL directory if that was set aside as well.
ServerData found_aside(const std::string &place, const std::string &wal_link) {
    const std::string target = os::link_target(wal_link);
    const std::size_t suffix = target.rfind(aside_suffix);
    if (suffix == std::string::npos || target.find('/', suffix) != std::string::npos)
        return {place};
    return {.place = place, .suffix = target.substr(suffix), .outer = {{"pg_wal", target.substr(0, suffix)}}};
}

std::string behind_link(const std::string &path) {
    return os::link_target(path).empty() ? path : std::filesystem::weakly_canonical(path).string();
}

} // namespace

std::string next_aside(const std::string &directory) {
    return kept_directory(directory, numbered_suffix(next_number(directory)));
}

SetAside::SetAside(const std::string &directory, const std::string &wal_directory)
    : directory_(behind_link(directory)), old_{next_aside(directory_)},
      wal_link_(os::link_target(directory + "/pg_wal")) {
    if (const std::string mount_point = find_inner_mount_point(directory_); !mount_point.empty())
        throw Failure("\"" + mount_point + "\" is a file system of its own, so the empty server cannot be set aside",
                      "Stop that server, and mount that disk elsewhere. For the WAL, name a directory on it with "
                      "--waldir.");
    const std::string wal = behind_link(directory + "/pg_wal");
    if (wal_link_.empty() || (!wal_directory.empty() && std::filesystem::weakly_canonical(wal_directory) != wal))
        return;
    if (keeps_data_inside(wal)) // pg_basebackup needs an empty directory
        throw Failure("\"" + wal + "\" is " +
                          (os::is_mount_point(wal) ? "a file system of its own"
                                                   : "in a directory that the server's user cannot write") +
                          ", so the empty server in it cannot be set aside",
                      "Choose an empty or new directory for the WAL with --waldir, such as one on that disk.");
    old_.suffix = numbered_suffix(next_number(wal));
    old_.outer["pg_wal"] = wal;
}

void SetAside::move_back() const {
    old_.install_all(directory_);
    if (!old_.outer.empty())
        os::make_link(wal_link_, directory_ + "/pg_wal");
}

void undo_interrupted_set_aside(const std::string &directory) {
    const std::string real = behind_link(directory);
    const std::string place = next_aside(real);
    found_aside(place, place + ".partial/pg_wal").install_all(real);
}

std::string last_set_aside(const std::string &directory) {
    const std::string real = behind_link(directory);
    const int number = next_number(real) - 1;
    return number == 0 ? "" : kept_directory(real, numbered_suffix(number));
}

bool is_vacated_for_join(const std::string &directory) {
    return os::exists(next_aside(behind_link(directory)) + ".partial") ||
           (!os::exists(directory + "/PG_VERSION") && !last_set_aside(directory).empty());
}

std::string former_wal_directory(const std::string &directory) {
    const std::string aside = last_set_aside(directory);
    return aside.empty() ? "" : found_aside(aside, aside + "/pg_wal").outer["pg_wal"];
}

} // namespace pg_ha::cli
