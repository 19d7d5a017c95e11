// SPDX-License-Identifier: PostgreSQL
#include "child.hpp"

#include "shmem.hpp"

extern "C" {
#include "postgres.h"
#include "miscadmin.h"
#include "storage/ipc.h"
}

#include <cstdio>
#include <initializer_list>
#include <memory>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha {

namespace {

void leave_at_once(int) {
    _exit(0);
}

} // namespace

// The parent's handlers set its latch, and its death must not leave a process that holds the old shared memory.
void forget_parent(pid_t parent) {
    on_exit_reset();
    MyProcPid = getpid();
    for (const int number : {SIGHUP, SIGINT, SIGUSR1, SIGUSR2, SIGALRM, SIGPIPE, SIGURG})
        signal(number, SIG_IGN);
    signal(SIGCHLD, SIG_DFL);
    signal(SIGTERM, SIG_DFL);
    signal(SIGQUIT, leave_at_once);
    sigset_t blocked;
    sigemptyset(&blocked);
    sigaddset(&blocked, SIGTERM);
    sigprocmask(SIG_SETMASK, &blocked, nullptr);
    if (prctl(PR_SET_PDEATHSIG, SIGQUIT) != 0 || getppid() != parent)
        _exit(0);
}

void make_shared_memory_read_only() {
#ifdef PG_HAVE_8BYTE_SINGLE_COPY_ATOMICITY // elsewhere PostgreSQL reads such a number by exchanging it
    std::unique_ptr<std::FILE, int (*)(std::FILE *)> maps(std::fopen("/proc/self/maps", "r"), std::fclose);
    const auto wanted = reinterpret_cast<unsigned long>(shared);
    char line[512];
    unsigned long from = 0, to = 0;
    while (maps && std::fgets(line, sizeof(line), maps.get()) != nullptr)
        if (std::sscanf(line, "%lx-%lx", &from, &to) == 2 && from <= wanted && wanted < to) {
            if (mprotect(reinterpret_cast<void *>(from), to - from, PROT_READ) == 0)
                return;
            break;
        }
    throw std::system_error(errno, std::generic_category(), "could not protect shared memory");
#endif
}

} // namespace pg_ha
