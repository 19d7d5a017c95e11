// SPDX-License-Identifier: PostgreSQL
#include "settings_trial.hpp"

#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "miscadmin.h"
#include "utils/guc.h"
}

#include <unistd.h>

namespace pg_ha {

namespace {

bool trial_failed = false;

// A warning without an error code, such as that of a secret in the data directory, is no refusal.
void note_refused_setting(ErrorData *message) {
    if (message->elevel == WARNING && message->sqlerrcode != ERRCODE_WARNING)
        trial_failed = true;
    else if (message->elevel < ERROR)
        message->output_to_server = false;
}

} // namespace

void run_settings_trial_if_requested(void (*register_workers)()) {
    const char *data_directory = getenv("PG_HA_TRIAL_FOR");
    if (data_directory == nullptr)
        return;
    SetDataDir(data_directory); // some checks compare paths with it; the working directory does not change
    SetConfigOption("log_min_messages", "warning", PGC_SUSET, PGC_S_OVERRIDE);
    emit_log_hook = note_refused_setting;
    guc_define();
    if (!trial_failed && guc_missing() != nullptr)
        ereport(WARNING,
                (errcode(ERRCODE_CONFIG_FILE_ERROR), errmsg("%s", guc_missing()), errhint("%s", guc_missing_hint())));
    register_workers();
    if (const MissingWorkers &missing = missing_workers(); missing.count > 0)
        ereport(WARNING, (errcode(ERRCODE_CONFIGURATION_LIMIT_EXCEEDED),
                          errmsg("max_worker_processes leaves no slot for %s", missing.names),
                          errhint("Raise it by at least %d.", missing.count)));
    _exit(trial_failed ? 1 : 0);
}

} // namespace pg_ha
