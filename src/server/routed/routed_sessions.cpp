// SPDX-License-Identifier: PostgreSQL
//
// The rows of the views ha_routed_sessions, ha_pools and ha_pooled_backends.
#include "routed/link/link.hpp"
#include "routed/login/login.hpp"
#include "routing/decisions.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "utils/tuplestore.h"

PG_FUNCTION_INFO_V1(ha_routed_session_status);
PG_FUNCTION_INFO_V1(ha_pool_status);
PG_FUNCTION_INFO_V1(ha_pooled_backend_status);
}

namespace pg_ha {

namespace {

// The columns reason_code and reason have this place in both views that have them.
constexpr int reason_column = 4;

// The columns pool_database and pool_user end ha_routed_sessions. They are null in the row of a backend.
constexpr std::size_t pool_columns = 2;

template <std::size_t omitted = 0, std::size_t count>
void put_slot_row(const ReturnSetInfo *result, Datum (&given)[count], bool lacks_reason) {
    Datum values[count + omitted] = {};
    bool nulls[count + omitted] = {};
    std::copy_n(given, count, values);
    std::fill_n(nulls + count, omitted, true);
    nulls[reason_column] = nulls[reason_column + 1] = lacks_reason;
    if (result->setDesc->natts > static_cast<int>(count + omitted))
        elog(ERROR, "the SQL of the extension pg_ha is newer than its library");
    tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
}

Datum rows_of_slots(FunctionCallInfo fcinfo, void (*put)(const ReturnSetInfo *, SessionSlot &, uint32 pid)) {
    require_library();
    InitMaterializedSRF(fcinfo, 0);
    for (SessionSlot &slot : session_slots()) {
        const uint32 pid = routed_pid_of(slot);
        if (pid != 0)
            put(reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo), slot, pid);
    }
    return static_cast<Datum>(0);
}

Datum router_address_of(const SessionSlot &slot) {
    return CStringGetTextDatum(pnstrdup(slot.router_address, sizeof(slot.router_address)));
}

// No drain waits for a transaction of this age.
bool ends_with_transaction(SessionSlot &slot) {
    const auto start = static_cast<TimestampTz>(pg_atomic_read_u64(&slot.transaction_start));
    return slot.ends_with_transaction && !slot.read_only && start != 0 &&
           TimestampDifferenceExceeds(start, GetCurrentTimestamp(), guc_drain_timeout_ms);
}

bool loses_guard(SessionSlot &slot) {
    if (is_lock_holder(&slot))
        return carry_obstacle_of(&slot, cluster_carries_transactions()) != CarryObstacle::none;
    return slot.has_guarding_pin && (!can_depart(&slot) || ends_with_transaction(slot));
}

// The address of a pool's client without a backend is unknown here. A router of release 1.6 names no host.
bool ends_with_other_session(const SessionSlot &slot) {
    if (slot.read_only || slot.client_host == hash_of_text("", 0))
        return false;
    return std::ranges::any_of(session_slots(), [&slot](SessionSlot &other) {
        if (routed_pid_of(other) == 0 || other.read_only || other.login_role != slot.login_role ||
            other.database != slot.database || strcmp(other.router_address, slot.router_address) != 0)
            return false;
        return pinned_clients_of(&other) > 0 || (other.client_host == slot.client_host && loses_guard(other));
    });
}

void put_lock_holder(const ReturnSetInfo *result, SessionSlot &slot, uint32 pid) {
    const routing::PinText &text = routing::text_of(routing::Pin::transaction_locks);
    const CarryObstacle obstacle = carry_obstacle_of(&slot, cluster_carries_transactions());
    const bool is_carried = obstacle == CarryObstacle::none;
    const char *outcome = slot.holder.is_exempt ? " It ends this session without a wait."
                          : slot.holder.may_end ? " It ends this session after a wait."
                                                : "";
    const char *reason = is_carried ? text.reason
                                    : psprintf("%s A switchover cannot carry them: %s.%s", text.reason,
                                               describe_obstacle(obstacle), outcome);
    Datum values[] = {UInt32GetDatum(pid),
                      router_address_of(slot),
                      BoolGetDatum(slot.read_only),
                      BoolGetDatum(false),
                      CStringGetTextDatum(text.code),
                      CStringGetTextDatum(reason),
                      BoolGetDatum(is_carried && !ends_with_other_session(slot))};
    put_slot_row<pool_columns>(result, values, false);
}

// Such a client has no process. Its pid is 0 instead of null, so that NOT IN keeps working with that column.
void put_pinned_clients(const ReturnSetInfo *result, SessionSlot &slot) {
    const uint32 clients = pinned_clients_of(&slot);
    if (clients == 0)
        return;
    const char *database = get_database_name(slot.database);
    const char *user = GetUserNameFromId(slot.login_role, true);
    const routing::PinText &text = routing::text_of(routing::Pin::unlogged_tables);
    Datum values[] = {UInt32GetDatum(0),
                      router_address_of(slot),
                      BoolGetDatum(false),
                      BoolGetDatum(false),
                      CStringGetTextDatum(text.code),
                      CStringGetTextDatum(text.reason),
                      BoolGetDatum(false),
                      CStringGetTextDatum(database != nullptr ? database : ""),
                      CStringGetTextDatum(user != nullptr ? user : "")};
    CHECK_FOR_INTERRUPTS();
    for (uint32 i = 0; i < clients; i++)
        put_slot_row(result, values, false);
}

void put_routed_session(const ReturnSetInfo *result, SessionSlot &slot, uint32 pid) {
    put_pinned_clients(result, slot);
    if (is_lock_holder(&slot))
        return put_lock_holder(result, slot, pid);
    // The transaction has ended if that pin is left, and the backend has yet to answer.
    routing::Pin pin = pin_of(&slot);
    if (pin == routing::Pin::transaction_locks)
        pin = routing::Pin::none;
    if (const routing::Pin hidden = slot.hidden_pin;
        hidden != routing::Pin::none && (bit_of(pin) & routing::pins_of_ticket) != 0)
        pin = hidden;
    if (pin == routing::Pin::none && !login_is_repeatable(slot))
        pin = routing::Pin::login;
    const bool can_move = pin == routing::Pin::none;
    const bool is_carried = can_move || (can_depart(&slot) && login_is_repeatable(slot));
    const routing::PinText *loss = !is_carried                     ? &routing::text_of(pin)
                                   : ends_with_transaction(slot)   ? &routing::text_of_lost_transaction
                                   : ends_with_other_session(slot) ? &routing::text_of_lost_guard
                                                                   : nullptr;
    const routing::PinText &text = loss != nullptr ? *loss : routing::text_of(pin);
    Datum values[] = {UInt32GetDatum(pid),          router_address_of(slot),        BoolGetDatum(slot.read_only),
                      BoolGetDatum(can_move),       CStringGetTextDatum(text.code), CStringGetTextDatum(text.reason),
                      BoolGetDatum(loss == nullptr)};
    put_slot_row<pool_columns>(result, values, can_move && loss == nullptr);
}

void put_pool(const ReturnSetInfo *result, SessionSlot &slot, uint32 /*pid*/) {
    if (!has_pool_report(&slot))
        return;
    const routing::PoolFigures pool = slot.pool;
    const Interval longest = {static_cast<TimeOffset>(pool.longest_wait_us), 0, 0};
    const Interval total = {static_cast<TimeOffset>(pool.waited_us), 0, 0};
    Datum values[] = {router_address_of(slot),     ObjectIdGetDatum(slot.database), ObjectIdGetDatum(slot.login_role),
                      UInt32GetDatum(pool.size),   UInt32GetDatum(pool.clients),    UInt32GetDatum(pool.waiting),
                      UInt32GetDatum(pool.active), UInt32GetDatum(pool.idle),       UInt32GetDatum(pool.kept),
                      PointerGetDatum(&longest),   UInt64GetDatum(pool.waits),      PointerGetDatum(&total)};
    put_slot_row(result, values, false);
}

void put_pooled_backend(const ReturnSetInfo *result, SessionSlot &slot, uint32 pid) {
    if (!slot.is_pooled)
        return;
    const bool is_kept = slot.is_kept || is_untracked(&slot);
    const routing::PinText reason = routing::text_of_keeping(pin_of(&slot));
    Datum values[] = {UInt32GetDatum(pid),   router_address_of(slot),          UInt32GetDatum(slot.cancel_key >> 32),
                      BoolGetDatum(is_kept), CStringGetTextDatum(reason.code), CStringGetTextDatum(reason.reason)};
    put_slot_row(result, values, !is_kept);
}

} // namespace

} // namespace pg_ha

Datum ha_routed_session_status(PG_FUNCTION_ARGS) { return pg_ha::rows_of_slots(fcinfo, pg_ha::put_routed_session); }
Datum ha_pool_status(PG_FUNCTION_ARGS) { return pg_ha::rows_of_slots(fcinfo, pg_ha::put_pool); }
Datum ha_pooled_backend_status(PG_FUNCTION_ARGS) { return pg_ha::rows_of_slots(fcinfo, pg_ha::put_pooled_backend); }
