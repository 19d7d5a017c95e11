// SPDX-License-Identifier: PostgreSQL
#include "shell.hpp"

#include "os/descriptor.hpp"

extern "C" {
#include "postgres.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
}

#include <algorithm>
#include <csignal>
#include <spawn.h>
#include <stdexcept>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr int end_looks = 50;
constexpr useconds_t end_look_us = 2000;
constexpr long shell_poll_us = 5000;
constexpr std::size_t shell_output_max = 4096;

// Ours first, and what is left of the old ones.  Without setenv: another thread may be reading them.
std::vector<char *> environment(const std::vector<std::string> &variables) {
    std::vector<char *> all;
    for (const std::string &variable : variables)
        all.push_back(const_cast<char *>(variable.c_str())); // nobody writes there
    for (char **old = environ; *old != nullptr; old++)
        if (std::none_of(variables.begin(), variables.end(), [old](const std::string &ours) {
                return std::string_view(*old).starts_with(std::string_view(ours).substr(0, ours.find('=') + 1));
            }))
            all.push_back(*old);
    all.push_back(nullptr);
    return all;
}

// The manager runs two at a time.
volatile sig_atomic_t shells[2];
struct sigaction next_quit_action;

// Only a child that has not been collected is sure to own its process ID.
bool is_our_child(pid_t pid) {
    siginfo_t state = {};
    return pid != 0 && waitid(P_PID, static_cast<id_t>(pid), &state, WEXITED | WNOHANG | WNOWAIT) == 0;
}

void end_shells_and_quit(int signal) {
    for (const pid_t pid : shells)
        if (is_our_child(pid))
            end_shell(pid);
    sigaction(signal, &next_quit_action, nullptr);
    (void)raise(signal); // delivered when this handler returns
}

} // namespace

pid_t run_shell(char *command, const std::vector<std::string> &variables, int output) {
    char shell[] = "/bin/sh", option[] = "-c";
    char *const arguments[] = {shell, option, command, nullptr};
    sigset_t none, defaults;
    sigemptyset(&none);
    sigemptyset(&defaults);
    sigaddset(&defaults, SIGINT);
    sigaddset(&defaults, SIGPIPE);
    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETPGROUP | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &defaults);
    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    for (const int ours : {STDOUT_FILENO, STDERR_FILENO})
        if (output >= 0)
            posix_spawn_file_actions_adddup2(&files, output, ours);
    pid_t pid = 0;
    const int error = posix_spawn(&pid, shell, &files, &attributes, arguments, environment(variables).data());
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    return error == 0 ? pid : 0;
}

// Who loses its parent by that becomes a child here, and is collected.  Where the postmaster is the first process of a
// container it would be its own otherwise, and an end by a signal restarts every session.
//
// Not for ever: the kernel does not let go who waits for a disk that hangs, and the worker has other work.
void end_shell(pid_t pid) {
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    kill(-pid, SIGKILL);
    for (int looks = 0; looks < end_looks; looks++) {
        const pid_t ended = waitpid(-pid, nullptr, WNOHANG);
        if (ended < 0)
            break;
        if (ended == 0)
            usleep(end_look_us);
    }
    (void)prctl(PR_SET_CHILD_SUBREAPER, 0);
}

void end_shell_on_quit(pid_t pid) {
    static bool installed = false;
    if (!std::exchange(installed, true)) {
        struct sigaction action = {};
        action.sa_handler = end_shells_and_quit;
        sigaction(SIGQUIT, &action, &next_quit_action);
    }
    shells[is_our_child(shells[0]) ? 1 : 0] = pid;
}

std::optional<ShellResult> run_shell_to_end(std::string command, const std::vector<std::string> &variables, std::chrono::seconds timeout) {
    const Fd output(::memfd_create("pg_ha output", MFD_CLOEXEC));
    const pid_t child = output.get() < 0 ? 0 : run_shell(command.data(), variables, output.get());
    if (child == 0)
        throw std::runtime_error("could not start a shell");
    end_shell_on_quit(child);
    const auto deadline = std::chrono::steady_clock::now() + timeout;
    int status = -1;
    while (::waitpid(child, &status, WNOHANG) == 0) {
        if (QueryCancelPending != 0 || ProcDiePending != 0 || ShutdownRequestPending != 0 || std::chrono::steady_clock::now() > deadline) {
            end_shell(child);
            return std::nullopt;
        }
        pg_usleep(shell_poll_us);
    }
    return ShellResult{status, read_up_to(output.get(), shell_output_max, "the output of a command")};
}

} // namespace pg_ha
