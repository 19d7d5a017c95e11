// SPDX-License-Identifier: PostgreSQL
//
// What the kernel reports about another process, to tell a process that hangs from one that waits for a CPU.
#pragma once

#include <cstdint>
#include <optional>
#include <sys/types.h>

namespace pg_ha {

enum class Activity : std::uint8_t {
    idle,     // waits for events in select, poll or epoll, or sleeps where the kernel does not say
    runnable, // runs, or waits for a CPU
    blocked,  // is stopped, or waits for something else, such as a disk, a pipe or a lock
};

struct ProcessState {
    Activity activity = Activity::idle;

    // Context switches so far. The process has run if this number has changed.
    std::uint64_t switches = 0;
};

// Nothing if /proc does not show the process.
std::optional<ProcessState> read_process_state(pid_t pid);

} // namespace pg_ha
