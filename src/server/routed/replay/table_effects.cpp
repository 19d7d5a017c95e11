// SPDX-License-Identifier: PostgreSQL
#include "table_effects.hpp"

#include "replay_guard.hpp"
#include "routed/state/pins.hpp"
#include "shared/drain.hpp"

extern "C" {
#include "access/htup_details.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_inherits.h"
#include "utils/inval.h"
#include "utils/syscache.h"
}

#include <array>
#include <utility>

namespace pg_ha {

namespace {

// Of a table, or of any of its partitions.
struct TableKinds {
    Oid table = InvalidOid;
    bool is_foreign = false;
    bool is_unlogged = false;
};

std::array<TableKinds, 127> cached_kinds;

// A change of a partition does not name its ancestors.
void forget_table_kinds(Datum /*argument*/, Oid /*table*/) { cached_kinds.fill({}); }

TableKinds kinds_of(Oid table) {
    TableKinds &cached = cached_kinds[table % cached_kinds.size()];
    if (cached.table == table)
        return cached;
    static bool follows_changes = false;
    if (!std::exchange(follows_changes, true))
        CacheRegisterRelcacheCallback(forget_table_kinds, 0);
    TableKinds kinds = {table};
    List *tables = lappend_oid(NIL, table);
    for (int i = 0; i < list_length(tables); i++) {
        HeapTuple row = SearchSysCache1(RELOID, ObjectIdGetDatum(list_nth_oid(tables, i)));
        if (!HeapTupleIsValid(row))
            continue;
        const auto *entry = reinterpret_cast<Form_pg_class>(GETSTRUCT(row));
        if (entry->relkind == RELKIND_PARTITIONED_TABLE)
            tables = list_concat(tables, find_inheritance_children(entry->oid, NoLock));
        else if (entry->relkind == RELKIND_FOREIGN_TABLE)
            kinds.is_foreign = true;
        else if (entry->relpersistence == RELPERSISTENCE_UNLOGGED)
            kinds.is_unlogged = true;
        ReleaseSysCache(row);
    }
    list_free(tables);
    return cached = kinds;
}

void before_table(Oid table) {
    const TableKinds kinds = table >= FirstNormalObjectId ? kinds_of(table) : TableKinds();
    if (kinds.is_unlogged && !RecoveryInProgress())
        note_lasting_state(routing::Pin::unlogged_tables);
    if (kinds.is_foreign) {
        wait_for_drain();
        before_external_effects();
    }
}

bool sets_unlogged(const AlterTableStmt *statement) {
    for (const AlterTableCmd *command : items_of<AlterTableCmd>(statement->cmds))
        if (command->subtype == AT_SetUnLogged)
            return true;
    return false;
}

} // namespace

// A plan lists the partitions that it reads, but not those that get new rows.
void before_tables_of_query(const List *tables) {
    for (const auto *entry : items_of<RangeTblEntry>(tables)) {
        if (entry->rtekind == RTE_RELATION &&
            (entry->relkind != RELKIND_PARTITIONED_TABLE || entry->rellockmode == RowExclusiveLock))
            before_table(entry->relid);
    }
}

void before_tables_of_utility(const Node *statement) {
    bool fills_unlogged_table = false;
    if (IsA(statement, CopyStmt)) {
        if (const RangeVar *table = reinterpret_cast<const CopyStmt *>(statement)->relation)
            before_table(RangeVarGetRelid(table, NoLock, true));
    } else if (IsA(statement, CreateTableAsStmt)) {
        fills_unlogged_table = reinterpret_cast<const CreateTableAsStmt *>(statement)->into->rel->relpersistence ==
                               RELPERSISTENCE_UNLOGGED;
    } else if (IsA(statement, AlterTableStmt)) {
        fills_unlogged_table = sets_unlogged(reinterpret_cast<const AlterTableStmt *>(statement));
    }
    if (fills_unlogged_table && !RecoveryInProgress())
        note_lasting_state(routing::Pin::unlogged_tables);
}

void before_truncate(Oid table) { before_table(table); }

} // namespace pg_ha
