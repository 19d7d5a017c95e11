// SPDX-License-Identifier: PostgreSQL
//
// The server's child processes. A worker forks one for what may fail: PostgreSQL restarts all sessions when a worker
// crashes, but not when a worker's child does. No handler of the parent ever runs in a child.
#pragma once

#include <string>
#include <unistd.h>
#include <vector>

namespace pg_ha {

// As fork(). The child ends with its parent, has none of its handlers, and SIGTERM is blocked.
pid_t fork_child();

// Whatever happens to this process from here on, the database's memory stays as it is. Throws std::system_error.
void make_shared_memory_read_only();

struct ChildStreams {
    int output = STDERR_FILENO;
    int errors = STDERR_FILENO;
    int input = -1; // -1: it is empty
};

struct Launch {
    // The first is the program's path.
    std::vector<std::string> arguments;

    // Changes to the environment: NAME=VALUE sets a variable, and NAME removes it.
    std::vector<std::string> variables{};

    // The program always leads a process group. With this, it also leads a session.
    bool has_own_session = false;

    // The program gets this signal when its parent ends. With 0, it outlives its parent.
    int death_signal = 0;

    const char *directory = nullptr;
    ChildStreams streams{};

    // With this, it keeps the parent's input, open descriptors, and ignored signals other than SIGINT and SIGPIPE.
    bool inherits = false;
};

// The exit status of a program that could not be executed.
inline constexpr int cannot_execute = 127;

// Returns the process ID, or -1 with errno set. It raises no error, but may throw std::bad_alloc.
pid_t start_program(const Launch &launch);

// The path of one of pg_ha's programs, which are installed beside postgres.
std::string installed_program(const char *name);

} // namespace pg_ha
