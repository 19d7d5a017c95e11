// SPDX-License-Identifier: PostgreSQL
//
// Replaces the C library's file operations in a test program, to kill a process at one of them and to find missing
// flushes.
#pragma once

#include <gtest/gtest.h>

#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <functional>
#include <map>
#include <sched.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::interruption {

inline constexpr int killed_status = 42;

// 0: no kill is due.
inline int operations_until_kill = 0;

// The step that a killed process reports.
inline int current_step = 0;

// While it exists, it collects the directories that have a new or renamed entry and no flush since.
struct FlushWatch {
    static inline FlushWatch *active = nullptr;

    // Nothing may be unflushed when a rename creates `last`.
    explicit FlushWatch(std::string last = "") : last(std::move(last)) { active = this; }
    ~FlushWatch() { active = nullptr; }
    FlushWatch(const FlushWatch &) = delete;
    FlushWatch &operator=(const FlushWatch &) = delete;

    std::string last;
    std::map<std::pair<dev_t, ino_t>, std::string> unflushed;
};

template <class... Arguments> int file_operation(long call, Arguments... arguments) {
    if (operations_until_kill > 0 && --operations_until_kill == 0)
        ::_exit(killed_status + current_step);
    return static_cast<int>(::syscall(call, arguments...));
}

// This stands for a flush. A kill loses no cached write, so a real flush would only take time.
inline int check_descriptor(int fd) { return std::min(file_operation(SYS_fcntl, fd, F_GETFD), 0); }

inline int note_change(int result, const std::filesystem::path &entry) {
    if (struct stat info = {}; FlushWatch::active && result == 0 && ::stat(entry.parent_path().c_str(), &info) == 0)
        FlushWatch::active->unflushed[{info.st_dev, info.st_ino}] = entry;
    return result;
}

inline void note_flush(int directory, const char *path) {
    if (struct stat info = {}; FlushWatch::active && ::fstatat(directory, path, &info, AT_EMPTY_PATH) == 0)
        FlushWatch::active->unflushed.erase({info.st_dev, info.st_ino});
}

using Steps = std::vector<std::function<void()>>;

// Returns the step in which the process was killed, as a journal would, or the number of steps if they have all ended.
inline std::size_t run_until_killed_at(int operation, const Steps &steps) {
    const pid_t child = ::fork();
    if (child == 0) {
        operations_until_kill = operation;
        try {
            for (const auto &step : steps) {
                step();
                current_step++;
            }
        } catch (const std::exception &) {
            std::abort();
        }
        ::_exit(killed_status + current_step);
    }
    int status = 0;
    ::waitpid(child, &status, 0);
    const bool has_reported = WIFEXITED(status) && WEXITSTATUS(status) >= killed_status;
    EXPECT_TRUE(has_reported) << "a step has failed";
    return has_reported ? static_cast<std::size_t>(WEXITSTATUS(status) - killed_status) : steps.size();
}

inline void run_from(std::size_t first, const Steps &steps) {
    for (std::size_t step = first; step < steps.size(); step++)
        steps[step]();
}

// The mounts of a test end with its process. Returns false if this machine allows none.
inline bool enter_mount_namespace() {
    const std::string user = "0 " + std::to_string(::geteuid()) + " 1";
    const std::string group = "0 " + std::to_string(::getegid()) + " 1";
    if (::unshare(CLONE_NEWNS) != 0) {
        if (::unshare(CLONE_NEWUSER | CLONE_NEWNS) != 0)
            return false;
        std::ofstream("/proc/self/setgroups") << "deny";
        std::ofstream("/proc/self/uid_map") << user;
        std::ofstream("/proc/self/gid_map") << group;
    }
    return ::mount(nullptr, "/", nullptr, MS_REC | MS_PRIVATE, nullptr) == 0;
}

inline bool mount(const char *type, const std::string &path, const std::string &options = "") {
    static const bool may_mount = enter_mount_namespace();
    std::filesystem::create_directories(path);
    return may_mount && ::mount("none", path.c_str(), type, 0, options.c_str()) == 0;
}

} // namespace pg_ha::interruption

// They are weak, so that several files of a program can include them.
// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name, misc-definitions-in-headers)
extern "C" {
[[gnu::weak]] int rename(const char *from, const char *to) noexcept {
    using namespace pg_ha::interruption;
    if (const FlushWatch *watch = FlushWatch::active; watch && watch->last == to && !watch->unflushed.empty())
        ADD_FAILURE() << to << " arrives before " << watch->unflushed.begin()->second << " is durable";
    return note_change(note_change(file_operation(SYS_renameat2, AT_FDCWD, from, AT_FDCWD, to, 0), from), to);
}
[[gnu::weak]] int mkdir(const char *path, mode_t mode) noexcept {
    using namespace pg_ha::interruption;
    return note_change(file_operation(SYS_mkdirat, AT_FDCWD, path, mode), path);
}
[[gnu::weak]] int symlink(const char *target, const char *path) noexcept {
    return pg_ha::interruption::file_operation(SYS_symlinkat, target, AT_FDCWD, path);
}
[[gnu::weak]] int unlink(const char *path) noexcept {
    return pg_ha::interruption::file_operation(SYS_unlinkat, AT_FDCWD, path, 0);
}
[[gnu::weak]] int rmdir(const char *path) noexcept {
    using namespace pg_ha::interruption;
    note_flush(AT_FDCWD, path); // it needs none any more
    return file_operation(SYS_unlinkat, AT_FDCWD, path, AT_REMOVEDIR);
}
[[gnu::weak]] int fsync(int fd) {
    pg_ha::interruption::note_flush(fd, "");
    return pg_ha::interruption::check_descriptor(fd);
}
[[gnu::weak]] int syncfs(int fd) noexcept {
    using namespace pg_ha::interruption;
    if (struct stat info = {}; FlushWatch::active && ::fstat(fd, &info) == 0)
        std::erase_if(FlushWatch::active->unflushed, [&](const auto &one) { return one.first.first == info.st_dev; });
    return check_descriptor(fd);
}
}
// NOLINTEND(readability-inconsistent-declaration-parameter-name, misc-definitions-in-headers)
