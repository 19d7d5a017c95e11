// SPDX-License-Identifier: PostgreSQL
//
// A copy has what the primary itself would need to resume the slot after a crash: its positions, the WAL from its
// restart_lsn, the snapshot file at that LSN, the mapping files of rewritten catalogs, and the catalog rows from its
// catalog_xmin. PostgreSQL's own synchronization builds the snapshot by decoding, which takes until the consumer has
// read on. It also needs hot_standby_feedback, which holds back the vacuum of all tables.
//
// Each round reads the primary's slots, waits until this server has the WAL that they have confirmed, and moves the
// copies there. A new copy is ephemeral until a second read shows that the slot has not moved. Then the primary had
// removed none of its catalog rows when the copy began to exist, and recovery invalidates it at any later removal.
//
// A copy moves the horizon of the catalogs back. Each process caches that horizon, and would prune by the later value
// after a promotion, so an invalidation message makes all of them compute it again.
//
// Must never drop a copy of a slot that the primary has lost: it may be the last one.
#include "slot_copies.hpp"

#include "failover_slots.hpp"
#include "os/files.hpp"
#include "primary_session.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/logical_slots.hpp"
#include "shared/slots.hpp"
#include "shared/timeline_files.hpp"

extern "C" {
#include "access/xlogrecovery.h"
#include "catalog/pg_database.h"
#include "common/file_perm.h"
#include "pgstat.h"
#include "storage/lock.h"
#include "storage/procarray.h"
#include "storage/sinval.h"
#include "utils/builtins.h"
#include "utils/inval.h"
#include "utils/syscache.h"
}

#include <optional>
#include <set>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

constexpr long round_ms = 200, successor_round_ms = 20;
constexpr uint64 idle_round_ns = UINT64CONST(2000000000), problem_after_ns = UINT64CONST(5000000000);

// A switchover's drain would hold a query of the view pg_replication_slots. An empty parameter selects all slots.
// PostgreSQL lets a consumer confirm a position beyond the end of WAL.
constexpr char slots_query[] =
    "SELECT slot_name, plugin, datoid, two_phase, catalog_xmin, restart_lsn - '0/0', "
    "least(confirmed_flush_lsn, pg_current_wal_flush_lsn()) - '0/0' FROM pg_get_replication_slots() "
    "WHERE $1::text IN ('', slot_name::text) AND NOT temporary AND invalidation_reason IS NULL "
    "AND confirmed_flush_lsn IS NOT NULL";

// The state file of a slot has this many bytes before its SlotData.
constexpr std::size_t state_header_bytes = 16;

constexpr char fetched_file[] = "pg_logical/pg_ha.fetched";

// Any cache of a shared catalog reaches the processes of all databases, and this one rarely changes.
constexpr auto horizon_cache = REPLORIGIDENT;

// Recovery fails if it drops a database while one of its slots is acquired, so it has to wait.
class DatabaseLock {
public:
    explicit DatabaseLock(Oid database) {
        SET_LOCKTAG_OBJECT(tag_, InvalidOid, DatabaseRelationId, database, 0);
        guarded([this] { (void)LockAcquire(&tag_, AccessShareLock, true, false); });
    }
    ~DatabaseLock() {
        (void)run_cpp([this] {
            guarded([this] {
                if (MyReplicationSlot != nullptr)
                    ReplicationSlotRelease(); // drops an ephemeral one
                LockRelease(&tag_, AccessShareLock, true);
            });
        });
    }
    DatabaseLock(const DatabaseLock &) = delete;
    DatabaseLock &operator=(const DatabaseLock &) = delete;

private:
    LOCKTAG tag_{};
};

XLogSegNo segment_of(XLogRecPtr lsn) { return lsn / static_cast<uint64>(wal_segment_size); }

XLogRecPtr end_of_received_wal() {
    return std::max(GetWalRcvFlushRecPtr(nullptr, nullptr), GetXLogReplayRecPtr(nullptr));
}

bool has_wal_from(XLogRecPtr lsn) {
    return segment_of(lsn) > XLogGetLastRemovedSegno() && segment_of(lsn) >= first_segment_in_directory();
}

bool is_usable(const UserSlot &copy) {
    return !is_invalidated(copy.data) && segment_of(copy.data.restart_lsn) > XLogGetLastRemovedSegno();
}

