// SPDX-License-Identifier: PostgreSQL
#include "backend_internals.hpp"

extern "C" {
#include "access/parallel.h"
#include "access/xact.h"
#include "utils/portal.h"
#include "common/hashfn.h"
#include "parser/analyze.h"
#include "utils/memutils.h"
#include "plpgsql.h"
}

#include <utility>

#if PG_VERSION_NUM >= 200000
#error "compare this file and SequenceEntry with dynahash.c, funccache.c, guc.c, plancache.c, prepare.c and sequence.c"
#endif

namespace pg_ha {

namespace {

[[noreturn]] void refuse_private_layout(const char *what) {
    ereport(FATAL, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
                    errmsg("pg_ha does not know the private memory layout of this PostgreSQL server"),
                    errdetail("The layout differs in: %s. This server is PostgreSQL %s.", what,
                              GetConfigOption("server_version", false, false)),
                    errhint("Install a release of pg_ha that supports this server. Until then, connect without "
                            "pg_ha_router, or run a PostgreSQL release that pg_ha was tested with.")));
}

// The first fields of HTAB in dynahash.c.
struct TableStart {
    const char *header;
    void *directory;
    HashValueFunc hash;
};

// Two adjacent fields of HASHHDR in dynahash.c.
struct EntrySizes {
    Size key;
    Size entry;
};

struct TableLayout {
    // hash_create() gives each table a memory context, whose identifier is stored right after the HTAB.
    std::ptrdiff_t name_offset;
    std::ptrdiff_t sizes_offset; // of the EntrySizes in the header
};

// GetMemoryChunkSpace() includes the header of the chunk, which lies before the pointer.
constexpr Size chunk_header_max = 32;

// The offsets differ between versions and builds, so a table with known values shows them.
TableLayout measure_tables() {
    constexpr EntrySizes sizes = {211, 1013};
    HASHCTL options = {};
    options.keysize = sizes.key;
    options.entrysize = sizes.entry;
    options.hash = tag_hash;
    HTAB *sample = hash_create("pg_ha sample", 1, &options, HASH_ELEM | HASH_FUNCTION);
    const auto *start = reinterpret_cast<const TableStart *>(sample);
    const std::ptrdiff_t name_offset = GetMemoryChunkContext(sample)->ident - reinterpret_cast<char *>(sample);
    if (name_offset <= 0 || static_cast<Size>(name_offset) >= GetMemoryChunkSpace(sample) || start->hash != tag_hash)
        refuse_private_layout("hash tables");
    const void *found = memmem(start->header, GetMemoryChunkSpace(const_cast<char *>(start->header)) - chunk_header_max,
                               &sizes, sizeof(sizes));
    if (found == nullptr)
        refuse_private_layout("hash tables");
    const TableLayout layout = {name_offset, static_cast<const char *>(found) - start->header};
    hash_destroy(sample);
    return layout;
}

// No entry is read or written unless its key and the whole have the sizes that this file expects.
HTAB *table_of(MemoryContext context, EntrySizes expected) {
    static TableLayout layout = {};
    if (layout.name_offset == 0)
        layout = measure_tables();
    char *table = const_cast<char *>(context->ident) - layout.name_offset;
    if (memcmp(reinterpret_cast<TableStart *>(table)->header + layout.sizes_offset, &expected, sizeof(expected)) != 0)
        refuse_private_layout(psprintf("the entries of table \"%s\"", context->ident));
    return reinterpret_cast<HTAB *>(table);
}

PrivateTable find_table(MemoryContext parent, const char *name, EntrySizes expected, MemoryContext end = nullptr) {
    for (MemoryContext child = parent->firstchild; child != end; child = child->nextchild)
        if (child->ident != nullptr && child->ident[0] == name[0] && strcmp(child->ident, name) == 0 &&
            strcmp(child->name, "dynahash") == 0)
            return {table_of(child, expected), child};
    return {};
}

#if PG_VERSION_NUM >= 160000
HTAB *settings_table() {
    constexpr EntrySizes sizes = {sizeof(char *), sizeof(char *) + sizeof(void *)}; // the name and the setting
    static HTAB *table = nullptr;
    if (table == nullptr)
        table = find_table(GetMemoryChunkContext(find_setting("pg_ha.routers")), "GUC hash table", sizes).table;
    if (table == nullptr)
        refuse_private_layout("the table of settings");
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
        table = find_table(TopMemoryContext, "Prepared Queries", {NAMEDATALEN, sizeof(PreparedStatement)}).table;
    return table;
}

HTAB *prepared_statements_table() {
    HTAB *table = find_prepared_statements();
    if (table == nullptr)
        refuse_private_layout("the table of prepared statements");
    return table;
}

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
    const PrivateTable found =
        find_table(TopMemoryContext, "Sequence values", {sizeof(Oid), sizeof(SequenceEntry)}, bookmark);
    if (found.table != nullptr || TopMemoryContext->firstchild == bookmark)
        return found;
    if (bookmark == nullptr)
        bookmark = AllocSetContextCreateInternal(TopMemoryContext, "pg_ha bookmark", 0, 1024, 1024);
    MemoryContextSetParent(bookmark, nullptr);
    MemoryContextSetParent(bookmark, TopMemoryContext);
    return {};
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
        refuse_private_layout("the hash function of prepared statements");
    before_statement_lookup = before;
    table->hash = hash_statement_name;
}

