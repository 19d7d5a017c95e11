// SPDX-License-Identifier: PostgreSQL
//
// As compat.hpp, for what parses, runs and logs a session's statements.
#pragma once

#include "compat.hpp"

extern "C" {
#include "access/xlogreader.h"
#include "nodes/plannodes.h"
#include "parser/analyze.h"
#include "parser/parser.h"
#include "replication/origin.h"
#include "utils/syscache.h"
#if PG_VERSION_NUM >= 190000
#include "commands/sequence_xlog.h"
#endif
}

#if PG_VERSION_NUM < 160000
#define member_can_set_role is_member_of_role
#endif
#if PG_VERSION_NUM < 170000
#define pq_buffer_remaining_data()                                                                                     \
    int { pq_buffer_has_data() }
#endif

namespace pg_ha {

#if PG_VERSION_NUM >= 190000
using CacheId = SysCacheIdentifier;
using QueryJumble = const JumbleState;

// The setting is always on, so PostgreSQL no longer exports its variable.
inline bool standard_conforming_strings = true;
#else
using CacheId = int;
using QueryJumble = JumbleState;
#endif

constexpr bool has_only_standard_strings = PG_VERSION_NUM >= 190000;

// From 19 on, the check of a foreign key looks its row up without the executor, and so without any hook.
constexpr bool checks_keys_without_executor = PG_VERSION_NUM >= 190000;

// For a list of pointers, which must not change meanwhile.
template <class Item> std::span<Item *const> items_of(const List *list) {
    static_assert(sizeof(ListCell) == sizeof(void *));
    return {reinterpret_cast<Item *const *>(list_head(list)), static_cast<std::size_t>(list_length(list))};
}

// Before 16, the walkers of trees take a function without a prototype.
template <class Function> auto as_walker(Function *visit) {
#if PG_VERSION_NUM >= 160000
    return visit;
#else
    return reinterpret_cast<bool (*)()>(reinterpret_cast<void (*)()>(visit));
#endif
}

inline LocalTransactionId local_transaction_of(const PGPROC *process) {
#if PG_VERSION_NUM >= 170000
    return process->vxid.lxid;
#else
    return process->lxid;
#endif
}

inline bool is_wait_for_lsn([[maybe_unused]] const Node *statement) {
#if PG_VERSION_NUM >= 190000
    return IsA(statement, WaitStmt);
#else
    return false;
#endif
}

inline bool selects_on_conflict([[maybe_unused]] const ModifyTable *plan) {
#if PG_VERSION_NUM >= 190000
    return plan->onConflictAction == ONCONFLICT_SELECT;
#else
    return false;
#endif
}

// Returns the range table indexes of the tables that the statement writes.
inline List *result_relations_of(const PlannedStmt *planned) {
#if PG_VERSION_NUM >= 190000
    List *indexes = NIL;
    for (int index = -1; (index = bms_next_member(planned->resultRelationRelids, index)) >= 0;)
        indexes = lappend_int(indexes, index);
    return indexes;
#else
    return planned->resultRelations;
#endif
}

inline bool has_replication_origin() {
#if PG_VERSION_NUM >= 190000
    return replorigin_xact_state.origin != InvalidReplOriginId;
#else
    return replorigin_session_origin != InvalidRepOriginId;
#endif
}

// Only 19 and later set `reason`.
inline XLogRecPtr find_next_record(XLogReaderState *reader, XLogRecPtr from, [[maybe_unused]] char **reason) {
#if PG_VERSION_NUM >= 190000
    return XLogFindNextRecord(reader, from, reason);
#else
    return XLogFindNextRecord(reader, from);
#endif
}

} // namespace pg_ha
