// SPDX-License-Identifier: PostgreSQL
//
// ha_forget_slot(). The manager worker keeps the names of the lost slots (manager/slot_memory.hpp).
#include "config/server.hpp"
#include "orders.hpp"
#include "shared/errcodes.hpp"
#include "shared/logical_slots.hpp"

extern "C" {
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(ha_forget_slot);
}

namespace pg_ha {

namespace {

constexpr uint64 forget_timeout_ns = 10 * config::second_ns;

bool is_lost_slot(uint32 key) {
    bool is_lost = false;
    config::raise_on_failure([&] { is_lost = has_note(own_slots().rows, 0, SlotKind::lost, key); });
    return is_lost;
}

} // namespace

} // namespace pg_ha

Datum ha_forget_slot(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    const char *name = text_to_cstring(PG_GETARG_TEXT_PP(0));
    require_primary(require_membership());
    const uint32 key = slot_key(name);
    if (!is_lost_slot(key))
        ereport(ERROR, (errcode(ERRCODE_UNDEFINED_OBJECT), errmsg("replication slot \"%s\" is not lost", name),
                        errhint("SELECT * FROM ha_slots shows the lost slots.")));
    for (const uint64 end = boot_now_ns() + forget_timeout_ns; is_lost_slot(key); pause_briefly()) {
        if (boot_now_ns() > end)
            ereport(ERROR, (errcode(errcode_order_unfinished), errmsg("the manager worker of pg_ha does not answer"),
                            errhint("Check the server log, and try again.")));
        pg_atomic_write_u32(&shared->slot_exchange.forgotten, key);
        hurry_slot_pass();
    }
    PG_RETURN_VOID();
}
