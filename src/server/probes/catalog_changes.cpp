// SPDX-License-Identifier: PostgreSQL
//
// Runs in sessions and in the startup process: a commit that may have changed a requirement requests a new catalog
// scan. Its cache invalidations show that, on a primary and on a standby alike.
#include "catalog_scan.hpp"

#include "shared/shmem.hpp"

extern "C" {
#include "access/xact.h"
#include "catalog/objectaccess.h"
#include "catalog/pg_database.h"
#include "catalog/pg_depend.h"
#include "catalog/pg_shdepend.h"
#include "miscadmin.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/sinval.h"
#include "utils/syscache.h"
}

#include <csignal>

namespace pg_ha {

namespace {

constexpr int scanner_wait_ms = 5000;

// A catalog without a cache, such as pg_depend or pg_db_role_setting, invalidates the snapshot instead.
bool may_change_requirement(const SharedInvalidationMessage &message) {
    const auto id = message.id;
    return id == SHAREDINVALSNAPSHOT_ID || id == PROCOID || id == COLLOID || id == TSDICTOID || id == FOREIGNTABLEREL ||
           id == DATABASEOID;
}

// Returns the bits in which a commit with these messages marks its database, or null. Nearly all DDL changes the
// dependencies, even that of a temporary table, and it rarely adds a requirement.
pg_atomic_uint64 *bits_for_commit(const SharedInvalidationMessage *messages, int count) {
    pg_atomic_uint64 *bits = nullptr;
    for (int i = 0; i < count; i++) {
        const SharedInvalidationMessage &message = messages[i];
        const Oid catalog = message.id == SHAREDINVALSNAPSHOT_ID ? message.sn.relId : InvalidOid;
        if (catalog == DependRelationId || catalog == SharedDependRelationId)
            bits = &shared->dependencies_changed;
        else if (may_change_requirement(message))
            return &shared->databases_changed;
    }
    return bits;
}

const PGPROC *find_scanner() { return BackendPidGetProc(static_cast<int>(pg_atomic_read_u32(&shared->scanner.pid))); }

} // namespace

// DROP DATABASE WITH (FORCE) fails for a role that may not terminate the scanner, so it waits for it instead.
// It holds the database's lock by now, which keeps a new scanner out.
[[gnu::hot]] void wait_for_scanner(ObjectAccessType access, Oid catalog, Oid object) {
    if (catalog != DatabaseRelationId || access != OAT_DROP)
        return;
    for (int waited = 0; waited < scanner_wait_ms; waited++) {
        const PGPROC *scanner = find_scanner();
        if (scanner == nullptr || scanner->databaseId != object)
            return;
        CHECK_FOR_INTERRUPTS();
        pg_usleep(1000);
    }
}

// Nothing may allocate memory after the commit, so the messages are read before it.
[[gnu::hot]] void request_scan_at_commit(XactEvent event) {
    static pg_atomic_uint64 *bits = nullptr;
    if (event == XACT_EVENT_PRE_COMMIT) {
        SharedInvalidationMessage *messages = nullptr;
        bool changes_init_file = false;
        const int count = xactGetCommittedInvalidationMessages(&messages, &changes_init_file);
        bits = bits_for_commit(messages, count);
    } else if (event == XACT_EVENT_COMMIT && bits != nullptr) {
        pg_atomic_fetch_or_u64(bits, database_bit(MyDatabaseId));
    }
}

void request_scan_after_replay(XLogReaderState *record) {
    const uint8 info = XLogRecGetInfo(record);
    if ((info & XLOG_XACT_OPMASK) != XLOG_XACT_COMMIT && (info & XLOG_XACT_OPMASK) != XLOG_XACT_COMMIT_PREPARED)
        return;
    xl_xact_parsed_commit commit;
    ParseCommitRecord(info, reinterpret_cast<xl_xact_commit *>(XLogRecGetData(record)), &commit);
    if (pg_atomic_uint64 *bits = bits_for_commit(commit.msgs, commit.nmsgs))
        pg_atomic_fetch_or_u64(bits, database_bit(commit.dbId));
}

// It takes no lock, because the node worker must not wait.
void interrupt_catalog_scan() {
    if (const uint32 pid = pg_atomic_read_u32(&shared->scanner.pid); pid != 0 && shared->scanner.reads_catalogs) {
        shared->scanner.is_interrupted = true;
        kill(static_cast<pid_t>(pid), SIGTERM);
    }
}

} // namespace pg_ha
