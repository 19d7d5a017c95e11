// SPDX-License-Identifier: PostgreSQL
#include "stored_statements.hpp"

#include "backend_internals.hpp"
#include "prepared_statements.hpp"

extern "C" {
#include "access/xact.h"
#include "commands/prepare.h"
#include "utils/memutils.h"
}

#include <algorithm>
#include <span>
#include <utility>

namespace pg_ha {

namespace {

// Beyond these, the backend forgets the clients that it has not served for the longest time.
constexpr Size stored_bytes_max = Size{32} * 1024 * 1024;
constexpr int stored_clients_max = 4096;

constexpr int spare_plans_max = 1000;

struct DefinitionKey {
    char digest[routing::statement_digest_bytes];
    uint64 serial; // 0 if clients may share the definition
};

struct SharedPlan;

struct Definition {
    DefinitionKey key;
    CachedPlanSource *original; // PostgreSQL gets only copies, which a client may close
    bool from_sql;
    TimestampTz prepare_time;
    int names;
    uint64 newest_parse; // the highest AttachedStatement::version

    // A copy that no name uses now. If it is stale, its analysis may be older than the newest Parse.
    SharedPlan *spare;
    bool spare_is_stale;
};

// It is allocated in the memory of its statement, and so ends when PostgreSQL drops that statement.
struct SharedPlan {
    dlist_node node; // in spare_plans or entered_plans
    MemoryContextCallback on_drop;
    CachedPlanSource *statement;
    Definition *definition;
    const char *name; // in PostgreSQL's table
};

// The name's characters follow.
struct StoredName {
    Definition *definition;
    uint64 entered_in; // a load_number

