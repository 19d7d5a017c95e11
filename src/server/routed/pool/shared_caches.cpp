// SPDX-License-Identifier: PostgreSQL
#include "shared_caches.hpp"

#include "clock_literals.hpp"
#include "core/planted.hpp"
#include "routed/internals/backend_internals.hpp"
#include "routed/internals/changed_settings.hpp"
#include "routed/link/link.hpp"
#include "routed/state/session_settings.hpp"
#include "routed/state/statement_store.hpp"

extern "C" {
#include "access/htup_details.h"
#include "catalog/namespace.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_type.h"
#include "executor/execdesc.h"
#include "storage/bufmgr.h"
#include "storage/sinval.h"
#include "utils/array.h"
#include "utils/inval.h"
}

namespace pg_ha {

namespace {

// It counts the changes of the client.
uint64 client_number = 0;

// ---- plans ----

// The hash of the settings under which all plans were made, unless they are private.
uint64 settings_of_plans = 0;

// Any setting can be part of a plan, through a function that is wrongly marked IMMUTABLE.
bool has_immutable_code = false;
uint64 application_of_plans = 0; // the hash of application_name, in which clients differ without any SET

uint64 table_queries = 0; // the number of queries with a table that this backend has started

// Since the current client has got this backend.
struct CacheUse {
    bool plans_are_private = false;       // some plan is right only for this client
    bool has_seen_other_settings = false; // that can change a plan
    bool has_changed_settings = false;    // of any kind
    bool has_seen_other_path = false;     // also if it was only local
    bool may_have_assigned = false;       // any setting, however briefly
};
CacheUse cache_use;

// The cache of types has them as planned expressions.
void discard_domain_constraints() { CallSyscacheCallbacks(CONSTROID, 0); }

// ---- compiled functions ----

// A compiled function keeps the types of its variables and the analysis of its statements from their first use.
struct CompiledFunction {
    Oid function;
    uint64 client;   // that has compiled it
    uint64 settings; // 0: that client's calls had different ones
    uint64 request;  // that has last looked it up
};

HTAB *compiled_functions = nullptr;
GucStringAssignHook assign_of_search_path = nullptr;

// SharedInvalidMessageCounter misses the changes of a transaction that is open, or has rolled back.
uint64 own_schema_changes = 0;

void count_schema_change(Datum /*argument*/, CacheId /*cache*/, uint32 /*hash*/) { own_schema_changes++; }

// Any new object may hide the one that a name has meant.
uint64 hash_of_compiler_settings() {
    const uint64 changes = own_schema_changes + SharedInvalidMessageCounter;
    return hash_of_text(namespace_search_path, (changes << 32) + GetUserId()) + hash_of_plan_settings();
}

// As on a direct connection, a client keeps a function that it has compiled itself.
void note_other_settings(CompiledFunction *entry, uint64 settings) {
    const bool is_own = entry->client == client_number;
    if (!is_own)
        discard_compiled_function(entry->function);
    entry->client = client_number;
    entry->settings = is_own ? 0 : settings;
}

void check_compiled_function(Oid function) {
    bool is_known = false;
    auto *entry = static_cast<CompiledFunction *>(hash_search(compiled_functions, &function, HASH_ENTER, &is_known));
    const uint64 settings = hash_of_compiler_settings();
    if (!is_known)
        entry->client = PG_UINT64_MAX;
    if (!is_known || entry->settings != settings)
        note_other_settings(entry, settings);
    entry->request = routed.ready_count;
}

// ---- settings that change during a request ----

// A statement looks all its functions up before it calls the first, which may be set_config().
void recheck_compiled_functions() {
    HASH_SEQ_STATUS scan;
    hash_seq_init(&scan, compiled_functions);
    while (auto *entry = static_cast<CompiledFunction *>(hash_seq_search(&scan)))
        if (entry->request == routed.ready_count)
            note_other_settings(entry, 0);
}

// SET LOCAL leaves no trace in the session's settings, but in the plans. In turn, an earlier client's plan has
// constants and inlined functions for which that client's settings and role were used. The end of a transaction only
// undoes assignments that have come here.
void note_assigned_setting() {
    if (!IsTransactionState())
        return;
    recheck_compiled_functions();
    if (std::exchange(cache_use.has_seen_other_settings, true))
        return;
    cache_use.plans_are_private = true;
    discard_saved_plans();
    discard_stored_analyses(); // their literals were read with an earlier client's settings
    discard_domain_constraints();
}

// The SET clause of a function comes before the lookups of that function's calls.
void assign_shared_search_path(const char *value, void *extra) {
    static const config_generic *setting = find_setting("search_path");
    assign_of_search_path(value, extra);
    if (!IsTransactionState())
        return;
    if (!std::exchange(cache_use.has_seen_other_path, true))
        discard_domain_constraints();
    if (setting->stack != nullptr && setting->stack->state != GUC_SAVE)
        recheck_compiled_functions();
}

// PostgreSQL tracks the search path itself, and most SET clauses have nothing else.
bool sets_more_than_path(HeapTuple function) {
    bool is_null = false;
    const Datum clauses = SysCacheGetAttr(PROCOID, function, Anum_pg_proc_proconfig, &is_null);
    const ArrayType *all = is_null ? nullptr : DatumGetArrayTypeP(clauses); // NOLINT(performance-no-int-to-ptr)
    return all != nullptr && (ARR_DIMS(all)[0] > 1 || strncmp(VARDATA(ARR_DATA_PTR(all)), "search_path=", 12) != 0);
}

// ---- temp_buffers ----

GucIntCheckHook check_of_temp_buffers = nullptr;
bool has_inherited_buffers = false;

// Another client's temporary table must not make a SET fail. The buffers keep their size.
bool check_shared_temp_buffers(int *value, void **extra, GucSource source) {
    return has_inherited_buffers || check_of_temp_buffers(value, extra, source);
}

} // namespace

// A statement that the client has just sent leaves with that client. Only a prepared one can have come from the store.
[[gnu::hot]] void note_analysis(const ParseState *state, Query *query) {
    if (compiled_functions == nullptr || cache_use.plans_are_private)
        return;
    if (state->p_sourcetext != debug_query_string || count_prepared_statements() > 0)
        cache_use.plans_are_private = has_clock_literal(query);
}

[[gnu::hot]] void note_started_query(const QueryDesc *query) {
    table_queries += query->plannedstmt->relationOids != NIL ? 1 : 0;
}

[[gnu::hot]] uint64 before_planning() { return table_queries; }

// A function that is wrongly marked IMMUTABLE may have put a table's rows into the plan, and those can change.
[[gnu::hot]] void after_planning(uint64 earlier_queries) {
    if (has_immutable_code && table_queries != earlier_queries)
        cache_use.plans_are_private = true;
}

void share_caches() {
    settings_of_plans = hash_of_plan_settings();
    check_of_temp_buffers = std::exchange(as_int(find_setting("temp_buffers"))->check_hook, check_shared_temp_buffers);
    compiled_functions = new_table<CompiledFunction, Oid>("pg_ha compiled functions");
    CacheRegisterSyscacheCallback(ATTNUM, count_schema_change, 0);
    CacheRegisterSyscacheCallback(TYPEOID, count_schema_change, 0);
    assign_of_search_path = std::exchange(as_text(find_setting("search_path"))->assign_hook, assign_shared_search_path);
    for (config_generic *setting : all_settings())
        if ((setting->flags & GUC_CUSTOM_PLACEHOLDER) == 0 && can_change_plans(setting))
            watch_setting(setting, note_assigned_setting);
}

// A custom setting has no assign hook before its first assignment, so this file watches the ways to assign one.
void note_possible_assignment() {
    cache_use.may_have_assigned = true;
    if (has_immutable_code)
        note_assigned_setting();
}

// The settings of a library that was loaded after the login are not watched.
void check_settings_of_plans() {
    if (static uint64 seen = 0; std::exchange(seen, count_settings_reports()) == count_settings_reports())
        return;
    cache_use.has_changed_settings = true;
    cache_use.plans_are_private = cache_use.plans_are_private || hash_of_plan_settings() != settings_of_plans;
}

// No plan is made while the next client's settings are assigned.
void take_caches_from_client() {
    client_number++;
    has_inherited_buffers = NLocBuffer > 0;
    cache_use.has_seen_other_settings = true;
}

// PostgreSQL does not track the search path of a function that is inlined into a domain's constraint.
void pass_caches_to_client(bool has_other_settings) {
    cache_use.has_changed_settings |= has_other_settings;
    const uint64 settings = hash_of_plan_settings();
    const bool discards = cache_use.plans_are_private || settings != settings_of_plans ||
                          (has_immutable_code && (cache_use.has_changed_settings || cache_use.may_have_assigned ||
                                                  hash_of_text(application_name, 0) != application_of_plans));
    if (discards)
        ResetPlanCache();
    if (discards || cache_use.has_changed_settings || cache_use.has_seen_other_path)
        discard_domain_constraints();
    has_immutable_code = has_immutable_code && !discards;
    cache_use = {};
    settings_of_plans = settings;
}

// PostgreSQL analyzes all statements again when a session gets its temporary schema. This backend may have that schema
// from an earlier client. Only the names of relations and types are looked up there.
void note_new_object(Oid catalog) {
    if (compiled_functions != nullptr && OidIsValid(MyProc->tempNamespaceId) &&
        (catalog == RelationRelationId || catalog == TypeRelationId) && !planted(Bug::plans_ignore_temporary_objects))
        ResetPlanCache();
}

void note_volatility(HeapTuple row) {
    if (compiled_functions == nullptr ||
        reinterpret_cast<Form_pg_proc>(GETSTRUCT(row))->provolatile != PROVOLATILE_IMMUTABLE)
        return;
    has_immutable_code = true;
    application_of_plans = hash_of_text(application_name, 0);
}

// From PostgreSQL 18 on, SQL functions also stay compiled.
void before_cached_function(HeapTuple row) {
    if (compiled_functions == nullptr)
        return;
    const auto *function = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row));
    const bool is_sql = function->prolang == SQLlanguageId;
    if (sets_more_than_path(row))
        note_possible_assignment();
    note_volatility(row);
    cache_use.plans_are_private = cache_use.plans_are_private || (is_sql && inlines_clock_literal(row));
    if (!is_sql || PG_VERSION_NUM >= 180000)
        check_compiled_function(function->oid);
}

} // namespace pg_ha
