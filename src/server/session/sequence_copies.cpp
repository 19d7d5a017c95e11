// SPDX-License-Identifier: PostgreSQL
//
// Nothing here has a destructor, so an ERROR may leave from anywhere.
#include "sequence_copies.hpp"

#include "shared/compat.hpp"

extern "C" {
#include "access/heapam.h"
#include "access/tableam.h"
#include "access/xact.h"
#include "access/xloginsert.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_tablespace.h"
#include "commands/sequence.h"
#include "common/relpath.h"
#include "miscadmin.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
}

#include <sys/stat.h>

namespace pg_ha {

namespace {

// SEQ_MAGIC of sequence.c, which is all that the special space of a sequence's page has.
constexpr uint32 sequence_page_magic = 0x1717;

// Returns null if the page is not that of a sequence.
Form_pg_sequence_data sequence_on(Page page) {
    if (PageIsNew(page) || PageGetSpecialSize(page) != MAXALIGN(sizeof(sequence_page_magic)) ||
        *reinterpret_cast<const uint32 *>(PageGetSpecialPointer(page)) != sequence_page_magic ||
        PageGetMaxOffsetNumber(page) != FirstOffsetNumber)
        return nullptr;
    auto *row = reinterpret_cast<HeapTupleHeader>(PageGetItem(page, PageGetItemId(page, FirstOffsetNumber)));
    return reinterpret_cast<Form_pg_sequence_data>(reinterpret_cast<char *>(row) + row->t_hoff);
}

// The change is logged, because a promoted standby would use the count too. Releases the buffer.
void reset_count(Buffer buffer) {
    LockBuffer(buffer, BUFFER_LOCK_EXCLUSIVE);
    Form_pg_sequence_data sequence = sequence_on(BufferGetPage(buffer));
    if (sequence != nullptr && sequence->log_cnt != 0) {
        CritSectionCount = CritSectionCount + 1; // START_CRIT_SECTION(), which C++20 deprecates
        sequence->log_cnt = 0;
        MarkBufferDirty(buffer);
        log_newpage_buffer(buffer, true);
        CritSectionCount = CritSectionCount - 1;
    }
    UnlockReleaseBuffer(buffer);
}

// The new database's catalogs cannot be read from here, but a logged sequence is a file with one page and no init fork.
void reset_in_directory(Oid tablespace, Oid database) {
    const char *path = GetDatabasePath(database, tablespace);
    DIR *directory = AllocateDir(path);
    if (directory == nullptr && errno == ENOENT)
        return;
    while (const dirent *entry = ReadDir(directory, path)) {
        CHECK_FOR_INTERRUPTS();
        const char *name = entry->d_name;
        char file[MAXPGPATH];
        struct stat status = {};
        snprintf(file, sizeof(file), "%s/%s", path, name);
        if (name[strspn(name, "0123456789")] != '\0' || stat(file, &status) != 0 || status.st_size != BLCKSZ)
            continue;
        strlcat(file, "_init", sizeof(file));
        if (stat(file, &status) != 0)
            reset_count(ReadBufferWithoutRelcache({tablespace, database, atooid(name)}, MAIN_FORKNUM, 0, RBM_NORMAL,
                                                  nullptr, true));
    }
    FreeDir(directory);
}

void reset_in_database(const CreatedbStmt *statement) {
    CommandCounterIncrement();
    const Oid database = get_database_oid(statement->dbname, false);
    Relation tablespaces = table_open(TableSpaceRelationId, AccessShareLock);
    TableScanDesc scan = table_beginscan_catalog(tablespaces, 0, nullptr);
    while (HeapTuple row = heap_getnext(scan, ForwardScanDirection))
        if (const Oid tablespace = reinterpret_cast<Form_pg_tablespace>(GETSTRUCT(row))->oid;
            tablespace != GLOBALTABLESPACE_OID)
            reset_in_directory(tablespace, database);
    table_endscan(scan);
    table_close(tablespaces, AccessShareLock);
}

bool sets_logged(const AlterTableStmt *statement) {
    ListCell *cell = nullptr;
    foreach (cell, statement->cmds)
        if (static_cast<const AlterTableCmd *>(lfirst(cell))->subtype == AT_SetLogged)
            return true;
    return false;
}

// The statement names a sequence, or a table whose sequences have changed with it.
void reset_in_relation(const AlterTableStmt *statement) {
    CommandCounterIncrement();
    const Oid named = RangeVarGetRelid(statement->relation, NoLock, true);
    if (named == InvalidOid)
        return;
    ListCell *cell = nullptr;
    foreach (cell, lappend_oid(getOwnedSequences(named), named)) {
        Relation relation = relation_open(lfirst_oid(cell), RowExclusiveLock);
        if (relation->rd_rel->relkind == RELKIND_SEQUENCE && RelationNeedsWAL(relation))
            reset_count(ReadBuffer(relation, 0));
        relation_close(relation, NoLock);
    }
}

} // namespace

bool copies_sequences(const Node *statement) {
    return IsA(statement, CreatedbStmt) ||
           (IsA(statement, AlterTableStmt) && sets_logged(reinterpret_cast<const AlterTableStmt *>(statement)));
}

void reset_copied_sequences(const Node *statement) {
    if (IsA(statement, CreatedbStmt))
        reset_in_database(reinterpret_cast<const CreatedbStmt *>(statement));
    else
        reset_in_relation(reinterpret_cast<const AlterTableStmt *>(statement));
}

} // namespace pg_ha
