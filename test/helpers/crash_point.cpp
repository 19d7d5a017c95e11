// SPDX-License-Identifier: PostgreSQL
//
// LD_PRELOAD for the servers of a test: stops a process at an exact file operation, so that t/lib/clusters/PgHaCrash.pm
// can kill the server there. The file DATA.crash beside the data directory holds the rule, in one line:
//
//   before|after CALL NUMBER PROCESS PATH
//
// CALL is rename (PATH is the new name), fsync, write, allocate or unlink. PROCESS and PATH are shell patterns for the
// process title and the absolute path. Each matching call of any process appends one byte to DATA.crash.count. The
// call with that NUMBER, and each later one, creates DATA.crash.reached and never returns.
#include <array>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

namespace {

using Text = std::array<char, PATH_MAX>;

// A file by its descriptor or by its name.
struct File {
    int fd = -1;
    const char *name = nullptr;
};

Text read_text(const char *path) {
    Text text{};
    if (const int fd = open(path, O_RDONLY | O_CLOEXEC); fd >= 0) {
        if (read(fd, text.data(), text.size() - 1) < 0)
            text[0] = '\0';
        close(fd);
    }
    return text;
}

// A server works in its data directory.
Text data_directory_and(const char *separator, const char *rest) {
    Text directory{}, path{};
    if (getcwd(directory.data(), directory.size()) == nullptr ||
        std::snprintf(path.data(), path.size(), "%s%s%s", directory.data(), separator, rest) < 0)
        path[0] = '\0';
    return path;
}

Text path_of(File file) {
    Text link{}, path{};
    if (file.name != nullptr && file.name[0] != '/')
        return data_directory_and("/", file.name);
    if (file.name != nullptr)
        std::strncpy(path.data(), file.name, path.size() - 1);
    else if (std::snprintf(link.data(), link.size(), "/proc/self/fd/%d", file.fd) < 0 ||
             readlink(link.data(), path.data(), path.size() - 1) < 0)
        path[0] = '\0';
    return path;
}

// Returns the new size of the file.
long append_byte(const char *suffix) {
    const int fd = open(data_directory_and(".crash", suffix).data(), O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
    if (fd < 0)
        return 0;
    const long size = syscall(SYS_write, fd, ".", 1) == 1 ? lseek(fd, 0, SEEK_CUR) : 0;
    close(fd);
    return size;
}

enum class Stop : char { never, before, after };

Stop where_to_stop(const char *call, File file) {
    Text rule = read_text(data_directory_and(".crash", "").data());
    std::array<const char *, 5> words{};
    char *rest = rule.data();
    for (const char *&word : words)
        if (word = strsep(&rest, " \n"); word == nullptr)
            return Stop::never;
    const auto [when, wanted, number, process, path] = words;
    if (std::strcmp(wanted, call) != 0 || fnmatch(path, path_of(file).data(), 0) != 0 ||
        fnmatch(process, read_text("/proc/self/cmdline").data(), 0) != 0 ||
        append_byte(".count") < std::strtol(number, nullptr, 10))
        return Stop::never;
    return std::strcmp(when, "after") == 0 ? Stop::after : Stop::before;
}

[[noreturn]] void stop() {
    append_byte(".reached");
    for (;;)
        pause();
}

template <class Result, class... Arguments>
Result intercept(const char *symbol, const char *call, File file, Arguments... arguments) {
    const int error = errno;
    const Stop where = where_to_stop(call, file);
    if (where == Stop::before)
        stop();
    const auto next = reinterpret_cast<Result (*)(Arguments...)>(dlsym(RTLD_NEXT, symbol));
    errno = error;
    const Result result = next(arguments...);
    if (where == Stop::after)
        stop();
    return result;
}

} // namespace

extern "C" {
int rename(const char *from, const char *to) noexcept {
    return intercept<int>("rename", "rename", {.name = to}, from, to);
}
int unlink(const char *name) noexcept { return intercept<int>("unlink", "unlink", {.name = name}, name); }
int fsync(int fd) { return intercept<int>("fsync", "fsync", {fd}, fd); }
int fdatasync(int fd) { return intercept<int>("fdatasync", "fsync", {fd}, fd); }
int syncfs(int fd) noexcept { return intercept<int>("syncfs", "fsync", {fd}, fd); }
int posix_fallocate(int fd, off_t offset, off_t length) {
    return intercept<int>("posix_fallocate", "allocate", {fd}, fd, offset, length);
}
int posix_fallocate64(int fd, off64_t offset, off64_t length) {
    return intercept<int>("posix_fallocate64", "allocate", {fd}, fd, offset, length);
}
ssize_t write(int fd, const void *bytes, size_t count) {
    return intercept<ssize_t>("write", "write", {fd}, fd, bytes, count);
}
ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) {
    return intercept<ssize_t>("pwrite", "write", {fd}, fd, bytes, count, offset);
}
ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
    return intercept<ssize_t>("pwrite64", "write", {fd}, fd, bytes, count, offset);
}
ssize_t pwritev(int fd, const iovec *parts, int count, off_t offset) {
    return intercept<ssize_t>("pwritev", "write", {fd}, fd, parts, count, offset);
}
}