// The caller holds the spinlock of `slot`.
void set_positions(ReplicationSlot *slot, const SlotData &from) {
    slot->data.restart_lsn = from.restart_lsn;
    slot->data.confirmed_flush = from.confirmed_flush;
    slot->effective_catalog_xmin = slot->data.catalog_xmin = from.catalog_xmin;
    slot->data.two_phase = from.two_phase;
    slot->data.two_phase_at = from.two_phase_at;
    slot->just_dirtied = slot->dirty = true;
}

void begin_copy(const SlotData &from) {
    create_physical_slot(NameStr(from.name), RS_EPHEMERAL);
    ReplicationSlot *slot = MyReplicationSlot;
    LWLockAcquire(ReplicationSlotAllocationLock, LW_EXCLUSIVE);
    SpinLockAcquire(&slot->mutex);
    slot->data.database = from.database;
    slot->data.plugin = from.plugin;
    mark_for_failover(slot, true);
    set_positions(slot, from);
    SpinLockRelease(&slot->mutex);
    pgstat_create_replslot(slot);
    ReplicationSlotsComputeRequiredLSN();
    LWLockRelease(ReplicationSlotAllocationLock);
    ReplicationSlotsComputeRequiredXmin(false);
    SharedInvalidationMessage message = {};
    message.cc = {horizon_cache, InvalidOid, 0};
    SendSharedInvalidMessages(&message, 1);
}

void drop_copy(const UserSlot &copy, const char *why) {
    const DatabaseLock lock(copy.data.database);
    if (const std::string error = drop_slot(copy.name()); !error.empty())
        throw std::runtime_error(error);
    guarded(
        [&] { ereport(LOG, (errmsg("pg_ha: dropped the copy of replication slot \"%s\": %s", copy.name(), why))); });
    hurry_slot_pass();
}

// It lasts as long as its session on one primary.
class Copier {
public:
    // Returns why a slot has no copy, or an empty text.
    std::string copy_all(const HeardSlots &heard) {
        const XLogRecPtr began_at = end_of_received_wal();
        std::vector<SlotData> slots = read_slots_of_primary("");
        drop_obsolete(slots, heard);
        std::string problem;
        uint32 digest = 0;
        for (SlotData &slot : slots) {
            digest += digest_of(slot);
            if (const std::string why = makes_slot_copies() ? copy_one(slot) : ""; !why.empty())
                problem = std::string("replication slot ") + NameStr(slot.name) + " has no copy here: " + why;
        }
        if (std::exchange(has_moved_, false))
            guarded([] {
                save_slots();
                ReplicationSlotsComputeRequiredXmin(false);
                ReplicationSlotsComputeRequiredLSN();
            });
        pg_atomic_write_u32(&shared->slot_exchange.digest, digest);
        pg_atomic_write_u64(&shared->slot_exchange.copied_at, began_at);
        return problem;
    }

private:
    std::vector<SlotData> read_slots_of_primary(const char *name) {
        const QueryResult rows = primary_.ask(slots_query, name);
        std::vector<SlotData> slots;
        for (int row = 0; row < PQntuples(rows.get()); row++) {
            const auto text = [&](int column) { return PQgetvalue(rows.get(), row, column); };
            SlotData &slot = slots.emplace_back();
            namestrcpy(&slot.name, text(0));
            namestrcpy(&slot.plugin, text(1));
            slot.database = static_cast<Oid>(std::stoul(text(2)));
            slot.two_phase = text(3)[0] == 't';
            slot.catalog_xmin = static_cast<TransactionId>(std::stoul(text(4)));
            slot.restart_lsn = std::stoull(text(5));
            slot.confirmed_flush = std::stoull(text(6));
        }
        return slots;
    }

