// SPDX-License-Identifier: PostgreSQL
#include "files.hpp"

#include "descriptor.hpp"
#include "process.hpp"

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <dirent.h>
#include <fcntl.h>
#include <fstream>
#include <memory>
#include <sstream>
#include <stdio.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace pg_ha::os {

namespace {

int open_file(const std::string &path, int flags, unsigned mode = 0) {
    const int fd = ::open(path.c_str(), flags | O_CLOEXEC, mode);
    if (fd < 0)
        fail("open", path);
    return fd;
}

constexpr std::size_t piece_bytes = 256 * 1024;

bool only_zeros(const char *data, std::size_t size) {
    return size == 0 || (data[0] == 0 && std::memcmp(data, data + 1, size - 1) == 0);
}

void sync(int fd, const std::string &path) {
    if (::fsync(fd) != 0)
        fail("fsync", path);
}

void write_all(int fd, const char *data, std::size_t size, const std::string &path) {
    while (size > 0) {
        const ssize_t n = ::write(fd, data, size);
        if (n < 0 && errno == EINTR)
            continue;
        if (n <= 0)
            fail("write", path);
        data += n;
        size -= static_cast<std::size_t>(n);
    }
}

} // namespace

bool exists(const std::string &path) {
    struct stat info;
    if (::lstat(path.c_str(), &info) == 0)
        return true;
    if (errno != ENOENT && errno != ENOTDIR)
        fail("stat", path);
    return false;
}

std::string existing_part_of(const std::string &path) {
    std::string part = path;
    while (part.size() > 1 && !exists(part))
        part.erase(std::max<std::size_t>(part.rfind('/'), 1));
    return part;
}

std::vector<std::string> entries(const std::string &directory) {
    const std::unique_ptr<DIR, int (*)(DIR *)> opened(::opendir(directory.c_str()), ::closedir);
    if (!opened)
        fail("open directory", directory);
    std::vector<std::string> names;
    while (const dirent *entry = ::readdir(opened.get()))
        if (const std::string name = entry->d_name; name != "." && name != "..")
            names.push_back(name);
    std::sort(names.begin(), names.end());
    return names;
}

std::uint64_t size_of(const std::string &path) {
    struct stat info;
    if (::stat(path.c_str(), &info) != 0)
        fail("stat", path);
    return static_cast<std::uint64_t>(info.st_size);
}

// A running server removes files and directories during the walk.
std::uint64_t tree_bytes(const std::string &directory) {
    std::uint64_t sum = 0;
    if (::access(directory.c_str(), R_OK | X_OK) != 0 && errno == EACCES) // lost+found of a disk
        return 0;
    for (const std::string &name : entries(directory)) {
        const std::string path = directory + "/" + name;
        try {
            struct stat info;
            if (::lstat(path.c_str(), &info) != 0)
                fail("stat", path);
            sum += S_ISDIR(info.st_mode) ? tree_bytes(path) : static_cast<std::uint64_t>(info.st_size);
        } catch (const std::system_error &error) {
            if (error.code() != std::errc::no_such_file_or_directory)
                throw;
        }
    }
    return sum;
}

std::string link_target(const std::string &path) {
    char target[4096];
    const ssize_t length = ::readlink(path.c_str(), target, sizeof target);
    return length <= 0 || length == sizeof target ? "" : std::string(target, static_cast<std::size_t>(length));
}

std::string real_path(const std::string &path) {
    const std::unique_ptr<char, void (*)(void *)> real(::realpath(path.c_str(), nullptr), std::free);
    if (!real)
        fail("follow", path);
    return real.get();
}

std::uint64_t free_bytes(const std::string &directory) {
    struct statvfs info;
    if (::statvfs(directory.c_str(), &info) != 0)
        fail("stat the file system of", directory);
    return static_cast<std::uint64_t>(info.f_bavail) * info.f_frsize;
}

void make_directory(const std::string &path, unsigned mode) {
    if (::mkdir(path.c_str(), mode) != 0 && errno != EEXIST)
        fail("create directory", path);
    sync_directory(parent_of(path));
}