PreparedStatement *search_prepared_statement(const char *name, HASHACTION action) {
    return static_cast<PreparedStatement *>(hash_search_with_hash_value(
        prepared_statements_table(), name, string_hash(name, NAMEDATALEN), action, nullptr));
}

void enter_prepared_statement(const char *name, CachedPlanSource *statement, bool from_sql, TimestampTz prepare_time) {
    if (search_prepared_statement(name, HASH_FIND) != nullptr)
        elog(FATAL, "pg_ha: prepared statement \"%s\" already exists", name);
    PreparedStatement *entry = search_prepared_statement(name, HASH_ENTER);
    entry->plansource = statement;
    entry->from_sql = from_sql;
    entry->prepare_time = prepare_time;
}

// Each portal has a memory context below the one that holds the portals themselves.
bool has_portals() {
    static MemoryContext parent = nullptr;
    for (MemoryContext child = TopMemoryContext->firstchild; parent == nullptr; child = child->nextchild) {
        if (child == nullptr)
            refuse_private_layout("the memory of portals");
        parent = strcmp(child->name, "TopPortalContext") == 0 ? child : nullptr;
    }
    return parent->firstchild != nullptr;
}

// The function then seems to have been replaced.
void discard_compiled_function(Oid function) {
#if PG_VERSION_NUM >= 180000
    using Entry = std::pair<CachedFunctionHashKey, CachedFunction *>;
    const char *name = "Cached function hash";
#else
    using Entry = std::pair<PLpgSQL_func_hashkey, PLpgSQL_function *>;
    const char *name = "PLpgSQL function hash";
#endif
    HTAB *table = find_table(TopMemoryContext, name, {sizeof(Entry::first), sizeof(Entry)}).table;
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

// The extended protocol leaves the unnamed portal of the last query behind, after its last row.
bool has_open_cursor() {
    Portal unnamed = GetPortalByName("");
    if (unnamed == nullptr || unnamed->status != PORTAL_READY || !unnamed->atEnd)
        return !ThereAreNoReadyPortals();
    unnamed->status = PORTAL_DONE;
    const bool has_other = !ThereAreNoReadyPortals();
    unnamed->status = PORTAL_READY;
    return has_other;
}

void set_transaction_start(TimestampTz start) {
    const int own_number = std::exchange(ParallelWorkerNumber, 0); // only for an assertion in the next function
    SetParallelStartTimestamps(start, GetCurrentStatementStartTimestamp());
    ParallelWorkerNumber = own_number;
    pgstat_report_xact_timestamp(start);
}

bool is_unnamed(const CachedPlanSource *statement) {
    return strcmp(statement->query_context->name, "unnamed prepared statement") == 0;
}

// PostgreSQL frees only the borrower's own memory contexts, and counts the references to the plan. It invalidates the
// borrower as it does the lender.
void lend_plan(const CachedPlanSource *lender, CachedPlanSource *borrower) {
    const CachedPlanSource own = *borrower;
    *borrower = *lender;
    borrower->context = own.context;
    borrower->query_context = own.query_context;
    borrower->node = own.node;
    borrower->fixed_result = true;
    borrower->cursor_options |= CURSOR_OPT_GENERIC_PLAN;
    borrower->gplan->refcount++;
}

} // namespace pg_ha
