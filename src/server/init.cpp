// SPDX-License-Identifier: PostgreSQL
//
// _PG_init and nothing else: settings, the hooks (hooks.cpp), the WAL gate, the workers, in this
// order.  Nothing is written here: `postgres -C setting` comes this far too.  The exceptions are a missing certificate, and a rejoin
// that was cut off: it is finished before shared memory exists.  The start gate runs when that is
// set up, which is before recovery, at a start and in every crash restart.
//
// With pg_ha.mode = observe there are settings and one worker, and nothing of all the rest.
#include "backup/backup.hpp"
#include "cache/warmer.hpp"
#include "config/config.hpp"
#include "events/tls_files.hpp"
#include "hooks.hpp"
#include "jobs/runner.hpp"
#include "readiness/readiness.hpp"
#include "repository/parallel_archiver.hpp"
#include "repository/repository.hpp"
#include "routed/routed.hpp"
#include "session/admission.hpp"
#include "session/following_setting.hpp"
#include "shared/compat.hpp"
#include "stream/failover_slots.hpp"
#include "stream/gate.hpp"
#include "session/rewind_source.hpp"
#include "shared/guc.hpp"
#include "shared/planted_module.hpp"
#include "shared/read_limit.hpp"
#include "start/default_identity.hpp"
#include "start/layout_check.hpp"
#include "start/library_guard.hpp"
#include "start/own_certificate.hpp"
#include "start/recovery_limits.hpp"
#include "start/rejoin.hpp"
#include "start/restart.hpp"
#include "shared/restore_command.hpp"
#include "shared/sample_store.hpp"
#include "shared/shmem.hpp"
#include "shared/workers.hpp"
#include "start/settings_trial.hpp"
#include "stream/archive_hold.hpp"
#include "stream/sync_rule.hpp"
#include "shared/standing.hpp"
#include "node/rejoin_voter.hpp"
#include "node/removal.hpp"

extern "C" {
#include "fmgr.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "utils/guc.h"

PG_MODULE_MAGIC;
PGDLLEXPORT void _PG_init(void);
}

namespace pg_ha {

namespace {

void register_worker(const char *name, const char *function, int flags, BgWorkerStartTime start) {
    BackgroundWorker worker = describe_worker(name, function);
    worker.bgw_flags = flags;
    worker.bgw_start_time = start;
    worker.bgw_restart_time = 1;
    register_or_note_missing(&worker);
}

void register_workers() {
    // The node worker votes from the first moment of recovery on; the manager needs a database.
    register_worker("pg_ha node", "pg_ha_node_main", BGWORKER_SHMEM_ACCESS, BgWorkerStart_PostmasterStart);
    register_worker("pg_ha manager", "pg_ha_manager_main", BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION,
                    BgWorkerStart_ConsistentState);
    register_worker("pg_ha events", "pg_ha_events_main", BGWORKER_SHMEM_ACCESS, BgWorkerStart_PostmasterStart);
    if (failover_slots_possible())
        register_worker("pg_ha subscribers", "pg_ha_subscribers_main", BGWORKER_SHMEM_ACCESS | BGWORKER_BACKEND_DATABASE_CONNECTION,
                        BgWorkerStart_ConsistentState);
    if (guc_http_port != 0) {
        create_sample_store();
        register_worker("pg_ha http", "pg_ha_http_main", BGWORKER_SHMEM_ACCESS, BgWorkerStart_PostmasterStart);
    }
}

static_assert(PG_VERSION_NUM >= server_version_min, "pg_ha is built with the headers of a newer minor release");

void require_server_version() {
    const int running = atoi(GetConfigOption("server_version_num", false, false));
    if (running >= server_version_min)
        return;
    ereport(FATAL,
            (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
             errmsg("pg_ha needs PostgreSQL %d.%d or a later minor release", server_version_min / 10000,
                    server_version_min % 10000),
             errdetail("This server is PostgreSQL %d.%d. With it, commits or parallel queries would fail.",
                       running / 10000, running % 10000),
             errhint("Install the newest minor release of PostgreSQL %d on this host, then start the server again.",
                     server_version_min / 10000)));
}

// There any process whose parent has ended becomes a child of the postmaster, which takes its failure for a crash.
void warn_as_first_process() {
    if (IsUnderPostmaster || getpid() != 1)
        return;
    ereport(WARNING, (errmsg("pg_ha: this server is the first process of its container"),
                      errdetail("PostgreSQL restarts when an orphaned process in the container fails, such as an interrupted health check. On a "
                                "primary this causes a failover."),
                      errhint("Start the container with an init as its first process, as with \"docker run --init\".")));
}

// A member has promises to keep, and would come back as a second primary.
bool only_observes() {
    if (guc_mode != mode_observe)
        return false;
    if (!has_traces_of_cluster())
        return true;
    ereport(WARNING, (errmsg("pg_ha.mode = observe has no effect: this server is, or was copied from, a member of a cluster of pg_ha"),
                      errhint("See \"Uninstalling\" in docs/members.md.")));
    return false;
}

} // namespace

} // namespace pg_ha

void _PG_init(void) {
    using namespace pg_ha;
    if (process_shared_preload_libraries_in_progress && (IsBinaryUpgrade || !IsPostmasterEnvironment))
        suspend_library_guard();
    if (IsBinaryUpgrade)
        return;
    if (!process_shared_preload_libraries_in_progress)
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
                        errmsg("pg_ha must be loaded through shared_preload_libraries"),
                        errhint("Add pg_ha to shared_preload_libraries in postgresql.conf and restart the server.")));
    if (!IsPostmasterEnvironment)
        return; // single-user mode: one offline session, nothing to protect it from
#ifdef PG_HA_PLANTED
    plant_from_environment();
#endif
    backup::define_settings();
    cache::define_settings();
    config::define_setting();
    define_following_setting();
    define_max_read_age();
    define_removal_timeout();
    readiness::define_setting();
    repository_define_setting();
    run_settings_trial_if_requested(register_workers);
    guc_define();
    if (config::install_in_trial())
        return register_workers();
    if (only_observes())
        return register_worker("pg_ha observer", "pg_ha_observer_main", BGWORKER_SHMEM_ACCESS, BgWorkerStart_ConsistentState);
    set_default_identity();
    repository_export_directory();
    install_hooks();
    restart_install();
    require_server_version();
    check_layout_of_settings();
    rejoin_at_start(rejoin_voter_main);
    recovery_limits_at_start();
    warn_as_first_process();
    gate_install();
    archive_hold_install();
    parallel_archiver_install();
    routed_install();
    admission_install();
    rewind_source_install();
    sync_rule_install();
    restore_command_install();
    failover_slots_install();
    config::prepare_fallback();
    config::share_worker({backup::scheduler(), jobs::runner()});
    readiness::install();
    own_certificate_install();
    note_tls_files_of_start();
    register_workers();
}