// The space is taken at once, and zeros are not written: the unused end of a WAL segment costs nothing.
void copy_file(const std::string &from, const std::string &to) {
    const std::string temporary = to + ".partial";
    {
        const Fd in(open_file(from, O_RDONLY)), out(open_file(temporary, O_WRONLY | O_CREAT | O_TRUNC, 0600));
        struct stat info;
        if (::fstat(in.get(), &info) != 0 || ::fchmod(out.get(), info.st_mode & 0777) != 0)
            fail("copy the mode of", from);
        const off_t size = info.st_size;
        if (const int error = size == 0 ? 0 : ::posix_fallocate(out.get(), 0, size)) {
            errno = error;
            fail("reserve space for", temporary);
        }
        std::vector<char> buffer(piece_bytes);
        for (off_t at = 0; at < size;) {
            leave_if_stopped();
            const ssize_t n = ::pread(in.get(), buffer.data(), buffer.size(), at);
            if (n < 0 && errno == EINTR)
                continue;
            if (n <= 0)
                fail("read", from);
            if (!only_zeros(buffer.data(), static_cast<std::size_t>(n))) {
                if (::lseek(out.get(), at, SEEK_SET) != at)
                    fail("seek in", temporary);
                write_all(out.get(), buffer.data(), static_cast<std::size_t>(n), temporary);
            }
            at += n;
        }
        sync(out.get(), temporary);
    }
    move(temporary, to);
}

void link_file(const std::string &from, const std::string &to) {
    if (::link(from.c_str(), to.c_str()) != 0 && errno != EEXIST)
        copy_file(from, to);
}

void make_link(const std::string &target, const std::string &path) {
    const std::string temporary = path + ".partial";
    remove_tree(temporary);
    if (::symlink(target.c_str(), temporary.c_str()) != 0)
        fail("create symbolic link", temporary);
    move(temporary, path);
}

void write_file(const std::string &path, const std::string &text) {
    const std::string temporary = path + ".partial";
    remove_tree(temporary); // never written to, for it may be somebody's link to another file
    {
        const Fd out(open_file(temporary, O_WRONLY | O_CREAT | O_EXCL, 0600));
        write_all(out.get(), text.data(), text.size(), temporary);
        sync(out.get(), temporary);
    }
    move(temporary, path);
}

std::string read_text(const std::string &path) {
    std::ifstream in(path);
    std::stringstream text;
    text << in.rdbuf();
    return text.str();
}

std::string read_whole_file(const std::string &path) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    struct stat status = {};
    if (file.get() < 0 || ::fstat(file.get(), &status) != 0)
        fail("open file", path);
    return read_up_to(file.get(), static_cast<std::size_t>(status.st_size), path);
}

std::string read_for_edit(const std::string &path) { return exists(path) ? read_whole_file(path) : ""; }

void move_loosely(const std::string &from, const std::string &to) {
    if (::rename(from.c_str(), to.c_str()) != 0)
        fail("rename \"" + from + "\" to", to);
}

void move(const std::string &from, const std::string &to) {
    move_loosely(from, to);
    sync_directory(parent_of(to));
    if (parent_of(from) != parent_of(to))
        sync_directory(parent_of(from));
}

void remove_tree(const std::string &path) {
    struct stat info;
    if (::lstat(path.c_str(), &info) != 0) {
        if (errno == ENOENT)
            return;
        fail("stat", path);
    }
    if (S_ISDIR(info.st_mode)) {
        for (const std::string &name : entries(path))
            remove_tree(path + "/" + name);
        if (::rmdir(path.c_str()) != 0 && errno != ENOENT)
            fail("remove directory", path);
    } else if (::unlink(path.c_str()) != 0 && errno != ENOENT) {
        fail("remove", path);
    }
}

void sync_file(const std::string &path) {
    const Fd fd(open_file(path, O_RDONLY));
    sync(fd.get(), path);
}

void sync_directory(const std::string &path) {
    const Fd fd(open_file(path, O_RDONLY | O_DIRECTORY));
    sync(fd.get(), path);
}

} // namespace pg_ha::os
