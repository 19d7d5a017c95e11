// SPDX-License-Identifier: PostgreSQL
//
// Session state for which PostgreSQL exports no function. Only this folder knows where PostgreSQL keeps it.
// t/router/state.pl uses each function, and must pass on each major version.
#pragma once

#include "shared/compat.hpp"

extern "C" {
#include "commands/prepare.h"
#include "utils/hsearch.h"
#include "utils/plancache.h"
}

namespace pg_ha {

// Returns the statement that was saved last. At ParseComplete, that is the one of the Parse, even if it is unnamed.
CachedPlanSource *newest_saved_statement();
bool is_unnamed(const CachedPlanSource *statement);

// Gives an empty statement the analysis and the generic plan of another, which must outlast it.
void lend_plan(const CachedPlanSource *lender, CachedPlanSource *borrower);

// A copy of SeqTableData in sequence.c.
struct SequenceEntry {
    Oid sequence;
    Oid file;
    LocalTransactionId used_in;
    bool has_value;
    int64 value;
    int64 cached;
    int64 increment;
};

struct PrivateTable {
    HTAB *table = nullptr;
    MemoryContext context = nullptr;
};

// Returns the table of SequenceEntry, which exists once the session has used a sequence.
PrivateTable find_sequence_table();

// Counts the entries in PostgreSQL's table of named statements.
int64 count_prepared_statements();

// From now on, `before` runs whenever PostgreSQL is about to find, add or remove a name in that table.
void watch_statement_lookups(void (*before)(const char *name));

// These use that table without a call of `before`.
PreparedStatement *search_prepared_statement(const char *name, HASHACTION action);
void enter_prepared_statement(const char *name, CachedPlanSource *statement, bool from_sql, TimestampTz prepare_time);

// The statement is analyzed again at its next use, if its analysis depends on the schema.
void discard_analysis(CachedPlanSource *statement);

// Returns true if a cursor or any other portal exists.
bool has_portals();
bool has_open_cursor();

// Changes the value of now().
void set_transaction_start(TimestampTz start);

// Each saved statement is planned again at its next use. Only those of functions are also analyzed again.
void discard_saved_plans();

// PostgreSQL compiles the function again at its next call.
void discard_compiled_function(Oid function);

// Returns the number of settings, including custom ones, in constant time.
int64 count_settings();

// Makes a custom setting undefined again.
void remove_custom_setting(config_generic *setting);

} // namespace pg_ha
