// SPDX-License-Identifier: PostgreSQL
#include "child.hpp"

#include "shmem.hpp"

extern "C" {
#include "postgres.h"
#include "miscadmin.h"
#include "storage/ipc.h"
}

#include <algorithm>
#include <cstdio>
#include <fcntl.h>
#include <initializer_list>
#include <memory>
#include <signal.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <system_error>

namespace pg_ha {

namespace {

void leave_at_once(int) {
    _exit(0);
}

// The child returns with all signals blocked.
pid_t fork_without_signals() {
    sigset_t all, before;
    sigfillset(&all);
    sigprocmask(SIG_SETMASK, &all, &before);
    const pid_t child = fork();
    if (child != 0)
        sigprocmask(SIG_SETMASK, &before, nullptr);
    return child;
}

// Without setenv(), because another thread may be reading the environment.
std::vector<std::string> environment_with(const std::vector<std::string> &changes) {
    const auto name_of = [](std::string_view variable) { return variable.substr(0, variable.find('=')); };
    std::vector<std::string> all = changes;
    std::erase_if(all, [](const std::string &change) { return change.find('=') == std::string::npos; });
    for (char **old = environ; *old != nullptr; old++)
        if (std::ranges::count(changes, name_of(*old), name_of) == 0)
            all.emplace_back(*old);
    return all;
}

std::vector<char *> pointers_to(const std::vector<std::string> &texts) {
    std::vector<char *> pointers(texts.size() + 1);
    for (std::size_t i = 0; i < texts.size(); i++)
        pointers[i] = const_cast<char *>(texts[i].c_str());
    return pointers;
}

// The postmaster signals a worker's whole process group, for example at a reload. The child has left that group, and
// discards what is pending by ignoring it for a moment. Only SIGTERM is kept, which its parent may have sent.
void reset_signals(bool keeps_ignored) {
    for (int number = 1; number < NSIG; number++) {
        const bool was_ignored = number != SIGTERM && signal(number, SIG_IGN) == SIG_IGN;
        if (!keeps_ignored || !was_ignored || number == SIGINT || number == SIGPIPE)
            signal(number, SIG_DFL);
    }
    sigset_t none;
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, nullptr);
}

// Returns only after a failure. The parent may have threads, so this makes nothing but system calls.
void become_program(const Launch &launch, char *const *arguments, char *const *environment, pid_t parent) {
    if ((launch.has_own_session ? setsid() : setpgid(0, 0)) < 0)
        return;
    if (launch.death_signal != 0 && (prctl(PR_SET_PDEATHSIG, launch.death_signal) != 0 || getppid() != parent))
        return;
    if (launch.directory != nullptr && chdir(launch.directory) != 0)
        return;
    dup2(launch.streams.output, STDOUT_FILENO);
    dup2(launch.streams.errors, STDERR_FILENO);
    if (!launch.inherits) {
        dup2(launch.streams.input >= 0 ? launch.streams.input : open("/dev/null", O_RDONLY), STDIN_FILENO);
        closefrom(STDERR_FILENO + 1);
    }
    reset_signals(launch.inherits);
    execve(arguments[0], arguments, environment);
}

} // namespace

pid_t start_program(const Launch &launch) {
    const std::vector<std::string> variables = environment_with(launch.variables);
    const std::vector<char *> arguments = pointers_to(launch.arguments), environment = pointers_to(variables);
    const pid_t parent = getpid(), child = fork_without_signals();
    if (child == 0) {
        become_program(launch, arguments.data(), environment.data(), parent);
        _exit(cannot_execute);
    }
    // The caller may signal the group at once. But the leader of a group could not begin a session.
    if (child > 0 && !launch.has_own_session)
        setpgid(child, child);
    return child;
}

std::string installed_program(const char *name) {
    const std::string postgres = my_exec_path;
    return postgres.substr(0, postgres.rfind('/') + 1) + name;
}

// The parent's handlers set its latch, and its death must not leave a process that holds the old shared memory.
pid_t fork_child() {
    const pid_t parent = getpid(), child = fork_without_signals();
    if (child != 0)
        return child;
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
    return 0;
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
