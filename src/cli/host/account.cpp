// SPDX-License-Identifier: PostgreSQL
#include "account.hpp"

#include "client/failure.hpp"
#include "os/process.hpp"

#include <cerrno>
#include <csignal>
#include <cstdlib>
#include <filesystem>
#include <grp.h>
#include <optional>
#include <pwd.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

struct Caller {
    std::string directory, home;
};
std::optional<Caller> caller; // as it was before work_as()

// The C library's functions would change all threads, and another thread may be reading the files of the server's user.
#ifdef SYS_setresuid32
constexpr long set_users = SYS_setresuid32, set_groups = SYS_setresgid32;
#else
constexpr long set_users = SYS_setresuid, set_groups = SYS_setresgid;
#endif

// Real and effective together: PostgreSQL's programs refuse to run where they differ.  Root stays the saved one, which no
// program that we run inherits.
bool change_to(uid_t user, gid_t group) {
    return ::syscall(set_users, 0, 0, 0) == 0 && ::syscall(set_groups, group, group, 0) == 0 && ::syscall(set_users, user, user, 0) == 0;
}

os::Command callers_shell(const std::string &text) {
    os::Command command = {"/bin/sh", "-c", text};
    if (caller) {
        command.environment["HOME"] = caller->home;
        command.directory = caller->directory;
    }
    return command;
}

} // namespace

uid_t user_named(const std::string &name) {
    if (const passwd *found = ::getpwnam(name.c_str()))
        return found->pw_uid;
    throw Failure("there is no user \"" + name + "\" on this host");
}

void work_as(uid_t user) {
    if (::geteuid() == user) // a command may look for a server again
        return;
    const passwd *found = ::getpwuid(user);
    if (!found)
        throw Failure("the server's user has no name");
    if (const char *home = std::getenv("HOME"); !caller) {
        std::error_code removed;
        const std::string directory = std::filesystem::current_path(removed);
        caller = {removed ? "/" : directory, home ? home : "/root"};
    }
    ::setenv("HOME", found->pw_dir, 1); // libpq looks for files there, and stumbles over root's
    if (::initgroups(found->pw_name, found->pw_gid) != 0 || !change_to(user, found->pw_gid) || ::chdir("/") != 0)
        throw Failure("could not become user \"" + std::string(found->pw_name) + "\"");
}

os::Ran run_as_caller(const std::string &command, std::chrono::seconds limit, const os::Hear &hear, int input) {
    const AsRoot root;
    return os::run(callers_shell(command), os::Echo::off, hear, os::Family::single, limit, input);
}

// The terminal sends SIGINT and SIGQUIT to both processes, and an editor may use their keys.
bool run_on_terminal_as_caller(const std::string &command) {
    const AsRoot root;
    const pid_t child = ::fork();
    if (child == 0) {
        os::replace_process(callers_shell(command));
        ::_exit(127);
    }
    struct sigaction ignore = {}, interrupt = {}, quit = {};
    ignore.sa_handler = SIG_IGN;
    ::sigaction(SIGINT, &ignore, &interrupt);
    ::sigaction(SIGQUIT, &ignore, &quit);
    int status = -1;
    while (child > 0 && ::waitpid(child, &status, 0) < 0 && errno == EINTR)
        continue;
    ::sigaction(SIGINT, &interrupt, nullptr);
    ::sigaction(SIGQUIT, &quit, nullptr);
    return status == 0;
}

AsRoot::AsRoot() : user_(::geteuid()), group_(::getegid()) {
    if (os::is_root() && !change_to(0, 0))
        throw Failure("could not become root again");
}

AsRoot::~AsRoot() {
    if (os::is_root() && !change_to(user_, group_))
        std::abort(); // nothing else may be done as root
}

} // namespace pg_ha::cli
