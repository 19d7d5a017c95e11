// SPDX-License-Identifier: PostgreSQL
//
// A library for tests of the fence: loaded by CREATE FUNCTION into a server that nobody needs, never
// installed.  It links the objects that pg_ha.so is made of, so what it asks is the shipped code.
//
//  - fence_record_end(lsn): where the WAL record that begins there ends.
//  - fence_empty_standby_names(): what the checkpointer would do if the setting were empty: nobody waits
//    for standbys any more, and who waits is released.  It bypasses every guard but the last look.
#include "session/fence.hpp"
#include "shared/shmem.hpp"
#include "shared/wal_files.hpp"

extern "C" {
#include "fmgr.h"
#include "replication/syncrep.h"
#include "utils/pg_lsn.h"

PG_MODULE_MAGIC;

PG_FUNCTION_INFO_V1(fence_record_end);
PG_FUNCTION_INFO_V1(fence_empty_standby_names);
PGDLLEXPORT Datum fence_record_end(PG_FUNCTION_ARGS);
PGDLLEXPORT Datum fence_empty_standby_names(PG_FUNCTION_ARGS);
}

Datum fence_record_end(PG_FUNCTION_ARGS) {
    PG_RETURN_LSN(pg_ha::end_of_record(PG_GETARG_LSN(0)));
}

Datum fence_empty_standby_names(PG_FUNCTION_ARGS) {
    char *names = SyncRepStandbyNames;
    SyncRepStandbyNames = nullptr;
    SyncRepUpdateSyncStandbysDefined();
    SyncRepStandbyNames = names;
    PG_RETURN_VOID();
}
