// SPDX-License-Identifier: PostgreSQL
//
// ha_restart_status() reports what a restart of this server would change, and ha_restart() restarts it in place
// (start/restart.cpp). The restart must never begin unless the configuration files have passed the check.
//
// Both are SECURITY DEFINER, because they read pg_file_settings. No object here has a destructor.
#include "start/restart.hpp"

#include "config/config.hpp"
#include "config/restart_turns.hpp"
#include "orders.hpp"
#include "restart_in_place.hpp"
#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/errcodes.hpp"
#include "shared/own_limits.hpp"
#include "shared/replaced_files.hpp"
#include "shared/requester.hpp"
#include "shared/wake_sources.hpp"
#include "start/recovery_limits.hpp"
#include "start/reexec.hpp"
#include "switchover_preparation.hpp"

extern "C" {
#include "access/htup_details.h"
#include "catalog/pg_type.h"
#include "executor/spi.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(ha_restart);
PG_FUNCTION_INFO_V1(ha_restart_status);
}

namespace pg_ha {

namespace {

constexpr const char *restart_otherwise =
    "Restart the server with its service manager, or give \"pg_hactl restart --rolling\" a --command.";

// What the next start would change, by the files as they are now.
struct Changes {
    RecoveryParameters configured_limits;
    ArrayBuildState *names;

    // The running values, as lines of a configuration file.
    StringInfo previous_settings;

    void add(const char *name, const char *running) {
        accumArrayResult(names, CStringGetTextDatum(name), false, TEXTOID, names->mcontext);
        char *escaped = escape_single_quotes_ascii(running);
        if (escaped == nullptr)
            ereport(ERROR, (errcode(ERRCODE_OUT_OF_MEMORY), errmsg("out of memory")));
        appendStringInfo(previous_settings, "%s = '%s'\n", name, escaped);
        free(escaped);
    }
};

// Calls `visit` with the two columns of each row.
template <class Visit> void for_each_pair(const char *query, Visit visit) {
    if (SPI_execute(query, true, 0) != SPI_OK_SELECT)
        elog(ERROR, "could not run query: %s", query);
    for (uint64 row = 0; row < SPI_processed; row++)
        visit(SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1),
              SPI_getvalue(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 2));
}

// Not from pg_settings, because a limit that recovery has raised hides the configured value there.
RecoveryParameters read_configured_limits() {
    RecoveryParameters limits{};
    for (std::size_t i = 0; i < limits.size(); i++)
        limits[i] = as_int(find_setting(recovery_parameter_names[i]))->boot_val;
    for_each_pair("SELECT name, setting FROM pg_file_settings WHERE setting IS NOT NULL ORDER BY seqno",
                  [&limits](const char *name, const char *setting) {
                      int value = 0;
                      for (std::size_t i = 0; i < limits.size(); i++)
                          if (pg_strcasecmp(name, recovery_parameter_names[i]) == 0 &&
                              parse_int(setting, &value, 0, nullptr) && value >= 0)
                              limits[i] = value;
                  });
    for (std::size_t i = 0; i < limits.size(); i++)
        limits[i] = limit_on_command_line(i).value_or(limits[i]);
    return limits;
}

bool is_limit(const char *name) {
    return std::ranges::any_of(recovery_parameter_names, [name](const char *one) { return strcmp(one, name) == 0; });
}

// Reading pg_file_settings updates this session's pending_restart flags, so no reload is needed. PostgreSQL does not
// clear the flag of a line that was added and removed again. If a file has -1 or 0 for an automatic size, as of
// wal_buffers, PostgreSQL overrides that line. Only another number is then a change.
Changes read_changes() {
    Changes changes{{}, initArrayResult(TEXTOID, CurrentMemoryContext, false), makeStringInfo()};
    SPI_connect();
    changes.configured_limits = read_configured_limits();
    for (std::size_t i = 0; i < changes.configured_limits.size(); i++)
        if (changes.configured_limits[i] != running_limits()[i])
            changes.add(recovery_parameter_names[i], psprintf("%u", running_limits()[i]));
    for_each_pair("SELECT name, setting FROM pg_settings"
                  " LEFT JOIN (SELECT DISTINCT ON (1) lower(name COLLATE \"C\") AS key, setting AS written"
                  " FROM pg_file_settings ORDER BY 1, seqno DESC) f ON key = lower(name COLLATE \"C\")"
                  " WHERE pending_restart AND CASE source WHEN 'configuration file' THEN true"
                  " WHEN 'override' THEN vartype = 'integer' AND written NOT IN ('-1', '0')"
                  " ELSE source <> 'command line' AND key IS NOT NULL END ORDER BY name",
                  [&changes](const char *name, const char *running) {
                      if (!is_limit(name))
                          changes.add(name, running);
                  });
    SPI_finish();
    return changes;
}

Datum limits_datum(const RecoveryParameters &limits) {
    ArrayBuildState *array = initArrayResult(INT4OID, CurrentMemoryContext, false);
    for (const std::uint32_t limit : limits)
        accumArrayResult(array, Int32GetDatum(static_cast<int32>(limit)), false, INT4OID, CurrentMemoryContext);
    return makeArrayResult(array, CurrentMemoryContext);
}

// The postmaster has no database, so its message may be in any encoding.
Datum failure_datum(const char *failure) {
    char *text = pstrdup(failure);
    if (!pg_verifymbstr(text, static_cast<int>(strlen(text)), true))
        std::replace_if(
            text, text + strlen(text), [](char byte) { return IS_HIGHBIT_SET(byte); }, '?');
    return CStringGetTextDatum(text);
}

void prepare_fallback(const Changes &changes) {
    const Failure failure = run_cpp([&changes] { prepare_restart(changes.previous_settings->data); });
    if (failure.failed)
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot restart in place: %s", failure.text),
                        errhint("%s", restart_otherwise)));
}

} // namespace

