// SPDX-License-Identifier: PostgreSQL
#include "lock_conflicts.hpp"

#include "routed/link/link.hpp"
#include "routed/link/positions.hpp"
#include "routed/outcome/outcome_search.hpp"
#include "session/wal_notes.hpp"
#include "shared/compat_buffers.hpp"

extern "C" {
#include "access/heapam_xlog.h"
#include "access/htup_details.h"
#include "catalog/pg_index.h"
#include "storage/lmgr.h"
#include "utils/hsearch.h"
#include "utils/rel.h"
}

namespace pg_ha {

namespace {

// ---- what a record does to a row version ----

// Two of these conflict if their sum is at least 5, as in PostgreSQL's table of row-level locks.
enum class RowLock : uint8 { none, key_share, share, no_key_update, update };

bool locks_conflict(RowLock first, RowLock second) { return static_cast<int>(first) + static_cast<int>(second) >= 5; }

// For a multixact, the bits are those of its strongest member.
RowLock lock_of(uint8 bits) {
    if ((bits & XLHL_KEYS_UPDATED) != 0)
        return RowLock::update;
    if ((bits & XLHL_XMAX_LOCK_ONLY) == 0 || (bits & XLHL_XMAX_KEYSHR_LOCK) == 0)
        return RowLock::no_key_update;
    return (bits & XLHL_XMAX_EXCL_LOCK) != 0 ? RowLock::share : RowLock::key_share;
}

struct PageId {
    RelationLocator file;
    BlockNumber block;
};

struct RowChange {
    PageId page{};
    OffsetNumber offset = InvalidOffsetNumber;
    RowLock lock = RowLock::update;
    bool creates = false;
    bool changes_indexes = false;
    bool is_upsert = false;
};

template <class Record> Record main_data_of(XLogReaderState *reader, std::size_t size) {
    Record record = {};
    memcpy(&record, XLogRecGetData(reader), size);
    return record;
}

PageId page_of(XLogReaderState *reader, uint8 number) {
    PageId page = {};
    XLogRecGetBlockTag(reader, number, &page.file, nullptr, &page.block);
    return page;
}

template <class Visit> void visit_multi_insert(XLogReaderState *reader, Visit visit) {
    const auto count = main_data_of<xl_heap_multi_insert>(reader, SizeOfHeapMultiInsert).ntuples;
    for (uint16 i = 0; i < count; i++) {
        auto offset = static_cast<OffsetNumber>(FirstOffsetNumber + i);
        if ((XLogRecGetInfo(reader) & XLOG_HEAP_INIT_PAGE) == 0)
            memcpy(&offset, XLogRecGetData(reader) + SizeOfHeapMultiInsert + i * sizeof(offset), sizeof(offset));
        visit({.page = page_of(reader, 0), .offset = offset, .creates = true, .changes_indexes = true});
    }
}

template <class Visit> void visit_row_changes(XLogReaderState *reader, Visit visit) {
    const int operation = XLogRecGetInfo(reader) & XLOG_HEAP_OPMASK;
    if (XLogRecGetRmid(reader) == RM_HEAP2_ID && operation == XLOG_HEAP2_MULTI_INSERT)
        visit_multi_insert(reader, visit);
    if (XLogRecGetRmid(reader) != RM_HEAP_ID)
        return;
    if (operation == XLOG_HEAP_INSERT) {
        const auto insert = main_data_of<xl_heap_insert>(reader, SizeOfHeapInsert);
        const bool is_upsert = (insert.flags & XLH_INSERT_IS_SPECULATIVE) != 0;
        visit({page_of(reader, 0), insert.offnum, RowLock::update, true, true, is_upsert});
    } else if (operation == XLOG_HEAP_DELETE) {
        const auto removal = main_data_of<xl_heap_delete>(reader, SizeOfHeapDelete);
        visit({.page = page_of(reader, 0), .offset = removal.offnum, .changes_indexes = true});
    } else if (operation == XLOG_HEAP_LOCK) {
        const auto lock = main_data_of<xl_heap_lock>(reader, SizeOfHeapLock);
        visit({page_of(reader, 0), lock.offnum, lock_of(lock.infobits_set)});
    } else if (operation == XLOG_HEAP_UPDATE || operation == XLOG_HEAP_HOT_UPDATE) {
        const auto update = main_data_of<xl_heap_update>(reader, SizeOfHeapUpdate);
        const bool changes_indexes = operation == XLOG_HEAP_UPDATE;
        const PageId old_page = page_of(reader, XLogRecHasBlockRef(reader, 1) ? 1 : 0);
        visit({old_page, update.old_offnum, lock_of(update.old_infobits_set), false, changes_indexes});
        visit({page_of(reader, 0), update.new_offnum, RowLock::update, true, changes_indexes});
    }
}

// ---- the search ----

struct PageUse {
    PageId page;
    RowLock own_locks[MaxHeapTuplesPerPage + 1];

