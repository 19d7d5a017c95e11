// SPDX-License-Identifier: PostgreSQL
#include "replace_file.hpp"

#include "content.hpp"
#include "os/descriptor.hpp"
#include "os/room.hpp"

#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::config {

namespace {

[[noreturn]] void refuse_replacement(const std::string &path, int error) {
    throw Refusal("could not replace file " + in_quotes(path) + ": " + std::strerror(error), "",
                  "The server's user must own the file and be able to create files in its directory.");
}

} // namespace

Replacement::Replacement(const std::string &path, const std::string &text, mode_t mode) {
    char resolved[PATH_MAX];
    target_ = realpath(path.c_str(), resolved) != nullptr ? resolved : path;
    temporary_ = target_ + ".pg_ha_new";
    if (os::is_mount_point(target_)) // as a container may have it
        refuse_replacement(target_, EBUSY);
    struct stat old = {};
    const bool exists = stat(target_.c_str(), &old) == 0;
    (void)unlink(temporary_.c_str());
    const Fd file(open(temporary_.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (file.get() >= 0 && (!exists || fchown(file.get(), old.st_uid, old.st_gid) == 0) &&
        fchmod(file.get(), exists ? old.st_mode & 07777 : mode) == 0 && write_at(file.get(), text, 0) &&
        fsync(file.get()) == 0)
        return;
    const int error = errno;
    (void)unlink(temporary_.c_str());
    refuse_replacement(target_, error);
}

Replacement::~Replacement() { (void)unlink(temporary_.c_str()); }

void Replacement::commit() {
    if (std::rename(temporary_.c_str(), target_.c_str()) != 0 || !sync_directory(parent_of(target_)))
        refuse_replacement(target_, errno);
}

} // namespace pg_ha::config
