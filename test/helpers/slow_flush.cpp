// SPDX-License-Identifier: PostgreSQL
//
// LD_PRELOAD for servers of a test.  While pg_wal, or pg_ha's state directory, has a file "held", the flush of a file there does
// not end, as on a disk that hangs; while it has a file "asleep", not before somebody wakes the process.  A file "held_new"
// holds fsync(), by which PostgreSQL flushes a new segment; commits use fdatasync().
//
// While the file that PG_HA_FLUSH_DELAY names exists, every flush of any file first waits for the number of milliseconds in it.
// If PG_HA_FLUSH_DIRECTORY is set, only the flushes in that directory wait.
#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <fcntl.h>
#include <initializer_list>
#include <sched.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

static bool read_path(int fd, char (&path)[4096]) {
    char link[64];
    std::snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof(path) - 16) > 0;
}

static bool is_in(int fd, const char *directory) {
    char path[4096] = "";
    return read_path(fd, path) && std::strncmp(path, directory, std::strlen(directory)) == 0;
}

static bool has(int fd, const char *file) {
    char path[4096] = "";
    if (!read_path(fd, path))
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

static int sleep_in_child(void *time) { return static_cast<int>(syscall(SYS_nanosleep, time, nullptr)); }

// The kernel shows a process that waits for its vfork() child as it shows one that waits for a disk.
static void delay(int fd) {
    static const char *const path = std::getenv("PG_HA_FLUSH_DELAY");
    static const char *const directory = std::getenv("PG_HA_FLUSH_DIRECTORY");
    const int file = path && (!directory || is_in(fd, directory)) ? open(path, O_RDONLY) : -1;
    if (file < 0)
        return;
    char text[16] = "";
    const long ms = read(file, text, sizeof(text) - 1) > 0 ? std::atol(text) : 0;
    close(file);
    timespec time = {ms / 1000, ms % 1000 * 1000000};
    alignas(16) char stack[16384];
    sigset_t all, before;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    if (const pid_t child = clone(sleep_in_child, stack + sizeof(stack), CLONE_VM | CLONE_VFORK | CLONE_FILES, &time); child > 0)
        waitpid(child, nullptr, __WCLONE);
    pthread_sigmask(SIG_SETMASK, &before, nullptr);
}

extern "C" int syncfs(int fd) noexcept {
    delay(fd);
    return static_cast<int>(syscall(SYS_syncfs, fd));
}

extern "C" int fdatasync(int fd) {
    delay(fd);
    while (has(fd, "held") || (has(fd, "asleep") && !is_woken()))
        usleep(1000);
    return static_cast<int>(syscall(SYS_fdatasync, fd));
}

extern "C" int fsync(int fd) {
    delay(fd);
    while (has(fd, "held_new"))
        usleep(1000);
    static auto *const next = reinterpret_cast<int (*)(int)>(dlsym(RTLD_NEXT, "fsync"));
    return next(fd);
}