    // The primary has dropped a slot if it had it in this session, or if it does not remember it as lost.
    void drop_obsolete(const std::vector<SlotData> &slots, const HeardSlots &heard) {
        std::set<std::string> names;
        for (const SlotData &slot : slots)
            names.insert(NameStr(slot.name));
        const auto is_forgotten = [&heard](const UserSlot &copy) {
            return pg_atomic_read_u32(&shared->slot_exchange.primary_is_of_1_6) == 0 &&
                   !has_note(heard.rows, heard.head.primary, SlotKind::remembered, slot_key(copy.name()));
        };
        for (const UserSlot &copy : user_slots()) {
            if (!is_copy(copy.data))
                continue;
            if (copy.user != 0) // a former primary's consumer was quicker than the manager worker
                end_consumer(copy.user);
            else if (!is_usable(copy))
                drop_copy(copy, "its WAL or its catalog rows are gone");
            else if (names.contains(copy.name()) && !makes_slot_copies())
                drop_copy(copy, "this standby is delayed, or has priority 0");
            else if (!names.contains(copy.name()) && (seen_.contains(copy.name()) || is_forgotten(copy)))
                drop_copy(copy, "the primary has given the slot up");
        }
        seen_ = std::move(names);
    }

    std::string copy_one(SlotData &slot) {
        for (const uint64 since = boot_now_ns(); end_of_received_wal() < slot.confirmed_flush;)
            primary_.wait(since);
        const std::vector<UserSlot> here = user_slots();
        const auto copy = std::ranges::find(here, std::string_view(NameStr(slot.name)), &UserSlot::name);
        if (copy == here.end())
            return create(slot);
        if (!is_copy(copy->data))
            return "this standby has a slot of its own with that name";
        const SlotData &own = copy->data;
        const bool is_alike = own.database == slot.database && strcmp(NameStr(own.plugin), NameStr(slot.plugin)) == 0;
        if (is_alike && slot.restart_lsn >= own.restart_lsn &&
            TransactionIdFollowsOrEquals(slot.catalog_xmin, own.catalog_xmin)) {
            move(own, slot);
            return "";
        }
        // A new primary may have had an older copy than this server. The consumer has confirmed the later position too.
        if (is_alike && !has_wal_from(slot.restart_lsn))
            return "";
        drop_copy(*copy, "the primary has an older copy, or another slot with that name");
        return create(slot);
    }

    std::string create(SlotData &slot) {
        const DatabaseLock lock(slot.database);
        if (!has_wal_from(slot.restart_lsn))
            return "its consumer still needs WAL that this standby lacks";
        if (const Failure refusal = run_cpp([&slot] { guarded([&slot] { begin_copy(slot); }); }); refusal.failed)
            return refusal.text;
        const QueryResult mappings =
            primary_.ask("SELECT $1::text || pg_ls_dir($1, true, false)", "pg_logical/mappings/");
        for (int row = 0; row < PQntuples(mappings.get()); row++)
            fetch(PQgetvalue(mappings.get(), row, 0));
        if (!complete(slot) || !has_wal_from(slot.restart_lsn))
            return "it moves too quickly";
        guarded([&slot] {
            MyReplicationSlot->data.two_phase_at = slot.two_phase_at;
            ReplicationSlotPersist();
        });
        hurry_slot_pass();
        return "";
    }

    void move(const SlotData &copy, SlotData &slot) {
        slot.two_phase_at = copy.two_phase_at;
        const bool needs_save = slot.restart_lsn != copy.restart_lsn || slot.catalog_xmin != copy.catalog_xmin ||
                                slot.two_phase != copy.two_phase;
        if (needs_save ? !complete(slot) : slot.confirmed_flush == copy.confirmed_flush)
            return;
        has_moved_ = has_moved_ || needs_save;
        guarded([&slot] {
            for_each_slot([&slot](ReplicationSlot *here) {
                if (strcmp(NameStr(here->data.name), NameStr(slot.name)) == 0 && is_copy(here->data) &&
                    !is_invalidated(here->data) && user_of(here) == 0)
                    set_positions(here, slot);
            });
        });
    }

    // Fetches what the list of slots lacks. A slot has no snapshot file until it first moves, and a checkpoint removes
    // the file once it has moved on. So this returns false if the slot has moved meanwhile.
    bool complete(SlotData &slot) {
        char snapshot[MAXPGPATH];
        snprintf(snapshot, sizeof(snapshot), "pg_logical/snapshots/%X-%X.snap",
                 static_cast<uint32>(slot.restart_lsn >> 32), static_cast<uint32>(slot.restart_lsn));
        fetch(snapshot);
        if (slot.two_phase) {
            const auto state = read_file(std::string("pg_replslot/") + NameStr(slot.name) + "/state");
            if (!state || state->size() != state_header_bytes + sizeof(SlotData))
                return false;
            memcpy(&slot.two_phase_at, state->data() + state_header_bytes + offsetof(SlotData, two_phase_at),
                   sizeof(slot.two_phase_at));
            if (slot.two_phase_at == InvalidXLogRecPtr) // the primary has not saved it yet
                return false;
        }
        const std::vector<SlotData> again = read_slots_of_primary(NameStr(slot.name));
        return again.size() == 1 && again[0].restart_lsn == slot.restart_lsn &&
               again[0].catalog_xmin == slot.catalog_xmin;
    }

