// SPDX-License-Identifier: PostgreSQL
#include "set_aside.hpp"

#include "client/failure.hpp"
#include "member/kept_data.hpp"
#include "member/replacement.hpp"
#include "os/files.hpp"

#include <filesystem>

namespace pg_ha::cli {

namespace {

constexpr std::string_view aside_suffix = ".before_join";

std::string numbered_aside(const std::string &directory, int number, const char *more = "") {
    return kept_directory(directory, std::string(aside_suffix) + (number == 1 ? "" : std::to_string(number)) + more);
}

int asides_of(const std::string &directory) {
    int count = 0;
    while (os::exists(numbered_aside(directory, count + 1)))
        count++;
    return count;
}

std::string next_aside(const std::string &directory) { return numbered_aside(directory, asides_of(directory) + 1); }

// The contents are collected here, so that a later run can tell that the move was interrupted.
std::string unfinished_aside(const std::string &directory) {
    return numbered_aside(directory, asides_of(directory) + 1, ".partial");
}

std::string behind_link(const std::string &path) {
    return os::link_target(path).empty() ? path : std::filesystem::weakly_canonical(path).string();
}

void move_contents_aside(const std::string &directory) {
    const std::string unfinished = unfinished_aside(directory);
    make_kept_directory(unfinished);
    take_everything_out(directory, unfinished);
    os::move(unfinished, unfinished.substr(0, unfinished.rfind('.')));
}

void move_contents_back(const std::string &place, const std::string &directory) {
    if (!os::exists(place))
        return;
    os::make_directory(directory, 0700);
    if (!contents_of(directory).empty())
        throw Failure("\"" + directory + "\" is not empty, so its former contents stay in \"" + place + "\"");
    put_everything_in(place, directory);
    remove_kept_directory(place);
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
        throw Failure("\"" + wal + "\" is a file system of its own, or its parent is not writable, so the WAL of the " +
                          "empty server cannot be set aside",
                      "Choose an empty or new directory for the WAL with --waldir, such as one on that disk.");
    wal_ = wal;
    wal_place_ = next_aside(wal);
}

void SetAside::move() const {
    move_contents_aside(directory_);
    if (wal_.empty())
        return;
    move_contents_aside(wal_);
    os::make_link(wal_place_, place_ + "/pg_wal");
}

void SetAside::move_back() const {
    finish_set_aside(directory_);
    if (!wal_.empty()) {
        finish_set_aside(wal_);
        move_contents_back(wal_place_, wal_);
    }
    move_contents_back(place_, directory_);
    if (!wal_.empty())
        os::make_link(wal_link_, directory_ + "/pg_wal");
}

void finish_set_aside(const std::string &directory) {
    if (const std::string real = behind_link(directory); os::exists(unfinished_aside(real)))
        move_contents_aside(real);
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
