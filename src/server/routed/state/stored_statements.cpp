// SPDX-License-Identifier: PostgreSQL
#include "stored_statements.hpp"

#include "prepared_statements.hpp"
#include "routed/internals/backend_internals.hpp"
#include "shared/sessions.hpp"
#include "statement_store.hpp"

extern "C" {
#include "commands/prepare.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

using StatementAction = routing::AttachedStatement::Action;

constexpr int stored_clients_max = 4096;

// The contract follows the text, in the same allocation.
struct Definition {
    StatementKey key;
    StatementText source;
    TimestampTz prepare_time;
    int names;
    uint64 newest_parse; // the highest AttachedStatement::version
};

// The name's characters follow.
struct StoredName {
    Definition *definition;
    bool is_entered; // also if the client has closed it since

    char *text() { return reinterpret_cast<char *>(this + 1); }
};

struct StoredClient {
    uint64 key;
    dlist_node node; // in recent_clients
    List *names;     // of StoredName, sorted
};

HTAB *definitions = nullptr;
HTAB *stored_clients = nullptr;
dlist_head recent_clients; // the newest is the last

// Since the last Attach.
struct LoadedNames {
    StoredClient *client = nullptr; // null if no stored name is visible
    List *entered = NIL;
    List *stand_ins = NIL; // those that were parsed in a failed transaction
};
LoadedNames loaded;

// ---- names ----

auto names_of(const StoredClient *client) { return items_of<StoredName>(client != nullptr ? client->names : NIL); }

struct NamePlace {
    int index;
    StoredName *found;
};

// As in PostgreSQL's table, the end of a long name does not count.
NamePlace find_name(const StoredClient *client, const char *name) {
    const auto order = [name](StoredName *each) { return strncmp(each->text(), name, NAMEDATALEN - 1); };
    const auto names = names_of(client);
    const auto next = std::ranges::partition_point(names, [&](StoredName *each) { return order(each) < 0; });
    return {static_cast<int>(next - names.begin()), next != names.end() && order(*next) == 0 ? *next : nullptr};
}

// ---- PostgreSQL's table ----

// The identifier of its memory tells the statement from one that the client prepares under the same name.
void enter_statement(StoredName *name, CachedPlanSource *statement) {
    enter_prepared_statement(name->text(), statement, name->definition->source.from_sql,
                             name->definition->prepare_time);
    MemoryContextSetIdentifier(statement->context, name->text());
}

// Returns null if the client has closed the statement.
CachedPlanSource *withdraw_statement(StoredName *name) {
    const PreparedStatement *entry = search_prepared_statement(name->text(), HASH_FIND);
    if (entry == nullptr || entry->plansource->context->ident != name->text())
        return nullptr;
    CachedPlanSource *statement = entry->plansource;
    MemoryContextSetIdentifier(statement->context, statement->query_string);
    (void)search_prepared_statement(name->text(), HASH_REMOVE);
    return statement;
}

// A name enters only once, because the client may then close it. PostgreSQL also looks names up outside a transaction.
void enter_name(StoredName *name) {
    if (std::exchange(name->is_entered, true))
        return;
    CachedPlanSource *statement = take_statement(name->definition->key, name->definition->newest_parse).statement;
    MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
    loaded.entered = lappend(loaded.entered, name);
    if (statement == nullptr && IsAbortedTransactionBlockState())
        loaded.stand_ins = lappend(loaded.stand_ins, name);
    MemoryContextSwitchTo(caller);
    const auto build = [&] { SaveCachedPlan(statement = build_statement(name->definition->source)); };
    if (statement == nullptr)
        IsTransactionOrTransactionBlock() ? build() : in_own_transaction(build);
    enter_statement(name, statement);
}

// EXECUTE and FETCH take their columns from another object of their client.
bool can_be_shared(const CachedPlanSource *statement) {
    const RawStmt *parsed = statement->raw_parse_tree;
    return parsed == nullptr || !(IsA(parsed->stmt, ExecuteStmt) || IsA(parsed->stmt, FetchStmt));
}

// The statements that the client has prepared on this backend are dropped. The router sends them when it returns.
void empty_table_of_postgres() {
    withdraw_stand_ins();
    List *entered = std::exchange(loaded, {}).entered;
    for (StoredName *name : items_of<StoredName>(entered)) {
        name->is_entered = false;
        if (CachedPlanSource *statement = withdraw_statement(name); statement != nullptr && can_be_shared(statement))
            store_statement({name->definition->key, statement, name->definition->newest_parse});
        else if (statement != nullptr)
            DropCachedPlan(statement);
    }
    list_free(entered);
    if (count_prepared_statements() > 0)
        DropAllPreparedStatements();
}

// ---- definitions ----

Definition *definition_of(const routing::AttachedStatement &given) {
    StatementKey key = {StatementKey::Kind::named, {}};
    if (given.digest.size() != routing::statement_digest_bytes)
        reject_router_message();
    given.digest.copy(reinterpret_cast<char *>(key.words), sizeof(key.words));
    bool exists = false;
    auto *definition = static_cast<Definition *>(hash_search(definitions, &key, HASH_ENTER, &exists));
    if (exists)
        return definition;
    const char *text = text_of_statement(given).text;
    auto *copy = static_cast<char *>(allocate_stored_text(strlen(text) + 1 + given.contract.size()));
    char *contract = stpcpy(copy, text) + 1;
    const StatementText source = {
        copy, given.from_sql, {contract, given.contract.copy(contract, given.contract.size())}};
    return &(*definition = {key, source, GetCurrentTimestamp(), 0, 0});
}

// ---- clients ----

// Frees the list too.
void free_names(List *names) {
    for (StoredName *name : items_of<StoredName>(names)) {
        Definition *definition = name->definition;
        free_stored_text(name);
        if (--definition->names > 0)
            continue;
        drop_statement(definition->key);
        free_stored_text(const_cast<char *>(definition->source.text));
        (void)hash_search(definitions, &definition->key, HASH_REMOVE, nullptr);
    }
    list_free(names);
}

void add_name(StoredClient *client, const routing::AttachedStatement &given) {
    Definition *definition = definition_of(given);
    definition->newest_parse = std::max(definition->newest_parse, given.version);
    definition->names++;
    const char *text = name_of_statement(given);
    const NamePlace place = find_name(client, text);
    if (place.found != nullptr)
        reject_router_message();
    const Size size = strnlen(text, NAMEDATALEN - 1) + 1;
    MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
    auto *name = static_cast<StoredName *>(allocate_stored_text(sizeof(StoredName) + size));
    *name = {definition, false};
    strlcpy(name->text(), text, size);
    client->names = list_insert_nth(client->names, place.index, name);
    MemoryContextSwitchTo(caller);
}

// A definition outlasts its old name, so that a new name finds its plan.
void change_names(StoredClient *client, const routing::Attach &attach) {
    List *former = attach.drops_statements ? std::exchange(client->names, NIL) : NIL;
    routing::AttachedStatement given;
    for (std::string_view rest = attach.statements; client->names != NIL && routing::decode(rest, given);)
        if (const NamePlace place = find_name(client, name_of_statement(given)); place.found != nullptr) {
            former = lappend(former, place.found);
            client->names = list_delete_nth_cell(client->names, place.index);
        }
    for (std::string_view rest = attach.statements; routing::decode(rest, given);)
        if (given.action == StatementAction::define)
            add_name(client, given);
    free_names(former);
}

void remove_client(StoredClient *client) {
    free_names(client->names);
    dlist_delete(&client->node);
    (void)hash_search(stored_clients, &client->key, HASH_REMOVE, nullptr);
}

void forget_oldest_clients() {
    while (stored_texts_exceed_budget() || hash_get_num_entries(stored_clients) > stored_clients_max) {
        auto *oldest = reinterpret_cast<StoredClient *>(reinterpret_cast<char *>(dlist_head_node(&recent_clients)) -
                                                        offsetof(StoredClient, node));
        if (oldest == loaded.client)
            return;
        send_to_router(routing::StatementsForgotten{oldest->key});
        remove_client(oldest);
        pg_atomic_fetch_add_u64(&session_table->evicted_clients, 1);
    }
}

void load_statements(const routing::Attach &attach) {
    if (definitions == nullptr) {
        definitions = new_table<Definition, StatementKey>("pg_ha definitions");
        stored_clients = new_table<StoredClient, uint64>("pg_ha stored clients");
    }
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
    loaded.client = client;
    change_names(client, attach);
    if (client->names == NIL)
        remove_client(std::exchange(loaded.client, nullptr));
    forget_oldest_clients();
}

} // namespace

