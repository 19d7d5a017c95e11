// SPDX-License-Identifier: PostgreSQL
//
// A member that is promoted manually loses its identity and its vote, and its new timeline can stop the working
// primary. So the startup process of a member ignores pg_ctl promote, a "promote" file and promote_trigger_file.
// No recovery target promotes it either. It must never lose a request of the node worker, nor let a setting fail one.
//
// Recovery ends when the startup process has received SIGUSR2 and finds the file. A handler in front of PostgreSQL's
// passes the signal on only while the node worker has asked for a promotion.
//
// Everything runs in the startup process. No object here has a destructor.
#include "promotion_guard.hpp"

#include "previous_handler.hpp"
#include "core/planted.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/manual_promotion.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "postmaster/startup.h"
#include "utils/elog.h"
}

#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha {

namespace {

struct sigaction postgres_action;
char ignored_message[512];

bool node_worker_promotes() { return pg_atomic_read_u32(&shared->won_timeline) != 0; }

// ---- the promote file ----------------------------------------------------------------------------------

// Removes a request that is not the node worker's. Returns true if the request has to be honored. Signal-safe.
bool screen_request() {
    if (!shared->fence.is_armed() || node_worker_promotes())
        return true;
    ResetPromoteSignaled(); // left by a promotion that was given up, or by a signal before the handler was installed
    if (unlink(PROMOTE_SIGNAL_FILE) != 0)
        return false;
    pg_memory_barrier();
    if (node_worker_promotes()) { // it has begun since the first check, so the file may have been its own
        const int fd = open(PROMOTE_SIGNAL_FILE, O_WRONLY | O_CREAT, pg_file_create_mode);
        if (fd >= 0)
            close(fd);
        return true;
    }
    // A signal handler cannot use ereport(). The line reaches the log as the output of restore_command does.
    [[maybe_unused]] const ssize_t written = write(STDERR_FILENO, ignored_message, strlen(ignored_message));
    return false;
}

void on_promote_signal(int number, siginfo_t *info, void *context) {
    const int saved_errno = errno;
    if (screen_request())
        call_previous_handler(postgres_action, number, info, context);
    errno = saved_errno;
}

void guard_signal() {
    snprintf(ignored_message, sizeof(ignored_message),
             "LOG:  pg_ha: ignoring a promote request: a member becomes the primary only through pg_ha\nHINT:  %s\n",
             manual_promotion_hint);
    sigaction(SIGUSR2, nullptr, &postgres_action);
    struct sigaction guard = postgres_action;
    guard.sa_flags |= SA_SIGINFO;
    guard.sa_sigaction = on_promote_signal;
    sigaction(SIGUSR2, &guard, nullptr);
    // A file may be left from before a crash restart, or PostgreSQL's handler may have had the signal already.
    if (IsPromoteSignaled() || access(PROMOTE_SIGNAL_FILE, F_OK) == 0)
        (void)raise(SIGUSR2);
}

// ---- recovery settings ---------------------------------------------------------------------------------

struct IgnoredSetting {
    const char *name;
    const char *reason;
    const char *hint;
    char **of_recovery = nullptr;
    char *configured = nullptr; // belongs to guc.c
};

// Only PostgreSQL 15 has it.
IgnoredSetting trigger_file = {"promote_trigger_file", "a member becomes the primary only through pg_ha",
                               manual_promotion_hint};

// PostgreSQL waits for the command without a limit, and shuts down if it is missing.
IgnoredSetting end_command = {"recovery_end_command", "it could delay or prevent a failover",
                              "Use pg_ha.promotion_command or pg_ha.hook_command instead."};

// Called at each reload while the configuration has the setting.
template <IgnoredSetting &Setting> void assign_unless_member(const char *value, void *) {
    const bool ignored = shared->fence.is_armed();
    *Setting.of_recovery = const_cast<char *>(ignored ? "" : value);
    if (ignored && value != nullptr && value[0] != '\0')
        ereport(LOG, (errmsg("pg_ha: ignoring %s: %s", Setting.name, Setting.reason),
                      errhint("Remove the setting. %s", Setting.hint)));
}

// From now on guc.c assigns to a variable of ours, and the assign hook decides what recovery reads.
template <IgnoredSetting &Setting> void guard_setting() {
    config_generic *found = find_setting(Setting.name);
    if (found == nullptr)
        return;
    config_string *text = as_text(found);
    Setting.of_recovery = text->variable;
    Setting.configured = *text->variable;
    text->variable = &Setting.configured;
    text->assign_hook = assign_unless_member<Setting>;
    text->assign_hook(Setting.configured, nullptr);
}

// A server that pauses at its target still confirms commits, and its promotion would drop them. To ignore the target
// would replay what an operator may want to keep out. A read replica may pause, so that its data can be copied.
void guard_recovery_target() {
    if (!shared->fence.is_armed() || (!guc_voter && recoveryTargetAction == RECOVERY_TARGET_ACTION_PAUSE))
        return;
    recoveryTargetAction = RECOVERY_TARGET_ACTION_SHUTDOWN;
    if (recoveryTarget != RECOVERY_TARGET_UNSET)
        ereport(LOG, (errmsg("pg_ha: this member will shut down when it reaches its recovery target"),
                      errhint("Remove the recovery target, such as recovery_target_time, and restart the server.")));
}

// ---- the first moment in the startup process -----------------------------------------------------------

} // namespace

void guard_startup_process() {
    static bool guarded_already = false;
    if (guarded_already || !AmStartupProcess() || planted(Bug::manual_promotion))
        return;
    guarded_already = true;
    guard_signal();
    guard_setting<trigger_file>();
    guard_setting<end_command>();
    guard_recovery_target();
}

} // namespace pg_ha
