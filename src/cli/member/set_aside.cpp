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

std::string numbered_aside(const std::string &directory, int number) {
    return kept_directory(directory, std::string(aside_suffix) + (number == 1 ? "" : std::to_string(number)));
}

int asides_of(const std::string &directory) {
    int count = 0;
    while (os::exists(numbered_aside(directory, count + 1)))
        count++;
    return count;
}

std::string next_aside(const std::string &directory) { return numbered_aside(directory, asides_of(directory) + 1); }

std::string behind_link(const std::string &path) {
    return os::link_target(path).empty() ? path : std::filesystem::weakly_canonical(path).string();
}

} // namespace

SetAside::SetAside(const std::string &directory, const std::string &wal_directory)
    : directory_(behind_link(directory)), place_(next_aside(directory_)),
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
    wal_ = wal;
    wal_place_ = next_aside(wal);
}

void SetAside::move() const {
    set_contents_aside(directory_, place_);
    if (wal_.empty())
        return;
    set_contents_aside(wal_, wal_place_);
    os::make_link(wal_place_, place_ + "/pg_wal");
}

void SetAside::move_back() const {
    if (!wal_.empty()) {
        move_contents_in(wal_place_, wal_);
        if (os::exists(place_))
            os::make_link(wal_, place_ + "/pg_wal");
    }
    move_contents_in(place_, directory_);
    if (!wal_.empty())
        os::make_link(wal_link_, directory_ + "/pg_wal");
}

void undo_interrupted_set_aside(const std::string &directory) {
    const std::string real = behind_link(directory);
    move_contents_in(next_aside(real), real);
}

std::string last_set_aside(const std::string &directory) {
    const std::string real = behind_link(directory);
    const int count = asides_of(real);
    return count == 0 ? "" : numbered_aside(real, count);
}

std::string former_wal_directory(const std::string &directory) {
    const std::string aside = last_set_aside(directory);
    const std::string target = aside.empty() ? "" : os::link_target(aside + "/pg_wal");
    const std::size_t suffix = target.rfind(aside_suffix);
    return suffix == std::string::npos ? "" : target.substr(0, suffix);
}

} // namespace pg_ha::cli
