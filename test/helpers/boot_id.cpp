// SPDX-License-Identifier: PostgreSQL
//
// LD_PRELOAD for the servers of t/lib/clusters/PgHaPower.pm: the kernel's boot ID is read from the file that
// PG_HA_BOOT_ID names, so that one server can be rebooted.
#include <cstdarg>
#include <cstdlib>
#include <cstring>
#include <dlfcn.h>
#include <linux/fcntl.h>

extern "C" int open(const char *path, int flags, ...) {
    static const auto next = reinterpret_cast<int (*)(const char *, int, ...)>(dlsym(RTLD_NEXT, "open"));
    va_list arguments;
    va_start(arguments, flags);
    const bool creates = (flags & O_CREAT) != 0 || (flags & O_TMPFILE) == O_TMPFILE;
    const unsigned mode = creates ? va_arg(arguments, unsigned) : 0;
    va_end(arguments);
    const char *file = std::strcmp(path, "/proc/sys/kernel/random/boot_id") == 0 ? getenv("PG_HA_BOOT_ID") : nullptr;
    return next(file != nullptr ? file : path, flags, mode);
}
