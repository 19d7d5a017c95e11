// SPDX-License-Identifier: PostgreSQL
//
// The control file has the limits that recovery asks for.  Shared memory is measured after this.
//
// Limits that replay has not reached yet are requested in a file in the state directory, which counts for one start.
//
// Since every member starts in recovery, a limit can fall only if the primary writes the lower value to the WAL and the
// control file before it restarts. PostgreSQL itself writes it at the end of a start.
#include "recovery_limits.hpp"

#include "os/descriptor.hpp"
#include "reexec.hpp"
#include "shared/compat.hpp"
#include "shared/control_file.hpp"
#include "shared/guc.hpp"
#include "shared/own_limits.hpp"
#include "start_gate.hpp"

extern "C" {
#include "access/xlog_internal.h"
#include "access/xloginsert.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "utils/guc.h"
}

#include <cerrno>
#include <unistd.h>

namespace pg_ha {

namespace {

char request_file[MAXPGPATH];
bool restart_failed = false; // the workers inherit it
std::array<std::optional<std::uint32_t>, recovery_parameter_names.size()> command_line_limits;

void raise_to(const char *name, int needed) {
    const char *configured = GetConfigOption(name, false, false);
    if (atoi(configured) >= needed)
        return;
    char value[12];
    snprintf(value, sizeof(value), "%d", needed);
    ereport(LOG, (errmsg("pg_ha: %s is %s here, but this server starts with %s: recovery needs at least the primary's value", name, configured, value),
                  errhint("To lower it, configure that value on all members and run \"pg_hactl restart --rolling\".")));
    SetConfigOption(name, value, PGC_POSTMASTER, PGC_S_OVERRIDE);
}

void raise_to_request() {
    FILE *file = fopen(request_file, "r");
    if (file == nullptr && errno == ENOENT)
        return;
    for (const char *name : recovery_parameter_names) {
        int needed = 0;
        restart_failed = restart_failed || file == nullptr || fscanf(file, "%*s %9d", &needed) != 1;
        raise_to(name, needed);
    }
    if (restart_failed)
        ereport(WARNING, (errmsg("pg_ha: could not read the requested limits from file \"%s\"", request_file),
                          errhint("If this server needs higher limits, raise them and restart it.")));
    if (file != nullptr)
        fclose(file);
}

void restart_for_request(int code, Datum) {
    if (proc_exit_inprogress || MyProcPid != PostmasterPid || access(request_file, F_OK) != 0)
        return;
    ereport(LOG, (errmsg("pg_ha: executing the postmaster again for higher limits")));
    reexec_postmaster(code);
    restart_failed = true;
    ereport(WARNING, (errmsg("pg_ha: this server keeps its limits, because it would not start with its present configuration files"),
                      errhint("Fix the errors that pg_file_settings and pg_hba_file_rules show, then restart this server.")));
}

} // namespace

void request_limits(const RecoveryParameters &limits) {
    std::string text;
    for (std::size_t i = 0; i < limits.size(); i++)
        text += std::string(recovery_parameter_names[i]) + " " + std::to_string(limits[i]) + "\n";
    if (const Fd file(create_durably(request_file, text)); file.get() < 0)
        fail("write file", request_file);
}

bool limits_restart_failed() { return restart_failed; }

// Without the lock, for which the node worker must not wait. Each field is read whole.
RecoveryParameters limits_in_wal() { return limits_in(*shared_control_file()); }

std::optional<std::uint32_t> limit_on_command_line(std::size_t index) { return command_line_limits[index]; }

// A promotion compares the control file with the running values. So whichever server is elected next writes its own
// limits to the WAL before any commit, if they differ from these.
void lower_limits_in_wal(const RecoveryParameters &configured) {
    xl_parameter_change change = {};
    change.wal_level = wal_level;
    change.wal_log_hints = wal_log_hints;
    change.track_commit_timestamp = shared_control_file()->track_commit_timestamp;
    RecoveryParameters limits = running_limits();
    for (std::size_t i = 0; i < limits.size(); i++)
        limits[i] = std::min(limits[i], configured[i]);
    set_limits_in(change, limits);
    XLogBeginInsert();
    XLogRegisterData(reinterpret_cast<char *>(&change), sizeof(change));
    XLogFlush(XLogInsert(RM_XLOG_ID, XLOG_PARAMETER_CHANGE));
    LWLockAcquire(ControlFileLock, LW_EXCLUSIVE);
    set_limits_in(*shared_control_file(), limits);
    update_controlfile(DataDir, shared_control_file(), true);
    LWLockRelease(ControlFileLock);
}

bool is_lowering_limits() { return !RecoveryInProgress() && limits_in_wal() != running_limits(); }

// Not in _PG_init: `postgres -C setting` comes that far, and must change nothing.
void watch_for_limits_request() {
    static bool first_cycle = true;
    if (std::exchange(first_cycle, false))
        (void)unlink(request_file);
    on_shmem_exit(restart_for_request, 0);
}

void recovery_limits_at_start() {
    if (IsUnderPostmaster)
        return;
    for (std::size_t i = 0; i < command_line_limits.size(); i++)
        if (find_setting(recovery_parameter_names[i])->source == PGC_S_ARGV)
            command_line_limits[i] = running_limits()[i];
    snprintf(request_file, sizeof(request_file), "%s/limits", state_directory());
    if (!starts_as_standby())
        return;
    raise_to_request();
    bool valid = false;
    ControlFileData *control = get_controlfile(DataDir, &valid);
    if (valid) {
        const RecoveryParameters needed = limits_in(*control);
        for (std::size_t i = 0; i < needed.size(); i++)
            raise_to(recovery_parameter_names[i], static_cast<int>(needed[i]));
    }
    pfree(control);
}

} // namespace pg_ha
