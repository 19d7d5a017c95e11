// SPDX-License-Identifier: PostgreSQL
//
// A minor release of PostgreSQL keeps the offsets of fields, but may append fields to a struct. That moves all later
// elements of an array of such structs, and whatever follows an embedded one: pg_ha would take wrong spinlocks and
// signal wrong processes. A single struct may grow without harm, and must not be refused: a refusal is an outage.
//
// These layouts need no check:
// - WalReceiverFunctions: pg_ha changes entries in place, so appended entries keep working.
// - RmgrTable: RM_XLOG_ID is the first element, and extensions register this struct, which fixes its size.
// - Latch.maybe_sleeping, and a PGPROC found from its latch: only the offsets of existing fields matter.
// - LocalPgBackendStatus: PostgreSQL returns a pointer to each element.
// - Headers of WAL pages and records: the on-disk format is fixed within a major version.
// - Exported variables and functions: a missing symbol stops the library from loading.
//
// Runs in the postmaster. No object here has a destructor.
#include "layout_check.hpp"

#include "core/planted.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"

extern "C" {
#include "lib/stringinfo.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/ipc.h"
}

namespace pg_ha {

namespace {

// The size of something in the running server, and what the headers of the build make of it.
struct Measure {
    const char *what;
    std::size_t in_server;
    std::size_t in_headers;
    bool may_be_larger;
};

bool fits(const Measure &measure) {
    const std::size_t size = measure.in_server + (planted(Bug::structs_grew) ? sizeof(void *) : 0);
    return size == measure.in_headers || (measure.may_be_larger && size > measure.in_headers);
}

void refuse_layout(const char *what) {
    ereport(FATAL, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
                    errmsg("pg_ha was built for a different memory layout than this PostgreSQL server has"),
                    errdetail("The layout differs in: %s. pg_ha was built with the headers of PostgreSQL %s, and this "
                              "server is PostgreSQL %s.",
                              what, PG_VERSION, GetConfigOption("server_version", false, false)),
                    errhint("Install a pg_ha package for this server, or rebuild pg_ha with this server's pg_config. "
                            "Until then, run the PostgreSQL release that pg_ha was built with.")));
}

} // namespace

// The fields of a text setting follow those that all settings share. One of our own is compared, because another
// extension may have redirected one of PostgreSQL's.
void check_layout_of_settings() {
    if (as_text(find_setting("pg_ha.node_name"))->variable != &guc_node_name)
        refuse_layout("settings");
}

void check_layout_of_shared_memory() {
    const auto senders = static_cast<std::size_t>(max_wal_senders);
    const auto slots = static_cast<std::size_t>(max_replication_slots);
    const auto *first_process = reinterpret_cast<const char *>(ProcGlobal->allProcs);
    // The entries of prepared transactions follow those of all processes in one array.
    const auto *first_prepared = reinterpret_cast<const char *>(PreparedXactProcs);
    const Measure measures[] = {
        {"walsenders", WalSndShmemSize(), offsetof(WalSndCtlData, walsnds) + senders * sizeof(WalSnd), false},
        {"replication slots", ReplicationSlotsShmemSize(), slots * sizeof(ReplicationSlot), false},
        {"processes", static_cast<std::size_t>(first_prepared - first_process),
         ProcGlobal->allProcCount * sizeof(PGPROC), false},
        // Up to the last field that pg_ha reads, so that the headers may be newer than the server.
        {"walreceiver", WalRcvShmemSize(), offsetof(WalRcvData, writtenUpto) + sizeof(WalRcv->writtenUpto), true},
    };
    StringInfoData differing;
    initStringInfo(&differing);
    for (const Measure &measure : measures)
        if (!fits(measure))
            appendStringInfo(&differing, "%s%s", differing.len > 0 ? ", " : "", measure.what);
    if (differing.len > 0)
        refuse_layout(differing.data);
    pfree(differing.data);
}

} // namespace pg_ha
