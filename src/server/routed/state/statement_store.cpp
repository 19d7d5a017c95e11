// SPDX-License-Identifier: PostgreSQL
#include "statement_store.hpp"

#include "shared/sessions.hpp"

namespace pg_ha {

namespace {

constexpr Size store_bytes_max = Size{128} * 1024 * 1024;
constexpr Size text_bytes_max = store_bytes_max / 4;

// A direct connection would not keep an unnamed statement, so each of its bytes counts so many times.
constexpr Size weight_of_unnamed = 16;

struct StoreEntry {
    StoredStatement stored;
    dlist_node node; // in recent_statements
    Size bytes;
};

dlist_head recent_statements = DLIST_STATIC_INIT(recent_statements); // the newest is the last
Size statement_bytes = 0;
Size text_bytes = 0;

StoreEntry *search_store(const StatementKey &key, HASHACTION action) {
    static HTAB *table = nullptr;
    if (table == nullptr)
        table = new_table<StoreEntry, StatementKey>("pg_ha statement store");
    return static_cast<StoreEntry *>(hash_search(table, &key, action, nullptr));
}

// PostgreSQL plans the first five runs after a Parse for their values. A generic plan can be far slower.
StoredStatement &as_of(uint64 version, StoredStatement &stored) {
    if (stored.version < version) {
        discard_analysis(stored.statement);
        stored.statement->num_custom_plans = 0;
        stored.statement->total_custom_cost = 0;
    }
    return stored;
}

StoreEntry *store_entry_at(dlist_node *node) {
    return reinterpret_cast<StoreEntry *>(reinterpret_cast<char *>(node) - offsetof(StoreEntry, node));
}

void make_room(Size bytes) {
    dlist_node *next = recent_statements.head.next;
    while (statement_bytes + text_bytes + bytes > store_bytes_max && next != &recent_statements.head) {
        const StoreEntry *entry = store_entry_at(next);
        next = next->next;
        if (entry->stored.is_pinned)
            continue;
        drop_statement(entry->stored.key);
        pg_atomic_fetch_add_u64(&session_table->evicted_plans, 1);
    }
}

} // namespace

void store_statement(const StoredStatement &stored) {
    const CachedPlanSource *statement = stored.statement;
    Size bytes = sizeof(StoreEntry) + MemoryContextMemAllocated(statement->context, true) +
                 (statement->gplan != nullptr ? MemoryContextMemAllocated(statement->gplan->context, true) : 0);
    bytes *= stored.key.kind == StatementKey::Kind::unnamed ? weight_of_unnamed : 1;
    drop_statement(stored.key);
    make_room(bytes);
    StoreEntry *entry = search_store(stored.key, HASH_ENTER);
    *entry = {stored, {}, bytes};
    dlist_push_tail(&recent_statements, &entry->node);
    statement_bytes += bytes;
}

StoredStatement *find_statement(const StatementKey &key, uint64 version) {
    StoreEntry *entry = search_store(key, HASH_FIND);
    if (entry == nullptr)
        return nullptr;
    dlist_move_tail(&recent_statements, &entry->node);
    return &as_of(version, entry->stored);
}

StoredStatement take_statement(const StatementKey &key, uint64 version) {
    StoreEntry *entry = search_store(key, HASH_FIND);
    if (entry == nullptr)
        return {};
    const StoredStatement stored = as_of(version, entry->stored);
    statement_bytes -= entry->bytes;
    dlist_delete(&entry->node);
    (void)search_store(key, HASH_REMOVE);
    return stored;
}

void drop_statement(const StatementKey &key) {
    if (CachedPlanSource *statement = take_statement(key, 0).statement)
        DropCachedPlan(statement);
}

void discard_stored_analyses() {
    for (dlist_node *node = recent_statements.head.next; node != &recent_statements.head; node = node->next)
        discard_analysis(store_entry_at(node)->stored.statement);
}

// With small blocks, a long text is not rounded up to a power of two. With a standard size for the first block,
// PostgreSQL would recycle a context that has other limits.
void *allocate_stored_text(Size size) {
    static MemoryContext memory = nullptr;
    if (memory == nullptr)
        memory = AllocSetContextCreateInternal(TopMemoryContext, "pg_ha stored statements", 0, 4096, 8192);
    void *text = MemoryContextAlloc(memory, size);
    text_bytes += GetMemoryChunkSpace(text);
    return text;
}

void free_stored_text(void *text) {
    text_bytes -= GetMemoryChunkSpace(text);
    pfree(text);
}

bool stored_texts_exceed_budget() { return text_bytes > text_bytes_max; }

} // namespace pg_ha
