// SPDX-License-Identifier: PostgreSQL
//
// The predefined role ha_operator, and the two functions that spare it privileges outside the extension.
//
// The role may operate the cluster. It must never be able to change PostgreSQL's configuration at will, or to create
// objects in a schema that superusers search: either would make it a superuser.
//
// Nothing here has a destructor, so an ERROR may leave from anywhere.
#include "operator_role.hpp"

#include "driver/operations.hpp"

#include "config/alter_system.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"
#include "spi.hpp"

extern "C" {
#include "access/htup_details.h"
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/extension.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/fmgrprotos.h"
#include "utils/syscache.h"

PG_FUNCTION_INFO_V1(ha_grant_operator);
PG_FUNCTION_INFO_V1(ha_set_voter);
PG_FUNCTION_INFO_V1(ha_drill_table);
}

#include <algorithm>

namespace pg_ha {

namespace {

constexpr const char *operator_functions[] = {
    "ha_switchover(text)",
    "ha_switchover_check(text)",
    "ha_failover(text, boolean)",
    "ha_failover_check()",
    "ha_pause()",
    "ha_resume()",
    "ha_remove_member(text)",
    "ha_fence(text, text)",
    "ha_unfence(text)",
    "ha_set(text, text)",
    "ha_set_voter(boolean)",
    "ha_drill_table(text)",
    "ha_rejoin(boolean)",
    "ha_restart(boolean)",
};

// These are granted to PUBLIC, because the scripts of earlier releases would fail to grant them to ha_operator.
constexpr std::string_view checked_operator_functions[] = {
    "ha_request_switchover", "ha_forget_slot", "ha_rolling_restart", "ha_backup_now", "ha_cancel_job", "ha_doctor",
};

// They change nothing, or check for the attribute REPLICATION. So does each function whose name ends with "_status".
constexpr std::string_view open_functions[] = {
    "ha_is_primary",         "ha_primary",           "ha_transaction_token", "ha_transaction_outcome",
    "ha_wait_for",           "ha_event_log",         "ha_config_check",      "ha_backup_runs",
    "ha_second_backup_runs", "ha_config_peer",       "ha_data_files",        "ha_page_digests",
    "ha_flush_wal",          "ha_request_challenge", "ha_run_request",       "ha_cluster_event_log",
};

// The C symbol of a function of this library, or an empty text. Unlike the name, it survives ALTER FUNCTION.
std::string_view symbol_of(Oid function) {
    HeapTuple row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
    if (row == nullptr)
        return {};
    const auto column = [row](AttrNumber number) -> std::string_view {
        bool is_null = false;
        const Datum value = SysCacheGetAttr(PROCOID, row, number, &is_null);
        return is_null ? "" : TextDatumGetCString(value); // NOLINT(performance-no-int-to-ptr)
    };
    const bool is_ours = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row))->prolang == ClanguageId &&
                         column(Anum_pg_proc_probin).ends_with("pg_ha");
    const std::string_view symbol = is_ours ? column(Anum_pg_proc_prosrc) : "";
    ReleaseSysCache(row);
    return symbol;
}

bool is_for_operators(std::string_view symbol) {
    const auto declares = [symbol](std::string_view listed) { return listed.substr(0, listed.find('(')) == symbol; };
    return std::ranges::contains(checked_operator_functions, symbol) ||
           std::ranges::any_of(operator_functions, declares);
}

// Whether a grant to the role would reach any user.
bool is_in_use(Oid role) {
    execute(psprintf("SELECT FROM pg_roles r WHERE oid = %u AND "
                     "(rolcanlogin OR EXISTS (SELECT FROM pg_auth_members WHERE roleid = r.oid))",
                     role));
    return SPI_processed > 0;
}

void grant_privileges(const char *schema) {
    execute(psprintf("SELECT WHERE has_schema_privilege('%s', %s::regnamespace::oid, 'USAGE')", operator_role_name,
                     quote_literal_cstr(schema)));
    if (SPI_processed == 0)
        execute(psprintf("GRANT USAGE ON SCHEMA %s TO %s", schema, operator_role_name));
    execute(psprintf("GRANT pg_monitor, pg_checkpoint TO %s", operator_role_name));
    for (const char *function : operator_functions)
        execute(psprintf("GRANT EXECUTE ON FUNCTION %s.%s TO %s", schema, function, operator_role_name));
}

