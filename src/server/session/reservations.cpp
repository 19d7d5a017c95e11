// SPDX-License-Identifier: PostgreSQL
//
// Each change of the table is an XLOG_NOOP record, which standbys apply to their own table. A record of a later
// timeline ends a reservation, because that timeline's primary may not have enforced it. A server that lacks a
// reservation only ends its session.
#include "reservations.hpp"

#include "os/descriptor.hpp"
#include "outcome.hpp"
#include "routing/reservation_record.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/refusal.hpp"
#include "shared/wake_sources.hpp"
#include "wal_notes.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_control.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "storage/fd.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
}

#include <algorithm>
#include <fcntl.h>
#include <functional>
#include <openssl/sha.h>
#include <span>
#include <unistd.h>
#include <utility>

namespace pg_ha {

namespace {

using routing::ReservationRecord;

constexpr char reservations_name[] = "pg_ha reservations";

// A server does not replay the WAL before its own shutdown checkpoint, so a shutdown also writes its records here.
constexpr char reservations_file[] = "pg_ha.reservations";

// Each returning session restarts the timeout, but a client must not be able to stretch the wait at will.
constexpr uint64 reclaim_timeouts_max = 3;

struct Reservation {
    ReservationRecord record; // without its table locks

    // An expired reservation cannot be redeemed, but stays in force until the quorum has the WAL up to here.
    XLogRecPtr expired_at = InvalidXLogRecPtr;

    // For each table, the modes that conflict with the reserved ones.
    routing::TableLock conflicts[routing::table_locks_max] = {};
};

struct ReservationTable {
    LWLock *lock;

    // The number of reservations, which follow this struct. It may be read without the lock.
    pg_atomic_uint32 count;

    // The reservations expire at the earlier of these times (BOOTTIME); 0: that timeout has not started.
    pg_atomic_uint64 deadline_ns;
    pg_atomic_uint64 last_deadline_ns;
};

ReservationTable *reservation_table = nullptr;

// Reservations from the previous primary may remain when this one's sessions leave.
std::size_t reservations_max() { return std::size_t{2} * MaxBackends; }

std::size_t reservation_table_bytes() { return sizeof(ReservationTable) + reservations_max() * sizeof(Reservation); }

std::span<Reservation> reservations() {
    return {reinterpret_cast<Reservation *>(reservation_table + 1), pg_atomic_read_u32(&reservation_table->count)};
}

Reservation *find_reservation(const ReservationRecord &wanted) {
    for (Reservation &each : reservations())
        if (each.record.has_key_of(wanted))
            return &each;
    return nullptr;
}

// A reservation is large, so the last one fills each gap.
template <class Predicate> void remove_reservations(Predicate matches) {
    const std::span<Reservation> all = reservations();
    const auto kept_end = std::partition(all.begin(), all.end(), std::not_fn(matches));
    pg_atomic_write_u32(&reservation_table->count, kept_end - all.begin());
}

uint16 modes_in_conflict_with(LOCKMASK modes) {
    LOCKTAG any_table;
    SET_LOCKTAG_RELATION(any_table, InvalidOid, InvalidOid);
    LOCKMASK conflicts = 0;
    for (LOCKMODE mode = AccessShareLock; mode <= AccessExclusiveLock; mode++)
        if ((modes & LOCKBIT_ON(mode)) != 0)
            conflicts |= GetLockTagsMethodTable(&any_table)->conflictTab[mode];
    return static_cast<uint16>(conflicts);
}

// Returns false if the record has more table locks than this release can enforce.
bool make_reservation(ReservationRecord record, Reservation *reservation) {
    std::string_view locks = std::exchange(record.table_locks, {});
    reservation->record = record;
    for (routing::TableLock &each : reservation->conflicts)
        if (routing::TableLock lock; routing::decode(locks, lock))
            each = {lock.table, modes_in_conflict_with(lock.modes)};
    return locks.empty();
}

void apply_reservation(const ReservationRecord &record) {
    pg_atomic_write_u64(&reservation_table->deadline_ns, 0);
    if (record.has_ended) {
        remove_reservations([&record](const Reservation &each) { return each.record.has_key_of(record); });
    } else if (Reservation added; find_reservation(record) == nullptr && reservations().size() < reservations_max() &&
                                  make_reservation(record, &added)) {
        pg_atomic_write_u64(&reservation_table->last_deadline_ns, 0);
        pg_atomic_fetch_add_u32(&reservation_table->count, 1);
        reservations().back() = added;
    }
}

// In the file, each record fills so many bytes. One with table locks is left out, because a shutdown ends its session.
constexpr ssize_t stored_record_bytes = 64;
static_assert(sizeof(ReservationRecord) <= stored_record_bytes);

struct ReservationBytes {
    char data[stored_record_bytes + routing::table_locks_max * (sizeof(uint32) + sizeof(routing::TableLock))] = {};
    std::size_t size = 0;

