// SPDX-License-Identifier: PostgreSQL
#include "scratch.hpp"

#include "os/files.hpp"

#include <fcntl.h>
#include <filesystem>
#include <iostream>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr const char *marker = "pg_hactl.scratch";

int lock_directory(const std::string &path) {
    const std::string file = path + "/" + marker;
    if (!os::link_target(path).empty() || (os::exists(path) && !os::exists(file) && !os::entries(path).empty()))
        throw Failure("\"" + path + "\" exists, and is not a copy that pg_hactl has made",
                      "Move it away, or name another place with --directory.");
    os::make_directory(path, 0700);
    Fd lock(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
    if (lock.get() < 0 || ::chmod(path.c_str(), 0700) != 0)
        fail("create", file);
    // The previous holder of the lock may just have removed the file.
    struct stat status = {};
    if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0 || ::fstat(lock.get(), &status) != 0 || status.st_nlink == 0)
        throw ScratchInUse("another pg_hactl is using \"" + path + "\"", "Wait until it has finished.");
    return lock.release();
}

} // namespace

std::string scratch_path(const LocalServer &host, const std::string &parent, const std::string &suffix) {
    const std::string place = parent.empty() ? parent_of(host.directory) : parent;
    if (!std::filesystem::is_directory(place) || ::access(place.c_str(), W_OK | X_OK) != 0)
        throw Failure("\"" + place + "\" is not a directory that the server's user can write to",
                      "Name such a directory with --directory.");
    const std::string real = os::real_path(place);
    if (os::exists(host.directory) && (real + "/").starts_with(os::real_path(host.directory) + "/"))
        throw Failure("\"" + place + "\" is inside the data directory", "Name another directory with --directory.");
    return std::filesystem::path(real) / (std::filesystem::path(host.directory).filename().string() + suffix);
}

Scratch::Scratch(const std::string &path, const Installation &installation)
    : server_(path, path + "/data", installation), lock_(lock_directory(path)) {}

Scratch::~Scratch() {
    if (is_kept_)
        return;
    try {
        clear();
        os::remove_tree(server_.directory());
    } catch (const std::exception &error) {
        std::cerr << "WARNING:  could not remove the copy: " << error.what() << "\n";
    }
}

bool Scratch::has_copy() const { return os::exists(server_.data_directory()); }

void Scratch::clear() {
    server_.discard();
    for (const std::string &name : os::entries(server_.directory()))
        if (name != marker)
            os::remove_tree(server_.directory() + "/" + name);
}

} // namespace pg_ha::cli