// A GRANT in an extension's script records all privileges on the object as initial ones. pg_dump would then omit the
// grants that users have made before an update.
void grant_as_a_user_would(const char *schema) {
    const bool in_script = creating_extension;
    creating_extension = false;
    PG_TRY();
    { grant_privileges(schema); }
    PG_FINALLY();
    { creating_extension = in_script; }
    PG_END_TRY();
}

} // namespace

// A function that no list names is for superusers.
[[gnu::hot]] void check_caller_of(Oid function) {
    const std::string_view symbol = function < FirstNormalObjectId ? "" : symbol_of(function);
    if (!symbol.starts_with("ha_") || symbol.ends_with("_status") || std::ranges::count(open_functions, symbol) > 0 ||
        superuser())
        return;
    if (!is_for_operators(symbol))
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                        errmsg("must be superuser to call %s()", get_func_name(function)),
                        errhint("Connect as a superuser. A grant of EXECUTE is not enough.")));
    if (const Oid role = get_role_oid(operator_role_name, true);
        !OidIsValid(role) || !has_privs_of_role(GetUserId(), role))
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                        errmsg("permission denied for function %s", get_func_name(function)),
                        errhint("It needs a superuser or a member of %s. A grant of EXECUTE is not enough.",
                                operator_role_name)));
}

[[gnu::hot]] void check_refresh_of_store(UtilityCall &call) {
    if (const ::Node *statement = call.planned->utilityStmt; IsA(statement, RefreshMatViewStmt) && !superuser()) {
        const RangeVar *view = reinterpret_cast<const RefreshMatViewStmt *>(statement)->relation;
        const Oid extension = getExtensionOfObject(RelationRelationId, RangeVarGetRelid(view, NoLock, true));
        if (OidIsValid(extension) && extension == get_extension_oid("pg_ha", true))
            ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                            errmsg("must be superuser to refresh \"%s\"", view->relname),
                            errhint("pg_ha keeps its own records there. Leave this view out.")));
    }
    call.proceed();
}

} // namespace pg_ha

// Roles belong to all databases, so the role may exist already, and for another purpose. An installation or an update
// of the extension must not give privileges to the users of such a role unasked.
Datum ha_grant_operator(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *schema = extension_schema(fcinfo);
    SPI_connect();
    const Oid role = get_role_oid(operator_role_name, true);
    if (!OidIsValid(role))
        execute(psprintf("CREATE ROLE %s NOLOGIN", operator_role_name));
    if (OidIsValid(role) && creating_extension && is_in_use(role))
        ereport(WARNING, (errmsg("role \"%s\" is already in use and was granted nothing", operator_role_name),
                          errhint("If its users may operate the cluster, run SELECT %s.ha_grant_operator(). "
                                  "Otherwise rename the role first.",
                                  schema)));
    else
        grant_as_a_user_would(schema);
    SPI_finish();
    PG_RETURN_VOID();
}

// SPI refuses ALTER SYSTEM, because a rollback would not undo it.
Datum ha_set_voter(PG_FUNCTION_ARGS) {
    pg_ha::require_library(); // without the hooks, nothing has checked the caller
    pg_ha::config::run_alter_system(pg_ha::make_alter_system("pg_ha.voter", PG_GETARG_BOOL(0) ? "on" : "off"));
    (void)DirectFunctionCall1(pg_reload_conf, static_cast<Datum>(0));
    PG_RETURN_VOID();
}

Datum ha_drill_table(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_library();
    SPI_connect();
    execute("DROP TABLE IF EXISTS public.pg_ha_drill");
    if (!PG_ARGISNULL(0)) {
        execute("CREATE TABLE public.pg_ha_drill (id bigint PRIMARY KEY)");
        execute(psprintf("GRANT SELECT, INSERT ON public.pg_ha_drill TO %s",
                         quote_identifier(text_to_cstring(PG_GETARG_TEXT_PP(0)))));
    }
    SPI_finish();
    PG_RETURN_VOID();
}
