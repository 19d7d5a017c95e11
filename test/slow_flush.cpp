// SPDX-License-Identifier: PostgreSQL
//
// LD_PRELOAD for servers of a test.  While pg_wal, or pg_ha's state directory, has a file "held", the flush of a file there does
// not end, as on a disk that hangs; while it has a file "asleep", not before somebody wakes the process.  A file "held_new"
// holds fsync(), by which PostgreSQL flushes a new segment; commits use fdatasync().
#include <csignal>
#include <cstdio>
#include <cstring>
#include <dlfcn.h>
#include <initializer_list>
#include <sys/syscall.h>
#include <unistd.h>

static bool has(int fd, const char *file) {
    char link[64], path[4096] = "";
    std::snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (readlink(link, path, sizeof(path) - 16) <= 0)
        return false;
    for (const char *directory : {"/pg_wal/", ".pg_ha/"}) {
        if (char *name = std::strstr(path, directory)) {
            std::strcpy(name + std::strlen(directory), file);
            return access(path, F_OK) == 0;
        }
    }
    return false;
}

// PostgreSQL's own latch begins with this flag.
static bool is_woken() {
    static auto *const latch = static_cast<volatile std::sig_atomic_t **>(dlsym(RTLD_DEFAULT, "MyLatch"));
    return latch && *latch && **latch != 0;
}

extern "C" int fdatasync(int fd) {
    while (has(fd, "held") || (has(fd, "asleep") && !is_woken()))
        usleep(1000);
    return static_cast<int>(syscall(SYS_fdatasync, fd));
}

extern "C" int fsync(int fd) {
    while (has(fd, "held_new"))
        usleep(1000);
    static auto *const next = reinterpret_cast<int (*)(int)>(dlsym(RTLD_NEXT, "fsync"));
    return next(fd);
}
