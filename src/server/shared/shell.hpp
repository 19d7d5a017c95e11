// SPDX-License-Identifier: PostgreSQL
//
// A shell command of the administrator's, run beside a worker that goes on.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <sys/types.h>
#include <vector>

namespace pg_ha {

// In a process group of its own, with more variables (NAME=VALUE).  output: a descriptor for what it says; -1: the server log.
// 0: it could not be started.
pid_t run_shell(const std::string &command, const std::vector<std::string> &variables = {}, int output = -1);
// All of its group, by force; before the worker exits at the latest.
void end_shell(pid_t pid);
// SIGQUIT ends a server process without its exit callbacks. This makes it end the shell's group first.
void end_shell_on_quit(pid_t pid);

struct ShellResult {
    int status;
    std::string output; // the beginning of both streams
};
// Waits for the command. Nothing if the timeout, a cancel or a shutdown has ended it. Throws std::runtime_error.
std::optional<ShellResult> run_shell_to_end(const std::string &command, const std::vector<std::string> &variables, std::chrono::seconds timeout,
                                            std::size_t output_max = 4096);

} // namespace pg_ha
