// SPDX-License-Identifier: PostgreSQL
#include "plan_reuse.hpp"

#include "core/planted.hpp"
#include "reusable_plans.hpp"
#include "routed/internals/backend_internals.hpp"
#include "routed/state/session_settings.hpp"
#include "routed/state/statement_store.hpp"
#include "shared/guc.hpp"

extern "C" {
#include "catalog/namespace.h"
#include "storage/lmgr.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"
}

namespace pg_ha {

namespace {

struct MissedLookup {
    StatementKey key;
    uint64 catalog_version;
    bool has_notice; // which each Parse of the statement would have to send again
    int type_count;
    Oid types[routing::looked_up_types_max];
};

// The unnamed statement after a lookup, until PostgreSQL drops it or analyzes it again.
struct UnnamedStatement {
    MemoryContextCallback on_end;
    CachedPlanSource *statement;
};

StoredStatement *lender = nullptr; // it stays pinned until the next lookup replaces the unnamed statement
MissedLookup missed_lookup;
bool awaits_missed_parse = false;
UnnamedStatement *unnamed_statement = nullptr; // only after a miss

// ---- what an analysis depends on ----

uint64 catalog_version = 0;

void count_catalog_change(Datum /*argument*/, CacheId /*cache*/, uint32 /*hash*/) {
    catalog_version += planted(Bug::reuse_ignores_catalog) ? 0 : 1;
}

// PostgreSQL invalidates a statement if one of its objects changes. But a new Parse also finds a new object that hides
// one of them, and checks the privilege to use a schema.
void watch_catalogs() {
    for (const CacheId cache :
         {RELNAMENSP, PROCOID, TYPEOID, CASTSOURCETARGET, ENUMOID, AUTHOID, AUTHMEMROLEMEM, DATABASEOID})
        CacheRegisterSyscacheCallback(cache, count_catalog_change, 0);
}

// Takes the router's hash of the text and the declared types. Each statement has the search path of its analysis.
StatementKey current_key(uint64 parse) {
    if (planted(Bug::reuse_ignores_role)) // the role is also a setting
        return {StatementKey::Kind::unnamed, {parse}};
    return {StatementKey::Kind::unnamed,
            {parse, planted(Bug::reuse_ignores_settings) ? 0 : hash_of_plan_settings(), GetUserId()}};
}

bool is_current(const StoredStatement *plan) {
    const CachedPlanSource *statement = plan->statement;
    return !plan->parse.empty() && plan->version == catalog_version && statement->is_valid &&
           statement->gplan->is_valid;
}

// ---- the store ----

std::string_view body_of_missed_parse(const char *text) {
    Buffer body = new_buffer();
    routing::encode(body, '\0');
    body.append(text, strlen(text) + 1);
    routing::encode(body, static_cast<uint16>(missed_lookup.type_count));
    for (int i = 0; i < missed_lookup.type_count; i++)
        routing::encode(body, missed_lookup.types[i]);
    return body.view();
}

// The original has just been planned for its values, so planning the copy needs no further lock. A cancel request can
// still interrupt it, and then leaves an entry that is not current.
void store_plan(CachedPlanSource *original) {
    CachedPlanSource *statement = CopyCachedPlan(original);
    SaveCachedPlan(statement);
    store_statement({missed_lookup.key, statement, missed_lookup.catalog_version});
    statement->fixed_result = false;
    ReleaseCachedPlan(GetCachedPlan(statement, nullptr, nullptr, nullptr), nullptr);
    // If PostgreSQL has analyzed the copy again, the original is invalid.
    if (!original->is_valid || !is_reusable_plan(statement->gplan))
        return drop_statement(missed_lookup.key);
    StoredStatement planned = take_statement(missed_lookup.key, 0);
    MemoryContext caller = MemoryContextSwitchTo(statement->context);
    planned.parse = body_of_missed_parse(statement->query_string);
    MemoryContextSwitchTo(caller);
    store_statement(planned);
}

// ---- the unnamed statement ----

// A new analysis may give a statement whose plan depends on the values.
void end_unnamed_statement(void *argument) {
    auto *ended = static_cast<UnnamedStatement *>(argument);
    ended->statement->cursor_options &= ~CURSOR_OPT_GENERIC_PLAN;
    if (unnamed_statement == ended)
        unnamed_statement = nullptr;
}

UnnamedStatement *watch_unnamed_statement(CachedPlanSource *statement) {
    auto *watch =
        static_cast<UnnamedStatement *>(MemoryContextAlloc(statement->query_context, sizeof(UnnamedStatement)));
    *watch = {{end_unnamed_statement, watch, nullptr}, statement};
    MemoryContextRegisterResetCallback(statement->query_context, &watch->on_end);
    return watch;
}

// ---- a lookup ----

// The first snapshot of a serializable transaction can wait or fail.
bool can_take_snapshot() {
    return !IsAbortedTransactionBlockState() &&
           (FirstSnapshotSet || !IsolationIsSerializable() || !(XactDeferrable || RecoveryInProgress()));
}

// As a Parse does, this takes a snapshot and the table's lock. It reads the invalidations even if the transaction has
// that lock already, because REVOKE takes none.
bool claim(const StoredStatement *plan) {
    if (!is_current(plan) || !can_take_snapshot())
        return false;
    PushActiveSnapshot(GetTransactionSnapshot());
    PopActiveSnapshot();
    const RangeTblEntry *table = table_of_statement(plan->statement);
    if (!planted(Bug::reuse_takes_no_lock) && !ConditionalLockRelationOid(table->relid, table->rellockmode))
        return false;
    AcceptInvalidationMessages();
    if ((matches_search_path(plan->statement->search_path) || planted(Bug::reuse_ignores_search_path)) &&
        is_current(plan))
        return true;
    if (!planted(Bug::reuse_takes_no_lock))
        UnlockRelationOid(table->relid, table->rellockmode);
    return false;
}

void report_activity(const CachedPlanSource *statement) {
    debug_query_string = statement->query_string;
    pgstat_report_activity(STATE_RUNNING, statement->query_string);
    pgstat_report_query_id(static_cast<const Query *>(linitial(statement->query_list))->queryId, false);
}

void look_up_plan(CachedPlanSource *lookup) {
    const int type_count = lookup->num_params - routing::lookup_hash_types;
    if (type_count < 0 || type_count > routing::looked_up_types_max)
        reject_router_message();
    if (static bool is_watching = false; !std::exchange(is_watching, true))
        watch_catalogs();
    if (lender != nullptr)
        std::exchange(lender, nullptr)->is_pinned = false;
    const StatementKey key = current_key(uint64{lookup->param_types[0]} << 32 | lookup->param_types[1]);
    StoredStatement *plan = find_statement(key, catalog_version);
    const bool is_hit = plan != nullptr && guc_reuse_plans && claim(plan);
    send_to_router(routing::LookupResult{key.words[0], is_hit});
    awaits_missed_parse = !is_hit;
    if (is_hit) {
        without_errors([plan] { // an error would leave half of the message unread
            if (receive_from_router(routing::looked_up_bytes_max + sizeof(uint32), 'P') != plan->parse)
                reject_router_message();
        });
        (lender = plan)->is_pinned = true;
        lend_plan(plan->statement, lookup);
        (void)watch_unnamed_statement(lookup);
        return report_activity(lookup);
    }
    drop_statement(key);
    missed_lookup.key = key;
    missed_lookup.catalog_version = catalog_version;
    missed_lookup.has_notice = false;
    missed_lookup.type_count = type_count;
    std::copy_n(lookup->param_types + routing::lookup_hash_types, type_count, missed_lookup.types);
}

} // namespace

// A named statement could outlast its lender.
bool look_up_plan_if_asked() {
    if (std::exchange(awaits_missed_parse, false) && is_unnamed(newest_saved_statement())) {
        unnamed_statement = watch_unnamed_statement(newest_saved_statement());
        return false;
    }
    if (debug_query_string == nullptr || debug_query_string[0] != routing::lookup_command[0] ||
        debug_query_string != routing::lookup_command || !is_unnamed(newest_saved_statement()))
        return false;
    look_up_plan(newest_saved_statement());
    return awaits_missed_parse;
}

void after_bind() {
    if (unnamed_statement == nullptr || debug_query_string != unnamed_statement->statement->query_string)
        return;
    CachedPlanSource *statement = unnamed_statement->statement;
    unnamed_statement = nullptr;
    if (guc_reuse_plans && statement->is_valid && !missed_lookup.has_notice && !IsAbortedTransactionBlockState() &&
        missed_lookup.catalog_version == catalog_version &&
        missed_lookup.key == current_key(missed_lookup.key.words[0]) && is_reusable_statement(statement))
        store_plan(statement);
}

void note_notice_for_reuse() { missed_lookup.has_notice = true; }

void forget_missed_lookup() { awaits_missed_parse = false; }

} // namespace pg_ha
