// SPDX-License-Identifier: PostgreSQL
#include "protocol_history.hpp"

#include "shared/requester.hpp"
#include "store.hpp"

extern "C" {
#include "access/xact.h"
#include "storage/lmgr.h"
}

namespace pg_ha::config {

namespace {

constexpr uint64 record_wait_ns = 5 * second_ns;

Versioned<ProtocolChange> &slot_of_change(uint32 number) {
    return config_state->protocol_changes.at(number % config_state->protocol_changes.size());
}

// Returns false while another transaction has locked the store. The content stays the same, so there is nothing to
// validate, and a failover that loses the commit takes no setting or rule back.
bool store_protocol_change(const ProtocolChange &change) {
    const Oid store = store_relation();
    bool is_locked = false;
    guarded([&] { is_locked = !OidIsValid(store) || ConditionalLockRelationOid(store, ExclusiveLock); });
    if (!is_locked)
        return false;
    const StoredVersion newest = newest_version();
    if (newest.version.number != 0)
        store_version({.newest = newest,
                       .content = newest.version.content,
                       .undo_to = newest.version.number,
                       .undo_protocol = {{change.name, change.before}},
                       .protocol = {{change.name, change.after}}});
    return true;
}

} // namespace

void note_protocol_change(const char *name, const char *before, const char *after) {
    // The worker runs from the validation of the first version on, which this session may not have loaded yet.
    if (loaded_stamp[0] == '\0' && config_state->worker_latch == nullptr)
        return;
    ProtocolChange change = {};
    strlcpy(change.name, name, sizeof(change.name));
    strlcpy(change.before, before, sizeof(change.before));
    strlcpy(change.after, after, sizeof(change.after));
    strlcpy(change.changed_by, requesting_user(), sizeof(change.changed_by));
    change.number = pg_atomic_add_fetch_u32(&config_state->protocol_changes_noted, 1);
    slot_of_change(change.number).write(change);
    raise_on_failure([&] {
        const uint64 end = boot_now_ns() + record_wait_ns;
        for (; pg_atomic_read_u32(&config_state->protocol_changes_done) < change.number; pause_ms(5))
            if (boot_now_ns() > end)
                return emit(NOTICE, "the history does not have this change yet",
                            "The config worker is busy, or a transaction is changing the cluster's configuration.",
                            "Read ha_config_history before an undo.");
    });
}

void record_protocol_change() {
    const uint32 number = pg_atomic_read_u32(&config_state->protocol_changes_done) + 1;
    ProtocolChange change = {};
    if (slot_of_change(number).read(&change) == 0 || change.number < number || !lease_holds())
        return;
    bool is_done = true;
    set_requesting_user(change.changed_by);
    try {
        guarded([&change] {
            SetCurrentStatementStartTimestamp();
            StartTransactionCommand();
            make_readable(change.changed_by);
            (void)set_config_option("synchronous_commit", "local", PGC_SUSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true,
                                    ERROR, false);
        });
        if (change.number == number) // otherwise a later note has taken its place in the ring
            is_done = store_protocol_change(change);
        guarded([] { CommitTransactionCommand(); });
    } catch (const std::exception &error) {
        guarded([] { AbortCurrentTransaction(); });
        emit(LOG, "pg_ha: could not add the change of " + std::string(change.name) + " to the history", error.what());
    }
    set_requesting_user(nullptr);
    if (!is_done)
        return;
    pg_atomic_write_u32(&config_state->protocol_changes_done, number);
    pg_atomic_fetch_add_u32(&config_state->changes, 1);
}

} // namespace pg_ha::config
