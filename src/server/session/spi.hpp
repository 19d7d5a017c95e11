// SPDX-License-Identifier: PostgreSQL
//
// What the SQL functions that run statements of their own have in common. All of it may raise an ERROR.
#pragma once

extern "C" {
#include "postgres.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "utils/builtins.h"
#include "utils/lsyscache.h"
}

namespace pg_ha {

// The quoted name of the schema that holds the function being called, which is the extension's.
inline const char *extension_schema(FunctionCallInfo fcinfo) {
    return quote_identifier(get_namespace_name(get_func_namespace(fcinfo->flinfo->fn_oid)));
}

// Between SPI_connect() and SPI_finish().
inline void execute(const char *statement) {
    if (const int status = SPI_execute(statement, false, 0); status < 0)
        elog(ERROR, "could not execute \"%s\": %s", statement, SPI_result_code_string(status));
}

// Likewise. Empty if there is no row.
inline const char *first_value(const char *query) {
    execute(query);
    const char *value = SPI_processed == 0 ? nullptr : SPI_getvalue(SPI_tuptable->vals[0], SPI_tuptable->tupdesc, 1);
    return value != nullptr ? value : "";
}

} // namespace pg_ha