    char *text() { return reinterpret_cast<char *>(this + 1); }
};

struct StoredClient {
    uint64 key;
    dlist_node node; // in recent_clients
    List *names;     // of StoredName, sorted
};

MemoryContext store_context = nullptr;
HTAB *definitions = nullptr;
HTAB *stored_clients = nullptr;
Size stored_bytes = 0;

// The newest is the last.
dlist_head recent_clients;
dlist_head spare_plans;
dlist_head entered_plans;
int spare_plan_count = 0;

// Null if no stored name is visible.
StoredClient *current_client = nullptr;
uint64 load_number = 0;
int entered_name_count = 0;

// ---- names ----

StoredName *name_in(const ListCell &cell) { return static_cast<StoredName *>(cell.ptr_value); }

std::span<ListCell> names_of(const StoredClient *client) {
    if (client == nullptr || client->names == NIL)
        return {};
    return {client->names->elements, static_cast<std::size_t>(client->names->length)};
}

struct NamePlace {
    int index;
    StoredName *found;
};

// As in PostgreSQL's table, the end of a long name does not count.
NamePlace find_name(const StoredClient *client, const char *name) {
    const auto order = [name](const ListCell &cell) { return strncmp(name_in(cell)->text(), name, NAMEDATALEN - 1); };
    const std::span<ListCell> names = names_of(client);
    const auto next = std::ranges::partition_point(names, [&](const ListCell &cell) { return order(cell) < 0; });
    return {static_cast<int>(next - names.begin()),
            next != names.end() && order(*next) == 0 ? name_in(*next) : nullptr};
}

Size bytes_of(StoredName *name) { return GetMemoryChunkSpace(name) + sizeof(ListCell); }

// ---- plans ----

void unlink_plan(void *argument) {
    auto *plan = static_cast<SharedPlan *>(argument);
    dlist_delete(&plan->node);
    if (plan->definition->spare != plan)
        return;
    plan->definition->spare = nullptr;
    spare_plan_count--;
}

void keep_as_spare(SharedPlan *plan) {
    dlist_push_tail(&spare_plans, &plan->node);
    plan->definition->spare = plan;
    spare_plan_count++;
}

void copy_original(Definition *definition) {
    CachedPlanSource *statement = CopyCachedPlan(definition->original);
    auto *plan = static_cast<SharedPlan *>(MemoryContextAlloc(statement->context, sizeof(SharedPlan)));
    *plan = {{}, {unlink_plan, plan, nullptr}, statement, definition, nullptr};
    SaveCachedPlan(statement);
    keep_as_spare(plan);
    MemoryContextRegisterResetCallback(statement->context, &plan->on_drop);
}

// This also runs outside a transaction and in a failed one, so it must not read the catalog. A name enters only once,
// because the client may then close it.
void enter_name(StoredName *name) {
    if (name->entered_in == load_number)
        return;
    Definition *definition = name->definition;
    if (definition->spare == nullptr)
        copy_original(definition);
    else if (std::exchange(definition->spare_is_stale, false))
        discard_analysis(definition->spare->statement);
    SharedPlan *plan = definition->spare;
    PreparedStatement *entry = enter_prepared_statement(name->text());
    entry->plansource = plan->statement;
    entry->from_sql = definition->from_sql;
    entry->prepare_time = definition->prepare_time;
    unlink_plan(plan);
    dlist_push_tail(&entered_plans, &plan->node);
    plan->name = name->text();
    name->entered_in = load_number;
    entered_name_count++;
}

// The statements that the client has prepared on this backend are dropped. The router sends them when it returns.
void empty_table_of_postgres() {
    current_client = nullptr;
    while (!dlist_is_empty(&entered_plans)) {
        auto *plan = reinterpret_cast<SharedPlan *>(dlist_head_node(&entered_plans));
        (void)hash_search(prepared_statements_table(), plan->name, HASH_REMOVE, nullptr);
        if (plan->definition->spare != nullptr) {
            DropCachedPlan(plan->statement);
        } else {
            unlink_plan(plan);
            keep_as_spare(plan);
        }
    }
    while (spare_plan_count > spare_plans_max)
        DropCachedPlan(reinterpret_cast<SharedPlan *>(dlist_head_node(&spare_plans))->statement);
    if (count_prepared_statements() > 0)
        DropAllPreparedStatements();
    load_number++;
    entered_name_count = 0;
}

// ---- definitions ----

DefinitionKey key_of(const routing::AttachedStatement &given) {
    DefinitionKey key = {};
    if (given.digest.size() != sizeof(key.digest))
        reject_router_message();
    std::ranges::copy(given.digest, key.digest);
    return key;
}

Definition *find_definition(const routing::AttachedStatement &given) {
    const DefinitionKey key = key_of(given);
    return definitions != nullptr ? static_cast<Definition *>(hash_search(definitions, &key, HASH_FIND, nullptr))
                                  : nullptr;
}

Size bytes_of(const Definition *definition) {
    return sizeof(Definition) + MemoryContextMemAllocated(definition->original->context, true);
}

// A parsed EXECUTE takes its columns from another statement of its client, so no other client may share it.
Definition *add_definition(const routing::AttachedStatement &given) {
    static uint64 last_serial = 0;
    CachedPlanSource *original = build_statement(given);
    CachedPlanSetParentContext(original, store_context);
    DefinitionKey key = key_of(given);
    if (original->raw_parse_tree != nullptr && IsA(original->raw_parse_tree->stmt, ExecuteStmt))
        key.serial = ++last_serial;
    auto *definition = static_cast<Definition *>(hash_search(definitions, &key, HASH_ENTER, nullptr));
    *definition = {key, original,      given.from_sql, GetCurrentStatementStartTimestamp(),
                   0,   given.version, nullptr,        false};
    stored_bytes += bytes_of(definition);
    return definition;
}

// Frees the list too.
void drop_definitions_without_names(List *candidates) {
    ListCell *cell = nullptr;
    foreach (cell, candidates) {
        auto *definition = static_cast<Definition *>(lfirst(cell));
        if (definition->names > 0)
            continue;
        stored_bytes -= bytes_of(definition);
        if (definition->spare != nullptr)
            DropCachedPlan(definition->spare->statement);
        DropCachedPlan(definition->original);
        (void)hash_search(definitions, &definition->key, HASH_REMOVE, nullptr);
    }
    list_free(candidates);
}

// ---- clients ----

// A definition that has lost its last name is appended to `unnamed`.
void remove_name(StoredClient *client, int index, List **unnamed) {
    StoredName *name = name_in(names_of(client)[index]);
    client->names = list_delete_nth_cell(client->names, index);
    if (--name->definition->names == 0)
        *unnamed = lappend(*unnamed, name->definition);
    stored_bytes -= bytes_of(name);
    pfree(name);
}

void remove_all_names(StoredClient *client, List **unnamed) {
    while (client->names != NIL)
        remove_name(client, list_length(client->names) - 1, unnamed);
}

void add_name(StoredClient *client, const routing::AttachedStatement &given) {
    Definition *definition = find_definition(given);
    if (definition == nullptr)
        definition = add_definition(given);
    definition->spare_is_stale = definition->spare_is_stale || given.version > definition->newest_parse;
    definition->newest_parse = std::max(definition->newest_parse, given.version);
    definition->names++;
    const char *text = name_of_statement(given);
    const NamePlace place = find_name(client, text);
    if (place.found != nullptr)
        reject_router_message();
    const Size size = strnlen(text, NAMEDATALEN - 1) + 1;
    MemoryContext caller = MemoryContextSwitchTo(store_context);
    auto *name = static_cast<StoredName *>(palloc(sizeof(StoredName) + size));
    *name = {definition, 0};
    strlcpy(name->text(), text, size);
    client->names = list_insert_nth(client->names, place.index, name);
    MemoryContextSwitchTo(caller);
    stored_bytes += bytes_of(name);
}

// All old names go first, and those of PREPARE come first, because a parsed EXECUTE looks one of them up.
void change_names(StoredClient *client, const routing::Attach &attach) {
    List *unnamed = NIL;
    if (attach.drops_statements)
        remove_all_names(client, &unnamed);
    routing::AttachedStatement given;
    for (std::string_view rest = attach.statements; client->names != NIL && routing::decode(rest, given);)
        if (const NamePlace place = find_name(client, name_of_statement(given)); place.found != nullptr)
            remove_name(client, place.index, &unnamed);
    for (const bool from_sql : {true, false})
        for (std::string_view rest = attach.statements; routing::decode(rest, given);)
            if (given.action == routing::AttachedStatement::Action::define && given.from_sql == from_sql)
                add_name(client, given);
    drop_definitions_without_names(unnamed);
}

void remove_client(StoredClient *client) {
    List *unnamed = NIL;
    remove_all_names(client, &unnamed);
    drop_definitions_without_names(unnamed);
    dlist_delete(&client->node);
    (void)hash_search(stored_clients, &client->key, HASH_REMOVE, nullptr);
}

void forget_oldest_clients() {
    while (stored_bytes > stored_bytes_max || hash_get_num_entries(stored_clients) > stored_clients_max) {
        auto *oldest = reinterpret_cast<StoredClient *>(reinterpret_cast<char *>(dlist_head_node(&recent_clients)) -
                                                        offsetof(StoredClient, node));
        if (oldest == current_client)
            return;
        send_to_router(routing::StatementsForgotten{oldest->key});
        remove_client(oldest);
    }
}

HTAB *create_store_table(const char *name, Size key_bytes, Size entry_bytes) {
    HASHCTL options = {};
    options.keysize = key_bytes;
    options.entrysize = entry_bytes;
    options.hcxt = store_context;
    return hash_create(name, 16, &options, HASH_ELEM | HASH_BLOBS | HASH_CONTEXT);
}

void create_store() {
    store_context = AllocSetContextCreateInternal(TopMemoryContext, "pg_ha stored statements", 0, 8192, 65536);
    definitions = create_store_table("pg_ha definitions", sizeof(DefinitionKey), sizeof(Definition));
    stored_clients = create_store_table("pg_ha stored clients", sizeof(uint64), sizeof(StoredClient));
}

} // namespace

// Only a name that is not ASCII needs a conversion.
bool needs_catalog_to_store(std::string_view statements) {
    for (routing::AttachedStatement given; routing::decode(statements, given);) {
        if (given.action != routing::AttachedStatement::Action::define)
            continue;
        if (!routing::is_ascii_name(given.name) || find_definition(given) == nullptr)
            return true;
    }
    return false;
}

void load_statements(const routing::Attach &attach) {
    if (store_context == nullptr)
        create_store();
    empty_table_of_postgres();
    bool is_stored = false;
    auto *client =
        static_cast<StoredClient *>(hash_search(stored_clients, &attach.statements_of, HASH_ENTER, &is_stored));
    if (!is_stored && !attach.drops_statements)
        reject_router_message();
    if (is_stored)
        dlist_delete(&client->node);
    else
        client->names = NIL;
    dlist_push_tail(&recent_clients, &client->node);
    current_client = client;
    change_names(client, attach);
    if (client->names == NIL)
        remove_client(std::exchange(current_client, nullptr));
    forget_oldest_clients();
}

void enter_stored_statement(const char *name) {
    if (StoredName *stored = find_name(current_client, name).found)
        enter_name(stored);
}

void enter_all_stored_statements() {
    for (const ListCell &cell : names_of(current_client))
        enter_name(name_in(cell));
}

void hide_stored_statements() { current_client = nullptr; }

int count_unused_statements() {
    return current_client != nullptr ? list_length(current_client->names) - entered_name_count : 0;
}

} // namespace pg_ha