void require_restart_in_place() {
    if (postmaster_stops())
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("this server is already shutting down")));
    if (const char *files = replaced_files(); files[0] != '\0')
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot restart in place after a software update"),
                        errdetail("These files were replaced, so there is nothing to fall back to: %s.", files),
                        errhint("%s", restart_otherwise)));
    config::require_startable();
    if (!reexec_is_possible())
        ereport(ERROR, (errcode(errcode_order_refused), errmsg("cannot restart in place"),
                        errdetail("The server's command line no longer leads to its data directory."),
                        errhint("%s", restart_otherwise)));
}

void prepare_restart_in_place() { prepare_fallback(read_changes()); }

} // namespace pg_ha

Datum ha_restart_status(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    TupleDesc description = nullptr;
    if (get_call_result_type(fcinfo, nullptr, &description) != TYPEFUNC_COMPOSITE)
        elog(ERROR, "return type must be a row type");
    (void)require_membership();
    const Changes changes = read_changes();
    const char *failure = restart_failure();
    Datum values[] = {makeArrayResult(changes.names, CurrentMemoryContext), limits_datum(running_limits()),
                      limits_datum(changes.configured_limits), limits_datum(limits_in_wal()),
                      failure != nullptr ? failure_datum(failure) : Datum{}};
    bool nulls[] = {false, false, false, false, failure == nullptr};
    PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(description), values, nulls)));
}

Datum ha_restart(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const bool lower_limits = PG_GETARG_BOOL(0);
    const pg_ha::Snapshot *now = require_membership();
    require_restart_in_place();
    if (!lower_limits && strcmp(now->role, "primary") == 0 && now->failover_possible) // its shutdown is a switchover
        report_lost_slots(now->slots_at_risk);
    const Changes changes = read_changes();
    if (!lower_limits) // that restart stops writes in any case
        config::require_restart_turn();
    prepare_fallback(changes);
    if (lower_limits)
        require_primary(require_membership());
    ereport(LOG, (errmsg("pg_ha: restarting in place, as requested by %s", requesting_user())));
    // The server must not keep running once the WAL has the lower limits. Neither call checks for interrupts.
    if (lower_limits)
        lower_limits_in_wal(changes.configured_limits);
    begin_restart();
    PG_RETURN_VOID();
}
