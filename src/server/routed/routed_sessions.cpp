// SPDX-License-Identifier: PostgreSQL
//
// The rows of the view ha_routed_sessions.
#include "login.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "fmgr.h"
#include "funcapi.h"
#include "utils/builtins.h"
#include "utils/tuplestore.h"

PG_FUNCTION_INFO_V1(ha_routed_session_status);
PGDLLEXPORT Datum ha_routed_session_status(PG_FUNCTION_ARGS);
}

Datum ha_routed_session_status(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_library();
    InitMaterializedSRF(fcinfo, 0);
    const auto *result = reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo);
    for (SessionSlot &slot : session_slots()) {
        const uint32 pid = pg_atomic_read_u32(&slot.routed_pid);
        if (pid == 0)
            continue;
        pg_read_barrier();
        routing::Pin pin = slot.pin;
        if (pin == routing::Pin::none && !login_is_repeatable(slot))
            pin = routing::Pin::login;
        const bool can_move = pin == routing::Pin::none;
        Datum values[] = {UInt32GetDatum(pid),
                          CStringGetTextDatum(pnstrdup(slot.router_address, sizeof(slot.router_address))),
                          BoolGetDatum(slot.read_only),
                          BoolGetDatum(can_move),
                          CStringGetTextDatum(routing::text_of(pin).code),
                          CStringGetTextDatum(routing::text_of(pin).reason)};
        bool nulls[] = {false, false, false, false, can_move, can_move};
        if (result->setDesc->natts > static_cast<int>(std::size(values)))
            elog(ERROR, "the SQL of the extension pg_ha is newer than its library");
        tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
    }
    return static_cast<Datum>(0);
}
