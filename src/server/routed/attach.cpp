// SPDX-License-Identifier: PostgreSQL
#include "attach.hpp"

#include "backend_internals.hpp"
#include "custom_settings.hpp"
#include "prepared_statements.hpp"
#include "sequence_values.hpp"
#include "session_settings.hpp"
#include "session_state.hpp"

extern "C" {
#include "access/parallel.h"
#include "access/xact.h"
#include "commands/prepare.h"
#include "miscadmin.h"
#include "tcop/tcopprot.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"
}

#include <utility>

namespace pg_ha {

namespace {

TimestampTz replayed_start_time = 0;
uint64 first_replayed_request = 0;

} // namespace

bool is_attach_command() {
    return routed.attaches && debug_query_string != nullptr && debug_query_string[0] == routing::attach_command[0] &&
           debug_query_string == routing::attach_command;
}

void attach_session() {
    disable_timeout(STATEMENT_TIMEOUT, false);
    QueryCancelPending = 0;
    CachedPlanSource *command = newest_saved_statement();
    routing::Attach attach;
    if (IsTransactionBlock() || !routing::decode_message(receive_from_router(routing::attach_bytes_max), attach))
        reject_router_message();
    if (!attach.sequences.empty())
        create_sequence_table();
    const bool exits_on_error = std::exchange(ExitOnAnyError, true);
    if (attach.drops_statements)
        DropAllPreparedStatements();
    CachedPlanSource *unnamed = newest_saved_statement() == command ? command : nullptr;
    if (!attach.settings.empty())
        restore_settings(attach.settings);
    define_custom_settings(attach.custom_settings);
    restore_statements(attach.statements, unnamed);
    restore_sequence_values(attach.sequences);
    ExitOnAnyError = exits_on_error;
    note_pin_of_router(attach.pin);
    replayed_start_time = attach.start_time;
    first_replayed_request = routed.ready_count + 1;
}

// Policies may rely on now(). The client could have begun a transaction here at any time since its login.
void restore_start_time() {
    const TimestampTz start = std::exchange(replayed_start_time, 0);
    if (routed.ready_count != first_replayed_request || start < MyStartTimestamp || start > GetCurrentTimestamp())
        return;
    const int own_number = std::exchange(ParallelWorkerNumber, 0); // only for an assertion in the next function
    SetParallelStartTimestamps(start, GetCurrentStatementStartTimestamp());
    ParallelWorkerNumber = own_number;
}

} // namespace pg_ha
