// SPDX-License-Identifier: PostgreSQL
#include "shared_caches.hpp"

#include "backend_internals.hpp"

extern "C" {
#include "catalog/namespace.h"
#include "common/hashfn.h"
#include "miscadmin.h"
#include "parser/analyze.h"
#include "parser/parse_expr.h"
#include "parser/parser.h"
#include "pgtime.h"
#include "storage/bufmgr.h"
#include "utils/array.h"
#include "utils/inval.h"
#include "utils/syscache.h"
}

#include <utility>

namespace pg_ha {

namespace {

// It counts the changes of the client.
uint64 client_number = 0;

// ---- plans ----

// The settings that give a literal or an expression its meaning. PostgreSQL itself tracks search_path and the role.
struct AnalysisSettings {
    const pg_tz *time_zone = session_timezone;
    int date_order = DateOrder;
    int interval_style = IntervalStyle;
    bool array_nulls = Array_nulls;
    bool transforms_null_equals = Transform_null_equals;
    bool operator==(const AnalysisSettings &) const = default;
};

AnalysisSettings settings_of_plans;
bool plans_have_mixed_settings = false;
post_parse_analyze_hook_type analysis_hook_before_sharing = nullptr;

// SET LOCAL leaves no trace in the session's settings, but in the plans.
void note_analysis(ParseState *state, Query *query, JumbleState *jumble) {
    plans_have_mixed_settings = plans_have_mixed_settings || AnalysisSettings() != settings_of_plans;
    if (analysis_hook_before_sharing != nullptr)
        analysis_hook_before_sharing(state, query, jumble);
}

// ---- PL/pgSQL ----

// PL/pgSQL resolves the types of variables once, with the search_path and the schema of the first call.
struct CompiledFunction {
    Oid function;
    uint64 client;
    uint64 settings; // 0: its calls had different ones
};

HTAB *compiled_functions = nullptr;
uint64 schema_changes = 0;

void count_schema_change(Datum /*argument*/, int /*cache*/, uint32 /*hash*/) { schema_changes++; }

uint64 hash_of_compiler_settings() {
    return hash_bytes_extended(reinterpret_cast<const unsigned char *>(namespace_search_path),
                               static_cast<int>(strlen(namespace_search_path)),
                               ((schema_changes << 32) + GetUserId()) * 2 + standard_conforming_strings);
}

// ---- temp_buffers ----

GucIntCheckHook check_of_temp_buffers = nullptr;
bool has_inherited_buffers = false;

// Another client's temporary table must not make a SET fail. The buffers keep their size.
bool check_shared_temp_buffers(int *value, void **extra, GucSource source) {
    return has_inherited_buffers || check_of_temp_buffers(value, extra, source);
}

} // namespace

void share_caches() {
    settings_of_plans = {};
    analysis_hook_before_sharing = std::exchange(post_parse_analyze_hook, note_analysis);
    check_of_temp_buffers = std::exchange(as_int(find_setting("temp_buffers"))->check_hook, check_shared_temp_buffers);
    HASHCTL options = {};
    options.keysize = sizeof(Oid);
    options.entrysize = sizeof(CompiledFunction);
    compiled_functions = hash_create("pg_ha compiled functions", 16, &options, HASH_ELEM | HASH_BLOBS);
    CacheRegisterSyscacheCallback(ATTNUM, count_schema_change, 0);
    CacheRegisterSyscacheCallback(TYPEOID, count_schema_change, 0);
}

void note_changed_settings() { plans_have_mixed_settings = true; }

// Any setting can be part of a plan, through a function that is wrongly marked IMMUTABLE.
void pass_caches_to_client(bool has_other_settings) {
    client_number++;
    has_inherited_buffers = NLocBuffer > 0;
    if (!std::exchange(plans_have_mixed_settings, false) && !has_other_settings &&
        AnalysisSettings() == settings_of_plans)
        return;
    ResetPlanCache();
    settings_of_plans = {};
}

void before_plpgsql_function(Oid function) {
    if (compiled_functions == nullptr)
        return;
    bool is_known = false;
    auto *entry = static_cast<CompiledFunction *>(hash_search(compiled_functions, &function, HASH_ENTER, &is_known));
    uint64 settings = hash_of_compiler_settings();
    if (is_known && entry->settings != settings && entry->client == client_number)
        settings = 0;
    else if (!is_known || entry->settings != settings)
        discard_compiled_function(function);
    *entry = {function, client_number, settings};
}

} // namespace pg_ha