    void fetch(const std::string &path) {
        if (const auto bytes = os::exists(path) ? std::nullopt : read_file(path)) {
            os::write_file(fetched_file, *bytes);
            (void)chmod(fetched_file, static_cast<mode_t>(pg_file_create_mode));
            if (link(fetched_file, path.c_str()) != 0 && errno != EEXIST) // recovery may have begun to write it
                throw std::system_error(errno, std::generic_category(), path);
            os::sync_directory(path.substr(0, path.rfind('/')));
            os::remove_tree(fetched_file);
        }
    }

    std::optional<std::string> read_file(const std::string &path) {
        const QueryResult file =
            primary_.ask("SELECT pg_read_binary_file($1, 0, (pg_stat_file($1, true)).size, true)", path, true);
        if (PQgetisnull(file.get(), 0, 0) == 1)
            return std::nullopt;
        return std::string(PQgetvalue(file.get(), 0, 0), static_cast<std::size_t>(PQgetlength(file.get(), 0, 0)));
    }

    PrimarySession primary_{copier_application_name};
    std::set<std::string> seen_; // in the last round
    bool has_moved_ = false;
};

std::optional<Copier> copier;

// Most problems pass with a change of primary, so only one that lasts is reported.
void report_problem(const char *text) {
    static char reported[256];
    static uint64 good_at_ns = boot_now_ns();
    if (text[0] == '\0')
        good_at_ns = boot_now_ns();
    else if (boot_now_ns() - good_at_ns < problem_after_ns)
        return;
    if (strncmp(reported, text, sizeof(reported) - 1) == 0)
        return;
    strlcpy(reported, text, sizeof(reported));
    shared->slot_exchange.problem.write(reported);
}

// While the primary's heartbeats show no change, a round only has to replace a copy that recovery has invalidated.
long copy_if_due() {
    static uint64 next_round_ns = 0;
    const HeardSlots heard = heard_slots();
    const bool has_copies = std::ranges::any_of(user_slots(), is_copy, &UserSlot::data);
    if (heard.head.primary == 0 || (!has_copies && !(heard.head.has_slots_to_copy && makes_slot_copies()))) {
        stop_copying_slots("");
        pg_atomic_write_u32(&shared->slot_exchange.digest, 0);
        return round_ms;
    }
    const uint32 digest = pg_atomic_read_u32(&shared->slot_exchange.digest);
    if (!copier || heard.head.is_named_successor || heard.head.digest != digest || boot_now_ns() >= next_round_ns) {
        const std::string problem = (copier ? *copier : copier.emplace()).copy_all(heard);
        next_round_ns = boot_now_ns() + idle_round_ns;
        report_problem(problem.c_str());
    }
    return heard.head.is_named_successor ? successor_round_ms : round_ms;
}

} // namespace

void slot_copies_install() {
    CacheRegisterSyscacheCallback(
        horizon_cache, [](Datum, auto, uint32) { (void)GetOldestNonRemovableTransactionId(nullptr); }, 0);
}

bool makes_slot_copies() {
    return failover_slots_possible() && guc_failover_priority > 0 && recovery_min_apply_delay == 0;
}

long copy_slots() {
    long wait_ms = 2 * round_ms;
    if (const Failure failure = run_cpp([&wait_ms] { wait_ms = copy_if_due(); }); failure.failed) {
        char problem[sizeof(failure.text) + 64];
        snprintf(problem, sizeof(problem), "logical replication slots cannot be copied: %s", failure.text);
        copier.reset();
        pg_atomic_write_u32(&shared->slot_exchange.digest, 0);
        report_problem(problem);
    }
    return wait_ms;
}

void stop_copying_slots(const char *problem) {
    copier.reset();
    report_problem(problem);
}

} // namespace pg_ha
