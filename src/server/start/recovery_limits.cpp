// SPDX-License-Identifier: PostgreSQL
//
// The control file has the limits that recovery asks for.  Shared memory is measured after this.
//
// Limits that replay has not reached yet are requested in a file in the state directory, which counts for one start.
#include "recovery_limits.hpp"

#include "os/descriptor.hpp"
#include "reexec.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/own_limits.hpp"
#include "start_gate.hpp"

extern "C" {
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/guc.h"
}

#include <cerrno>
#include <unistd.h>

namespace pg_ha {

namespace {

shmem_startup_hook_type earlier_limits_hook = nullptr;
char request_file[MAXPGPATH];
bool restart_failed = false; // the workers inherit it

void raise_to(const char *name, int needed) {
    const char *configured = GetConfigOption(name, false, false);
    if (atoi(configured) >= needed)
        return;
    char value[12];
    snprintf(value, sizeof(value), "%d", needed);
    ereport(LOG, (errmsg("pg_ha: %s is %s here, but this server starts with %s: recovery needs at least the primary's value", name, configured, value),
                  errhint("To lower it permanently, see \"Lowering a limit\" in docs/upgrades.md.")));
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

// Not in _PG_init: `postgres -C setting` comes that far, and must change nothing.
void watch_for_request() {
    static bool first_cycle = true;
    if (earlier_limits_hook)
        earlier_limits_hook();
    if (std::exchange(first_cycle, false))
        (void)unlink(request_file);
    on_shmem_exit(restart_for_request, 0);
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

void recovery_limits_at_start() {
    if (IsUnderPostmaster)
        return;
    snprintf(request_file, sizeof(request_file), "%s/limits", state_directory());
    earlier_limits_hook = shmem_startup_hook;
    shmem_startup_hook = watch_for_request;
    reexec_install();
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