// Those of PREPARE are defined first, because a parsed EXECUTE takes its columns from one of them.
void restore_statements(const routing::Attach &attach) {
    if (attach.statements_of != 0)
        return load_statements(attach);
    if (attach.drops_statements)
        DropAllPreparedStatements();
    routing::AttachedStatement given;
    for (std::string_view rest = attach.statements; routing::decode(rest, given);)
        if (given.action == StatementAction::define)
            ensure_transaction();
        else
            DropPreparedStatement(c_string(given.name), false);
    for (const bool from_sql : {true, false})
        for (std::string_view rest = attach.statements; routing::decode(rest, given);)
            if (given.action == StatementAction::define && given.from_sql == from_sql)
                StorePreparedStatement(name_of_statement(given), build_statement(text_of_statement(given)), from_sql);
}

void enter_stored_statement(const char *name) {
    if (StoredName *stored = find_name(loaded.client, name).found)
        without_errors([stored] { enter_name(stored); });
}

void enter_all_stored_statements() {
    for (StoredName *each : names_of(loaded.client))
        without_errors([each] { enter_name(each); });
}

void withdraw_stand_ins() {
    for (; loaded.stand_ins != NIL; loaded.stand_ins = list_delete_last(loaded.stand_ins)) {
        auto *name = static_cast<StoredName *>(llast(loaded.stand_ins));
        if (CachedPlanSource *statement = withdraw_statement(name)) {
            DropCachedPlan(statement);
            name->is_entered = false;
            loaded.entered = list_delete_ptr(loaded.entered, name);
        }
    }
}

void hide_stored_statements() { loaded.client = nullptr; }

int64 count_named_statements() {
    const int unused = loaded.client != nullptr ? list_length(loaded.client->names) - list_length(loaded.entered) : 0;
    return count_prepared_statements() + unused;
}

} // namespace pg_ha
