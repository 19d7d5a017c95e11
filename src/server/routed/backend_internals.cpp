// SPDX-License-Identifier: PostgreSQL
#include "backend_internals.hpp"

extern "C" {
#include "common/hashfn.h"
#include "parser/analyze.h"
#include "utils/memutils.h"
#include "plpgsql.h"
}

#if PG_VERSION_NUM >= 190000
#error "compare this file and SequenceEntry with dynahash.c, funccache.c, guc.c, plancache.c, prepare.c and sequence.c"
#endif

namespace pg_ha {

namespace {

// hash_create() gives each table a memory context, whose identifier is stored right after the table's header.
HTAB *table_of(MemoryContext context) {
    HASHCTL options = {};
    options.keysize = options.entrysize = sizeof(Oid);
    HTAB *sample = hash_create("pg_ha sample", 1, &options, HASH_ELEM | HASH_BLOBS);
    const std::ptrdiff_t header_bytes = GetMemoryChunkContext(sample)->ident - reinterpret_cast<char *>(sample);
    if (header_bytes <= 0 || static_cast<Size>(header_bytes) >= GetMemoryChunkSpace(sample))
        elog(FATAL, "pg_ha: the hash tables of this PostgreSQL have an unknown layout");
    hash_destroy(sample);
    return reinterpret_cast<HTAB *>(const_cast<char *>(context->ident) - header_bytes);
}

PrivateTable find_table(MemoryContext parent, const char *name, MemoryContext end = nullptr) {
    for (MemoryContext child = parent->firstchild; child != end; child = child->nextchild)
        if (child->ident != nullptr && child->ident[0] == name[0] && strcmp(child->ident, name) == 0 &&
            strcmp(child->name, "dynahash") == 0)
            return {table_of(child), child};
    return {};
}

#if PG_VERSION_NUM >= 160000
HTAB *settings_table() {
    static HTAB *table = nullptr;
    if (table == nullptr)
        table = find_table(GetMemoryChunkContext(find_setting("pg_ha.routers")), "GUC hash table").table;
    if (table == nullptr)
        elog(FATAL, "pg_ha: could not find the table of settings");
    return table;
}
#endif

CachedPlanSource *empty_statement() {
    CachedPlanSource *statement = CreateCachedPlan(nullptr, "", CMDTAG_UNKNOWN);
    statement->is_complete = true;
    return statement;
}

// SaveCachedPlan() appends to a circular list, so the node after the last statement is the head of that list.
const dlist_node *head_of_saved_statements() {
    static const dlist_node *head = nullptr;
    if (head == nullptr) {
        CachedPlanSource *sample = empty_statement();
        SaveCachedPlan(sample);
        head = sample->node.next;
        DropCachedPlan(sample);
    }
    return head;
}

CachedPlanSource *statement_at(dlist_node *node) {
    return reinterpret_cast<CachedPlanSource *>(reinterpret_cast<char *>(node) - offsetof(CachedPlanSource, node));
}

// Returns null until the session has prepared a statement.
HTAB *find_prepared_statements() {
    static HTAB *table = nullptr;
    if (table == nullptr)
        table = find_table(TopMemoryContext, "Prepared Queries").table;
    return table;
}

// The first fields of HTAB in dynahash.c.
struct TableStart {
    void *header;
    void *directory;
    HashValueFunc hash;
};

void (*before_statement_lookup)(const char *name) = nullptr;

// hash_search() computes the hash before it reads the table, so the table may change here.
uint32 hash_statement_name(const void *name, Size size) {
    before_statement_lookup(static_cast<const char *>(name));
    return string_hash(name, size);
}

} // namespace

CachedPlanSource *newest_saved_statement() { return statement_at(head_of_saved_statements()->prev); }

// As in ResetPlanCache(), a statement that needs no analysis must stay valid.
void discard_analysis(CachedPlanSource *statement) {
    if (statement->raw_parse_tree != nullptr && analyze_requires_snapshot(statement->raw_parse_tree))
        statement->is_valid = false;
}

void discard_saved_plans() {
    const dlist_node *head = head_of_saved_statements();
    for (dlist_node *node = head->next; node != head; node = node->next) {
        CachedPlanSource *statement = statement_at(node);
        if (statement->gplan != nullptr)
            statement->gplan->is_valid = false;
        if (statement->parserSetup != nullptr)
            discard_analysis(statement);
    }
}

// This runs at each commit. A new context becomes its parent's first child, so those after the bookmark are known.
PrivateTable find_sequence_table() {
    static MemoryContext bookmark = nullptr;
    const PrivateTable found = find_table(TopMemoryContext, "Sequence values", bookmark);
    if (found.table != nullptr || TopMemoryContext->firstchild == bookmark)
        return found;
    if (bookmark == nullptr)
        bookmark = AllocSetContextCreateInternal(TopMemoryContext, "pg_ha bookmark", 0, 1024, 1024);
    MemoryContextSetParent(bookmark, nullptr);
    MemoryContextSetParent(bookmark, TopMemoryContext);
    return {};
}

HTAB *prepared_statements_table() {
    HTAB *table = find_prepared_statements();
    if (table == nullptr)
        elog(FATAL, "pg_ha: could not find the table of prepared statements");
    return table;
}

int64 count_prepared_statements() {
    HTAB *table = find_prepared_statements();
    return table != nullptr ? hash_get_num_entries(table) : 0;
}

void watch_statement_lookups(void (*before)(const char *name)) {
    if (find_prepared_statements() == nullptr) {
        StorePreparedStatement("pg_ha sample", empty_statement(), false);
        DropPreparedStatement("pg_ha sample", true);
    }
    auto *table = reinterpret_cast<TableStart *>(prepared_statements_table());
    if (table->hash != string_hash)
        elog(FATAL, "pg_ha: the table of prepared statements has an unknown hash function");
    before_statement_lookup = before;
    table->hash = hash_statement_name;
}

PreparedStatement *enter_prepared_statement(const char *name) {
    bool exists = false;
    void *entry = hash_search_with_hash_value(prepared_statements_table(), name, string_hash(name, NAMEDATALEN),
                                              HASH_ENTER, &exists);
    if (exists)
        elog(FATAL, "pg_ha: prepared statement \"%s\" already exists", name);
    return static_cast<PreparedStatement *>(entry);
}

// Each portal has a memory context below the one that holds the portals themselves.
bool has_portals() {
    static MemoryContext parent = nullptr;
    for (MemoryContext child = TopMemoryContext->firstchild; parent == nullptr; child = child->nextchild) {
        if (child == nullptr)
            elog(FATAL, "pg_ha: could not find the memory of portals");
        parent = strcmp(child->name, "TopPortalContext") == 0 ? child : nullptr;
    }
    return parent->firstchild != nullptr;
}

// The function then seems to have been replaced.
void discard_compiled_function(Oid function) {
#if PG_VERSION_NUM >= 180000
    using Entry = std::pair<CachedFunctionHashKey, CachedFunction *>;
    HTAB *table = find_table(TopMemoryContext, "Cached function hash").table;
#else
    using Entry = std::pair<PLpgSQL_func_hashkey, PLpgSQL_function *>;
    HTAB *table = find_table(TopMemoryContext, "PLpgSQL function hash").table;
#endif
    if (table == nullptr)
        return;
    HASH_SEQ_STATUS scan;
    hash_seq_init(&scan, table);
    while (const auto *entry = static_cast<const Entry *>(hash_seq_search(&scan)))
        if (entry->first.funcOid == function)
            entry->second->fn_xmin = InvalidTransactionId;
}

int64 count_settings() {
#if PG_VERSION_NUM >= 160000
    return hash_get_num_entries(settings_table());
#else
    return GetNumConfigOptions();
#endif
}

void remove_custom_setting(config_generic *setting) {
#if PG_VERSION_NUM >= 160000
    (void)hash_search(settings_table(), static_cast<const void *>(&setting->name), HASH_REMOVE, nullptr);
    if (setting->source != PGC_S_DEFAULT)
        dlist_delete(&setting->nondef_link);
#else
    // The sorted array cannot shrink. This name is invalid, and keeps the order.
    setting->name = MemoryContextStrdup(TopMemoryContext, psprintf("%s\1", setting->name));
    setting->flags &= ~GUC_CUSTOM_PLACEHOLDER;
#endif
    setting->source = setting->reset_source = PGC_S_DEFAULT;
}

} // namespace pg_ha
