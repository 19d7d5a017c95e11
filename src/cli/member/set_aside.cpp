// SPDX-License-Identifier: PostgreSQL
#include "set_aside.hpp"

#include "client/failure.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/room.hpp"

#include <filesystem>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::string_view aside_suffix = ".before_join";

std::string numbered_aside(const std::string &directory, int number) {
    return directory + std::string(aside_suffix) + (number == 1 ? "" : std::to_string(number));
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

void check_can_rename(const std::string &directory, const std::string &hint) {
    const std::string consequence = ", so the empty server in it cannot be set aside";
    if (os::is_mount_point(directory))
        throw Failure("\"" + directory + "\" is a file system of its own" + consequence, hint);
    if (::access(parent_of(directory).c_str(), W_OK | X_OK) != 0)
        throw Failure("\"" + directory + "\" is in a directory that the server's user cannot write" + consequence,
                      hint);
}

// On the overlay of a container, mv may have to copy.
void rename_directory(const std::string &from, const std::string &to) {
    const os::Ran ran = os::run({"/usr/bin/env", "mv", "-T", from, to}, os::Echo::off);
    if (ran.status != 0)
        throw Failure("could not rename \"" + from + "\": " + os::last_lines(ran.output));
}

} // namespace

SetAside::SetAside(const std::string &directory, const std::string &wal_directory)
    : directory_(behind_link(directory)), place_(next_aside(directory_)), is_linked_(directory_ != directory),
      wal_link_(os::link_target(directory + "/pg_wal")) {
    const std::string wal = behind_link(directory + "/pg_wal");
    const bool is_outside = !wal_link_.empty() || os::is_mount_point(wal);
    const std::string hint = "Stop that server, remove what is in the directory, and run the same command again";
    check_can_rename(directory_, hint + (is_outside ? " with --waldir." : "."));
    if (!is_outside || (!wal_directory.empty() && std::filesystem::weakly_canonical(wal_directory) != wal))
        return;
    check_can_rename(wal, "Choose an empty or new directory for the WAL with --waldir, such as one on that disk.");
    wal_ = wal;
    wal_place_ = next_aside(wal);
}

void SetAside::move() const {
    rename_directory(directory_, place_);
    if (is_linked_)
        os::make_directory(directory_, 0700);
    if (wal_.empty())
        return;
    rename_directory(wal_, wal_place_);
    os::make_link(wal_place_, place_ + "/pg_wal");
}

void SetAside::move_back() const {
    if (!wal_.empty() && os::exists(wal_place_)) {
        rename_directory(wal_place_, wal_);
        os::make_link(wal_link_, place_ + "/pg_wal");
    }
    if (os::exists(place_))
        rename_directory(place_, directory_);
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
