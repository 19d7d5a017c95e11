// SPDX-License-Identifier: PostgreSQL
#include "pooled_client.hpp"

#include "client_facts.hpp"
#include "leftovers.hpp"
#include "routed.hpp"
#include "session_state.hpp"
#include "shared/compat.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "utils/builtins.h"
}

#include <sched.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr int signal_wait_ms = 1000;

// A sender counts its signal and then reads the key. This writes the key and then reads the count, so one of the two
// sees the other.
void change_cancel_key(const routing::PooledClient &client) {
    static uint32 signals_seen = 0;
    SessionSlot *slot = own_session_slot();
    std::ranges::fill(std::ranges::copy(client.cancel_tail, slot->cancel_tail).out, std::end(slot->cancel_tail), 0);
    slot->cancel_key = client.cancel_key;
    pg_memory_barrier();
    if (const uint32 begun = pg_atomic_read_u32(&slot->signals_begun); std::exchange(signals_seen, begun) == begun)
        return;
    for (int waited_ms = 0;; waited_ms++) {
        const uint32 ended = pg_atomic_read_u32(&slot->signals_ended);
        pg_read_barrier();
        if (ended == pg_atomic_read_u32(&slot->signals_begun))
            break;
        if (waited_ms == signal_wait_ms)
            ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                            errmsg("a cancel request for the previous client of this backend has not finished")));
        pg_usleep(1000);
    }
    sched_yield(); // the kernel delivers pending signals before any system call returns
    CHECK_FOR_INTERRUPTS();
}

// As a startup parameter, it is also the value to which RESET returns.
void change_application_name(std::string_view name) {
    static const config_string *setting = as_text(find_setting("application_name"));
    if (name != setting->reset_val)
        SetConfigOption("application_name", c_string(name), PGC_BACKEND, PGC_S_CLIENT);
}

// The setting is a Boolean, or from PostgreSQL 18 on a list.
void log_repeated_login() {
    const char *setting = GetConfigOption("log_connections", false, false);
    if (bool is_on = false; parse_bool(setting, &is_on) ? is_on : setting[0] != '\0')
        ereport(LOG_SERVER_ONLY, (errmsg("connection authorized in a pool: user=%s database=%s host=%s",
                                         MyProcPort->user_name, MyProcPort->database_name, MyProcPort->remote_host)));
}

} // namespace

void change_client(const routing::PooledClient &client) {
    change_cancel_key(client);
    exit_on_leftovers();
    note_other_client(client.uses_unlogged_tables);
    if (routed.proven)
        take_client_address(client.address, client.port);
    if (client.has_application_name)
        change_application_name(client.application_name);
    if (client.is_new)
        log_repeated_login();
}

bool begin_signal_to_client(SessionSlot *slot, uint64 cancel_key) {
    pg_atomic_fetch_add_u32(&slot->signals_begun, 1);
    if (slot->cancel_key == cancel_key)
        return true;
    end_signal_to_client(slot);
    return false;
}

void end_signal_to_client(SessionSlot *slot) { pg_atomic_fetch_add_u32(&slot->signals_ended, 1); }

} // namespace pg_ha
