// SPDX-License-Identifier: PostgreSQL
#include "configuration_file.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"

#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {
inline namespace member_files {

namespace {

// The space is reserved first, so that a full disk cannot leave half a file.
void write_in_place(const std::string &file, const std::string &text) {
    const Fd fd(::open(file.c_str(), O_WRONLY | O_CLOEXEC));
    const auto size = static_cast<off_t>(text.size());
    if (fd.get() < 0)
        fail("write", file);
    errno = size > 0 ? ::posix_fallocate(fd.get(), 0, size) : 0;
    if (errno != 0 || !write_at(fd.get(), text, 0) || ::ftruncate(fd.get(), size) != 0 || ::fsync(fd.get()) != 0)
        fail("write", file);
}

} // namespace

void write_configuration(const std::string &file, const std::string &text) {
    if (!os::exists(file))
        return os::write_file(file, text);
    struct stat info {};
    const std::string place = os::real_path(file);
    if (::stat(place.c_str(), &info) != 0)
        fail("access", place);
    // A new file would have another owner or group, or cannot be made there.
    if (info.st_uid != ::geteuid() || (info.st_gid != ::getegid() && ::group_member(info.st_gid) == 0) ||
        ::access(parent_of(place).c_str(), W_OK) != 0)
        return write_in_place(place, text);
    os::write_file(place, text);
    if (::chown(place.c_str(), info.st_uid, info.st_gid) != 0 || ::chmod(place.c_str(), info.st_mode & 0777) != 0)
        fail("change the mode of", place);
}

} // namespace member_files
} // namespace pg_ha
