// SPDX-License-Identifier: PostgreSQL
//
// LD_PRELOAD for the servers of test/soak/chaos.pl.  A server works in its data directory, and files in the directory
// DATA.faults beside it say what is broken:
//   disk         writes and flushes of WAL and of pg_ha's state fail with this errno
//   no-fallocate posix_fallocate() fails with this errno
//   no-fork      no process can be started
//   no-names     names that end in .test, which otherwise mean 127.0.0.1, cannot be resolved
//   clock-ahead  the time of day is so many seconds ahead, or behind if that is negative
#include <atomic>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <ctime>
#include <dlfcn.h>
#include <fcntl.h>
#include <netdb.h>
#include <string_view>
#include <sys/syscall.h>
#include <sys/time.h>
#include <unistd.h>

// What the file says, or 0.  Leaves errno as it was: who asks for the time does not expect it to change.
static long fault(const char *name) {
    const int before = errno;
    char path[4096], text[32] = "";
    if (getcwd(path, sizeof(path) - 32)) {
        std::strcat(std::strcat(path, ".faults/"), name);
        const int fd = open(path, O_RDONLY | O_CLOEXEC);
        if (fd >= 0) {
            if (read(fd, text, sizeof(text) - 1) < 0)
                text[0] = '\0';
            close(fd);
        }
    }
    errno = before;
    return std::atol(text);
}

template <class Function> static Function next(const char *name) { return reinterpret_cast<Function>(dlsym(RTLD_NEXT, name)); }

// ---- the disk ----------------------------------------------------------------------------------------

static bool fails(int fd) {
    const long error = fault("disk");
    if (error == 0)
        return false;
    char link[64], path[4096] = "";
    std::snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof(path) - 1) <= 0 || (!std::strstr(path, "/pg_wal/") && !std::strstr(path, ".pg_ha/")))
        return false;
    errno = static_cast<int>(error);
    return true;
}

extern "C" int fdatasync(int fd) {
    static const auto real = next<int (*)(int)>("fdatasync");
    return fails(fd) ? -1 : real(fd);
}
extern "C" int fsync(int fd) {
    static const auto real = next<int (*)(int)>("fsync");
    return fails(fd) ? -1 : real(fd);
}
extern "C" ssize_t pwrite64(int fd, const void *bytes, size_t count, off64_t offset) {
    static const auto real = next<ssize_t (*)(int, const void *, size_t, off64_t)>("pwrite64");
    return fails(fd) ? -1 : real(fd, bytes, count, offset);
}
extern "C" ssize_t pwrite(int fd, const void *bytes, size_t count, off_t offset) { return pwrite64(fd, bytes, count, offset); }

extern "C" int posix_fallocate(int fd, off_t offset, off_t length) {
    static const auto real = next<int (*)(int, off_t, off_t)>("posix_fallocate");
    const long error = fault("no-fallocate");
    return error != 0 ? static_cast<int>(error) : real(fd, offset, length);
}

// ---- processes ----------------------------------------------------------------------------------------

extern "C" pid_t fork() noexcept {
    static const auto real = next<pid_t (*)()>("fork");
    if (fault("no-fork") == 0)
        return real();
    errno = EAGAIN;
    return -1;
}

// ---- the name service --------------------------------------------------------------------------------

extern "C" int getaddrinfo(const char *host, const char *service, const addrinfo *hints, addrinfo **found) {
    static const auto real = next<decltype(&getaddrinfo)>("getaddrinfo");
    if (host == nullptr || !std::string_view(host).ends_with(".test"))
        return real(host, service, hints, found);
    return fault("no-names") != 0 ? EAI_AGAIN : real("127.0.0.1", service, hints, found);
}

// ---- the time of day ----------------------------------------------------------------------------------

// Servers ask for the time thousands of times a second, so the file is read every 50 ms.
static long seconds_ahead() {
    static std::atomic<long> ahead{0}, looked_ms{0};
    timespec now{};
    syscall(SYS_clock_gettime, CLOCK_MONOTONIC_COARSE, &now);
    const long ms = now.tv_sec * 1000 + now.tv_nsec / 1000000;
    if (ms - looked_ms >= 50) {
        looked_ms = ms;
        ahead = fault("clock-ahead");
    }
    return ahead;
}

extern "C" int clock_gettime(clockid_t clock, timespec *result) noexcept {
    static const auto real = next<int (*)(clockid_t, timespec *)>("clock_gettime");
    const int status = real(clock, result);
    if (status == 0 && clock == CLOCK_REALTIME)
        result->tv_sec += seconds_ahead();
    return status;
}
extern "C" int gettimeofday(timeval *result, void *) noexcept {
    timespec now{};
    clock_gettime(CLOCK_REALTIME, &now);
    *result = {now.tv_sec, now.tv_nsec / 1000};
    return 0;
}
extern "C" std::time_t time(std::time_t *result) noexcept {
    timespec now{};
    clock_gettime(CLOCK_REALTIME, &now);
    if (result)
        *result = now.tv_sec;
    return now.tv_sec;
}
