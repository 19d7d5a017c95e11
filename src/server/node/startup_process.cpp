// SPDX-License-Identifier: PostgreSQL
#include "startup_process.hpp"

#include "os/files.hpp"
#include "probes/process_state.hpp"
#include "process.hpp"

extern "C" {
#include "utils/wait_event.h"
}

#include <sstream>
#include <string>

namespace pg_ha {

namespace {

constexpr Duration read_interval = std::chrono::milliseconds(500);
constexpr std::uint64_t busy_ticks = 2; // of CPU time in that interval; a polling loop uses less
constexpr uint32 wait_class_mask = 0xFF000000U;
constexpr uint32 wait_for_buffer = 0x04000000U; // major versions have different names for this class

// A server has one startup process until its next restart, which also ends this worker.
const volatile PGPROC *startup_process() {
    static const volatile PGPROC *found = nullptr;
    if (!found || found->pid == 0)
        found = find_process(B_STARTUP);
    return found;
}

uint32 wait_event() {
    const volatile PGPROC *startup = startup_process();
    return startup ? startup->wait_event_info : 0;
}

struct ProcessStat {
    char state = 'R';
    std::uint64_t ticks = 0; // user and system CPU time
};

// See proc_pid_stat(5). The command name, in parentheses, may contain any character.
ProcessStat read_stat(int pid) {
    const std::string text = os::read_text("/proc/" + std::to_string(pid) + "/stat");
    std::istringstream fields(text.substr(text.rfind(')') + 1));
    ProcessStat stat;
    fields >> stat.state;
    std::string skipped;
    for (int field = 4; field < 14; field++)
        fields >> skipped;
    std::uint64_t user = 0;
    std::uint64_t system = 0;
    if (!(fields >> user >> system))
        return {};
    stat.ticks = user + system;
    return stat;
}

StartupActivity scheduler_state(Instant now) {
    static Instant read_at = long_ago;
    static std::uint64_t ticks = 0;
    static std::uint64_t switches = 0;
    static StartupActivity state = StartupActivity::busy;
    if (now - read_at < read_interval)
        return state;
    const volatile PGPROC *startup = startup_process();
    const ProcessStat stat = startup ? read_stat(startup->pid) : ProcessStat{};
    const std::uint64_t switches_now = startup ? read_process_state(startup->pid).value_or(ProcessState{}).switches : 0;
    const bool has_run = std::exchange(switches, switches_now) != switches_now;
    if (stat.state == 'T' || stat.state == 't')
        state = StartupActivity::stopped;
    else if (stat.state == 'D' && has_run)
        state = StartupActivity::uses_disk;
    else if (stat.state == 'R' || stat.ticks - ticks >= busy_ticks)
        state = StartupActivity::busy;
    else
        state = stat.state == 'D' ? StartupActivity::waits_for_disk : StartupActivity::blocked;
    read_at = now;
    ticks = stat.ticks;
    return state;
}

} // namespace

StartupActivity startup_activity(Instant now) {
    const StartupActivity state = scheduler_state(now);
    const uint32 event = wait_event();
    if (state == StartupActivity::stopped)
        return state;
    if (event == WAIT_EVENT_RECOVERY_WAL_STREAM || event == WAIT_EVENT_RECOVERY_RETRIEVE_RETRY_INTERVAL)
        return StartupActivity::waits_for_wal;
    if (event == WAIT_EVENT_RECOVERY_PAUSE || replay_waits_for_trigger() || replay_waits_for_sessions())
        return StartupActivity::held;
    return state;
}

bool replay_waits_for_sessions() {
    const uint32 event = wait_event();
    const uint32 wait_class = event & wait_class_mask;
    return event == WAIT_EVENT_RECOVERY_CONFLICT_SNAPSHOT || event == WAIT_EVENT_RECOVERY_CONFLICT_TABLESPACE ||
           wait_class == PG_WAIT_LOCK || wait_class == wait_for_buffer;
}

bool replay_waits_at_barrier() { return wait_event() == WAIT_EVENT_PROC_SIGNAL_BARRIER; }

bool replay_waits_for_trigger() { return wait_event() == WAIT_EVENT_RECOVERY_APPLY_DELAY; }

} // namespace pg_ha