    // Who has created the row version. An earlier one in the same place may have been pruned.
    bool is_own[MaxHeapTuplesPerPage + 1];
    bool is_new[MaxHeapTuplesPerPage + 1];
};

// A table to whose indexes the current transaction has added entries.
struct TableUse {
    RelationLocator file;
    bool has_upsert;

    // Another transaction has removed a row version that may have had one of those entries, or has changed its key.
    bool has_lost_entry;
    bool has_lost_key;
};

struct LockSearch {
    XLogRecPtr since;
    HTAB *pages;
    HTAB *tables;
    OtherTransactions others{};
};

template <class Entry, class Key> Entry *enter(HTAB *table, const Key &key) {
    bool exists = false;
    auto *entry = static_cast<Entry *>(hash_search(table, &key, HASH_ENTER, &exists));
    if (!exists)
        memset(reinterpret_cast<char *>(entry) + sizeof(Key), 0, sizeof(Entry) - sizeof(Key));
    return entry;
}

// A transaction of the previous primary has aborted without a record.
bool is_other_transaction(TransactionId xid) {
    return !TransactionIdIsCurrentTransactionId(xid) && (TransactionIdIsInProgress(xid) || TransactionIdDidCommit(xid));
}

void collect_own_record(XLogReaderState *reader, void *context) {
    const auto *search = static_cast<LockSearch *>(context);
    if (!TransactionIdIsCurrentTransactionId(XLogRecGetXid(reader)))
        return;
    visit_row_changes(reader, [search](const RowChange &change) {
        PageUse *page = enter<PageUse>(search->pages, change.page);
        if (change.creates)
            page->is_own[change.offset] = true;
        else if (!page->is_own[change.offset])
            page->own_locks[change.offset] = std::max(page->own_locks[change.offset], change.lock);
        if (change.creates && change.changes_indexes)
            enter<TableUse>(search->tables, change.page.file)->has_upsert |= change.is_upsert;
    });
}

// A plain INSERT of the original has succeeded, so only a newer row can have had its key. An upsert may have found one.
void check_row_change(LockSearch *search, const RowChange &change, TransactionId xid) {
    auto *page = static_cast<PageUse *>(hash_search(search->pages, &change.page, HASH_FIND, nullptr));
    auto *table = static_cast<TableUse *>(hash_search(search->tables, &change.page.file, HASH_FIND, nullptr));
    if ((page == nullptr && table == nullptr) || !is_other_transaction(xid))
        return;
    if (page != nullptr && locks_conflict(page->own_locks[change.offset], change.lock))
        search->others.have_taken_own_locks = true;
    if (table == nullptr)
        return;
    if (change.creates) {
        enter<PageUse>(search->pages, change.page)->is_new[change.offset] = true;
    } else if (change.changes_indexes && (table->has_upsert || (page != nullptr && page->is_new[change.offset]))) {
        table->has_lost_entry = true;
        table->has_lost_key |= change.lock == RowLock::update;
    }
}

bool locks_own_table(XLogReaderState *reader) {
    if (const Oid table = table_of_lock_note(reader); OidIsValid(table))
        return CheckRelationOidLockedByMe(table, RowShareLock, true);
    if (XLogRecGetRmid(reader) != RM_STANDBY_ID || (XLogRecGetInfo(reader) & ~XLR_INFO_MASK) != XLOG_STANDBY_LOCK)
        return false;
    const auto *record = reinterpret_cast<const xl_standby_locks *>(XLogRecGetData(reader));
    return std::any_of(record->locks, record->locks + record->nlocks, [](const xl_standby_lock &lock) {
        return lock.dbOid == MyDatabaseId && CheckRelationOidLockedByMe(lock.relOid, AccessShareLock, true) &&
               is_other_transaction(lock.xid);
    });
}

// Returns InvalidTransactionId for any other record.
TransactionId committed_by(XLogReaderState *reader) {
    const int operation = XLogRecGetInfo(reader) & XLOG_XACT_OPMASK;
    if (XLogRecGetRmid(reader) != RM_XACT_ID ||
        (operation != XLOG_XACT_COMMIT && operation != XLOG_XACT_COMMIT_PREPARED))
        return InvalidTransactionId;
    xl_xact_parsed_commit commit = {};
    ParseCommitRecord(XLogRecGetInfo(reader), reinterpret_cast<xl_xact_commit *>(XLogRecGetData(reader)), &commit);
    return operation == XLOG_XACT_COMMIT ? XLogRecGetXid(reader) : commit.twophase_xid;
}

void check_other_record(XLogReaderState *reader, void *context) {
    auto *search = static_cast<LockSearch *>(context);
    if (reader->EndRecPtr <= search->since)
        return;
    visit_row_changes(reader,
                      [&](const RowChange &change) { check_row_change(search, change, XLogRecGetXid(reader)); });
    if (locks_own_table(reader))
        search->others.have_taken_own_locks = true;
    TransactionId &oldest = search->others.oldest_committed;
    if (const TransactionId xid = committed_by(reader);
        TransactionIdIsValid(xid) && (!TransactionIdIsValid(oldest) || TransactionIdPrecedes(xid, oldest)))
        oldest = xid;
}

// PostgreSQL's "key" covers only the columns of unique indexes without a predicate or an expression.
bool may_have_shared_key(const TableUse &table) {
    const Oid id = relation_of_file(table.file);
    if (id == InvalidOid || get_rel_relkind(id) == RELKIND_TOASTVALUE)
        return id == InvalidOid;
    Relation relation = RelationIdGetRelation(id);
    const List *indexes = RelationGetIndexList(relation);
    RelationClose(relation);
    bool may_have = false;
    ListCell *cell = nullptr;
    foreach (cell, indexes) {
        HeapTuple row = SearchSysCache1(INDEXRELID, ObjectIdGetDatum(lfirst_oid(cell)));
        if (!HeapTupleIsValid(row))
            return true;
        const auto *index = reinterpret_cast<Form_pg_index>(GETSTRUCT(row));
        const bool is_plain =
            heap_attisnull(row, Anum_pg_index_indpred, nullptr) && heap_attisnull(row, Anum_pg_index_indexprs, nullptr);
        may_have |= index->indisexclusion || (index->indisunique && (table.has_lost_key || !is_plain));
        ReleaseSysCache(row);
    }
    return may_have;
}

} // namespace

// Whoever had a lock before the current transaction has logged that before this transaction's last record.
OtherTransactions find_other_transactions(XLogRecPtr since) {
    MemoryContext memory = AllocSetContextCreateInternal(CurrentMemoryContext, "pg_ha lock search", 0, 8192, 1 << 20);
    MemoryContext caller = MemoryContextSwitchTo(memory);
    XLogFlush(XactLastRecEnd);
    const XLogRecPtr end = current_position().lsn;
    LockSearch search = {since, new_table<PageUse, PageId>("pg_ha locked pages", memory),
                         new_table<TableUse, RelationLocator>("pg_ha locked tables", memory)};
    read_wal(since, end, collect_own_record, &search);
    read_wal(since, end, check_other_record, &search);
    HASH_SEQ_STATUS scan;
    hash_seq_init(&scan, search.tables);
    // A failed subtransaction cannot read the catalogs.
    while (const auto *table = static_cast<const TableUse *>(hash_seq_search(&scan)))
        if (table->has_lost_entry && (!IsTransactionState() || may_have_shared_key(*table)))
            search.others.have_taken_own_locks = true;
    MemoryContextSwitchTo(caller);
    MemoryContextDelete(memory);
    return search.others;
}

} // namespace pg_ha