    void append(const char *bytes, std::size_t count) {
        memcpy(data + size, bytes, count);
        size += count;
    }
};

// Returns the end of the record, which is no part of the caller's transaction.
XLogRecPtr log_reservation(const ReservationRecord &record) {
    ReservationBytes bytes;
    routing::encode_fields(bytes, record);
    const XLogRecPtr end = write_note({bytes.data, bytes.size});
    XLogSetAsyncXactLSN(end);
    if (!postmaster_stops() || !record.table_locks.empty())
        return end;
    const Fd file(open(reservations_file, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, pg_file_create_mode));
    if (file.get() < 0 || write(file.get(), bytes.data, stored_record_bytes) != stored_record_bytes)
        unlink(reservations_file);
    return end;
}

// The file is removed first, because it is outdated once this server has run.
void load_reservations() {
    const Fd file(open(reservations_file, O_RDONLY | O_CLOEXEC));
    if (file.get() < 0 || durable_unlink(reservations_file, LOG) != 0)
        return;
    for (ReservationBytes bytes; read(file.get(), bytes.data, stored_record_bytes) == stored_record_bytes;)
        if (ReservationRecord record; routing::decode_fields({bytes.data, stored_record_bytes}, record))
            apply_reservation(record);
}

ReservationRecord record_of_ticket(std::string_view ticket) {
    unsigned char digest[SHA256_DIGEST_LENGTH];
    if (SHA256(reinterpret_cast<const unsigned char *>(ticket.data()), ticket.size(), digest) == nullptr)
        elog(ERROR, "could not compute a SHA-256 digest");
    ReservationRecord record = {.database = MyDatabaseId, .role = GetAuthenticatedUserId()};
    memcpy(&record.digest_high, digest, sizeof(uint64));
    memcpy(&record.digest_low, digest + sizeof(uint64), sizeof(uint64));
    return record;
}

bool can_be_redeemed(const ReservationRecord &record) {
    const Reservation *found = find_reservation(record);
    return found != nullptr && !found->record.has_ended && !RecoveryInProgress();
}

bool reclaim_timeout_has_passed() {
    const uint64 deadline = std::min(pg_atomic_read_u64(&reservation_table->deadline_ns),
                                     pg_atomic_read_u64(&reservation_table->last_deadline_ns));
    return deadline != 0 && boot_now_ns() >= deadline;
}

// The wait for the quorum keeps a later primary from returning a lock that another session has held meanwhile.
void expire_reservations() {
    int expired = 0;
    LWLockAcquire(reservation_table->lock, LW_EXCLUSIVE);
    for (Reservation &each : reservations())
        if (reclaim_timeout_has_passed() && !each.record.has_ended) {
            each.record.has_ended = true;
            each.expired_at = log_reservation(each.record);
            expired++;
        }
    const XLogRecPtr logged = GetXLogInsertRecPtr();
    LWLockRelease(reservation_table->lock);
    if (expired > 0)
        ereport(LOG,
                (errmsg("pg_ha: routed sessions that have not reclaimed their advisory locks or LISTEN: %d", expired),
                 errdetail("Other sessions no longer wait for them."),
                 errhint("If their routers were only slow, raise pg_ha.reclaim_timeout.")));
    confirm_wal_with_quorum(ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    LWLockAcquire(reservation_table->lock, LW_EXCLUSIVE);
    remove_reservations(
        [logged](const Reservation &each) { return each.record.has_ended && each.expired_at <= logged; });
    LWLockRelease(reservation_table->lock);
}

} // namespace

void request_reservation_table() {
    RequestAddinShmemSpace(reservation_table_bytes());
    RequestNamedLWLockTranche(reservations_name, 1);
}

void create_reservation_table() {
    bool found = false;
    reservation_table =
        static_cast<ReservationTable *>(ShmemInitStruct(reservations_name, reservation_table_bytes(), &found));
    if (found)
        return;
    reservation_table->lock = &GetNamedLWLockTranche(reservations_name)->lock;
    pg_atomic_init_u32(&reservation_table->count, 0);
    pg_atomic_init_u64(&reservation_table->deadline_ns, 0);
    pg_atomic_init_u64(&reservation_table->last_deadline_ns, 0);
    load_reservations();
}

// Each timeline begins with a record of this resource manager.
void redo_reservations(XLogReaderState *reader) {
    ReservationRecord record;
    const bool is_change = (XLogRecGetInfo(reader) & ~XLR_INFO_MASK) == XLOG_NOOP &&
                           routing::decode_fields({XLogRecGetData(reader), XLogRecGetDataLen(reader)}, record);
    if (!is_change && reservations().empty())
        return;
    TimeLineID timeline = 0;
    (void)GetCurrentReplayRecPtr(&timeline);
    LWLockAcquire(reservation_table->lock, LW_EXCLUSIVE);
    remove_reservations([timeline](const Reservation &each) { return each.record.timeline < timeline; });
    if (is_change)
        apply_reservation(record);
    LWLockRelease(reservation_table->lock);
}

bool reserve(std::string_view ticket, Reserved what, std::string_view table_locks) {
    ReservationRecord record = record_of_ticket(ticket);
    record.timeline = GetWALInsertionTimeLine();
    record.reserved = what;
    record.table_locks = table_locks;
    for (routing::TableLock lock; routing::decode(table_locks, lock);)
        if ((modes_in_conflict_with(lock.modes) & LOCKBIT_ON(RowExclusiveLock)) != 0)
            record.reserved |= reserved_rows;
    LWLockAcquire(reservation_table->lock, LW_EXCLUSIVE);
    const bool fits = reservations().size() < reservations_max();
    if (fits) {
        log_reservation(record);
        apply_reservation(record);
    }
    LWLockRelease(reservation_table->lock);
    return fits;
}

bool has_reservation(std::string_view ticket) {
    const ReservationRecord record = record_of_ticket(ticket);
    LWLockAcquire(reservation_table->lock, LW_SHARED);
    const bool found = can_be_redeemed(record);
    LWLockRelease(reservation_table->lock);
    return found;
}

bool end_reservation(std::string_view ticket) {
    ReservationRecord record = record_of_ticket(ticket);
    record.has_ended = true;
    LWLockAcquire(reservation_table->lock, LW_EXCLUSIVE);
    const bool found = can_be_redeemed(record);
    if (found) {
        log_reservation(record);
        apply_reservation(record);
    }
    LWLockRelease(reservation_table->lock);
    return found;
}

[[gnu::hot]] bool is_reserved(Oid database, Reserved what) {
    if (reservations().empty())
        return false;
    LWLockAcquire(reservation_table->lock, LW_SHARED);
    const bool found = std::ranges::any_of(reservations(), [=](const Reservation &each) {
        return (each.record.reserved & what) != 0 && (!OidIsValid(database) || each.record.database == database);
    });
    LWLockRelease(reservation_table->lock);
    return found;
}

bool is_table_reserved(Oid table, LOCKMASK modes) {
    const auto is_in_conflict = [=](const routing::TableLock &each) {
        return each.table == table && (each.modes & modes) != 0;
    };
    LWLockAcquire(reservation_table->lock, LW_SHARED);
    const bool found = std::ranges::any_of(reservations(), [&](const Reservation &each) {
        return each.record.database == MyDatabaseId && std::ranges::any_of(each.conflicts, is_in_conflict);
    });
    LWLockRelease(reservation_table->lock);
    return found;
}

void wait_for_reservations(Oid database, Reserved what) {
    while (is_reserved(database, what)) {
        refuse_without_lease("wait for the sessions of a router", ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
        start_reclaim_timeout();
        reclaim_timeout_has_passed() ? expire_reservations() : nap();
    }
}

void end_overdue_reservations() {
    start_reclaim_timeout();
    if (lease_holds() && reclaim_timeout_has_passed())
        expire_reservations();
}

void wait_until_reclaimed_or_overdue(Oid database, Reserved what) {
    while (is_reserved(database, what) && !RecoveryInProgress() && lease_holds() && !reclaim_timeout_has_passed()) {
        start_reclaim_timeout();
        nap();
    }
}

void start_reclaim_timeout() {
    if (reservations().empty() || !lease_holds() || is_draining() || !shared->fence.is_settled())
        return;
    const auto start = [](pg_atomic_uint64 *deadline, uint64 timeouts) {
        uint64 not_started = 0;
        (void)pg_atomic_compare_exchange_u64(deadline, &not_started,
                                             boot_now_ns() + timeouts * guc_reclaim_timeout_ms * 1000000);
    };
    start(&reservation_table->deadline_ns, 1);
    start(&reservation_table->last_deadline_ns, reclaim_timeouts_max);
}

} // namespace pg_ha
