// SPDX-License-Identifier: PostgreSQL
//
// The predefined role ha_operator, and the two functions that spare it privileges outside the extension.
//
// The role may operate the cluster. It must never be able to change PostgreSQL's configuration at will, or to create
// objects in a schema that superusers search: either would make it a superuser.
//
// Nothing here has a destructor, so an ERROR may leave from anywhere.
#include "driver/operations.hpp"

#include "config/alter_system.hpp"
#include "spi.hpp"

extern "C" {
#include "commands/extension.h"
#include "miscadmin.h"
#include "parser/parser.h"
#include "utils/acl.h"
#include "utils/fmgrprotos.h"
#include "utils/guc.h"

PG_FUNCTION_INFO_V1(ha_grant_operator);
PG_FUNCTION_INFO_V1(ha_set_voter);
PG_FUNCTION_INFO_V1(ha_drill_table);
PGDLLEXPORT Datum ha_grant_operator(PG_FUNCTION_ARGS);
PGDLLEXPORT Datum ha_set_voter(PG_FUNCTION_ARGS);
PGDLLEXPORT Datum ha_drill_table(PG_FUNCTION_ARGS);
}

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
    const char *command = psprintf("ALTER SYSTEM SET pg_ha.voter = %s", PG_GETARG_BOOL(0) ? "on" : "off");
    const auto *parsed = static_cast<const RawStmt *>(linitial(raw_parser(command, RAW_PARSE_DEFAULT)));
    pg_ha::config::run_alter_system(reinterpret_cast<AlterSystemStmt *>(parsed->stmt));
    (void)DirectFunctionCall1(pg_reload_conf, static_cast<Datum>(0));
    PG_RETURN_VOID();
}

Datum ha_drill_table(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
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
