// SPDX-License-Identifier: PostgreSQL
#include "shell.hpp"

#include "child.hpp"
#include "os/descriptor.hpp"

extern "C" {
#include "postgres.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
}

#include <algorithm>
#include <csignal>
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

pid_t run_shell(const std::string &command, const std::vector<std::string> &variables, int output) {
    const pid_t pid = start_program({.arguments = {"/bin/sh", "-c", command},
                                     .variables = variables,
                                     .streams = output >= 0 ? ChildStreams{output, output} : ChildStreams{.output = STDOUT_FILENO},
                                     .inherits = true});
    return std::max(pid, 0);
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

std::optional<ShellResult> run_shell_to_end(const std::string &command, const std::vector<std::string> &variables, std::chrono::seconds timeout,
                                            std::size_t output_max) {
    const Fd output(::memfd_create("pg_ha output", MFD_CLOEXEC));
    const pid_t child = output.get() < 0 ? 0 : run_shell(command, variables, output.get());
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
    return ShellResult{status, read_up_to(output.get(), output_max, "the output of a command")};
}

} // namespace pg_ha
