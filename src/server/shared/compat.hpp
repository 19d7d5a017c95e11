// SPDX-License-Identifier: PostgreSQL
//
// What PostgreSQL calls differently from one major version to the next, and nothing of it elsewhere.  Each name here
// means the same on every version; the files that use it do not ask for the version.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/transam.h"
#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "commands/dbcommands.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "postmaster/postmaster.h"
#include "replication/message.h"
#include "replication/slot.h"
#include "replication/walreceiver.h"
#include "replication/walsender_private.h"
#include "storage/condition_variable.h"
#include "storage/proc.h"
#include "storage/procarray.h"
#include "storage/standby.h"
#include "tcop/tcopprot.h"
#include "utils/backend_status.h"
#include "utils/fmgroids.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/lsyscache.h"
#if PG_VERSION_NUM < 170000
#include "storage/backendid.h"
#endif
}

#include <algorithm>
#include <span>

#if PG_VERSION_NUM < 160000
#define guc_free free // a setting's value, and what its check hook gives as `extra`
#define guc_malloc(level, size) malloc(size)
#define guc_strdup(level, text) strdup(text)
#define pgstat_get_local_beentry_by_index pgstat_fetch_stat_local_beentry
#endif

#if PG_VERSION_NUM >= 170000
#define matches_search_path SearchPathMatchesCurrentEnvironment
#else
#define matches_search_path OverrideSearchPathMatchesCurrent
#endif

// Who the authentication method found the client to be, or null.
#if PG_VERSION_NUM >= 160000
#define authenticated_identity(port) MyClientConnectionInfo.authn_id
#else
#define authenticated_identity(port) ((port)->authn_id)
#endif

#if PG_VERSION_NUM >= 180000
#undef PG_MODULE_MAGIC // the short form leaves name and version out, of which C++ compilers warn
#define PG_MODULE_MAGIC PG_MODULE_MAGIC_EXT(.name = "pg_ha", .version = "2.0")
#define ProcessWalRcvInterrupts() CHECK_FOR_INTERRUPTS()
#else
#define ProcessStartupProcInterrupts HandleStartupProcInterrupts
#endif

#if PG_VERSION_NUM < 190000
#define CHECKPOINT_FAST CHECKPOINT_IMMEDIATE
#define PG_SIG_IGN SIG_IGN
#define WalRcvRequestApplyReply WalRcvForceReply
#endif

#if PG_VERSION_NUM >= 170000
#define F_EMIT_MESSAGE_TEXT F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_TEXT_BOOL
#define F_EMIT_MESSAGE_BYTEA F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_BYTEA_BOOL
#else
#define F_EMIT_MESSAGE_TEXT F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_TEXT
#define F_EMIT_MESSAGE_BYTEA F_PG_LOGICAL_EMIT_MESSAGE_BOOL_TEXT_BYTEA
#endif

namespace pg_ha {

// Before this session is asked whether it may: all but the last, which stays for a superuser.
inline void open_reserved_connections() {
#if PG_VERSION_NUM >= 160000
    SuperuserReservedConnections = std::min(SuperuserReservedConnections, 1);
    ReservedConnections = 0;
#else
    ReservedBackends = std::min(ReservedBackends, 1);
#endif
}

// Minor releases share a library interface with one exception that matters here: 15.13, 16.9 and 17.5 gave a byte of
// the walsenders' shared memory another meaning.  On an older server no standby would ever count, so no lease would begin.
// debian/minor_versions and rpm/pg_ha.spec ask for the same.
// Before 17.7 and 18.1 every parallel query fails while a slot of synchronized_standby_slots does not exist.
constexpr int server_version_min = PG_VERSION_NUM >= 180000   ? 180001
                                   : PG_VERSION_NUM >= 170000 ? 170007
                                   : PG_VERSION_NUM >= 160000 ? 160009
                                                              : 150013;

inline bool has_virtual_columns([[maybe_unused]] TupleDesc columns) {
#if PG_VERSION_NUM >= 180000
    return columns->constr != nullptr && columns->constr->has_generated_virtual;
#else
    return false;
#endif
}

// From 16 on somebody may decode on a standby, with slots made there.
constexpr bool standbys_decode = PG_VERSION_NUM >= 160000;

// From 17 on a logical slot can be a copy, and its consumer can wait for standbys.
constexpr bool has_failover_slots = PG_VERSION_NUM >= 170000;

// From 19 on, wal_level = replica is enough for a logical slot.
constexpr bool decodes_on_demand = PG_VERSION_NUM >= 190000;

// From 19 on, PostgreSQL makes the slot pg_conflict_detection for subscriptions with retain_dead_tuples.
constexpr bool has_conflict_slot = PG_VERSION_NUM >= 190000;
inline constexpr char conflict_slot[] = "pg_conflict_detection";

// Returns all entries of the array of slots. From 19 on, those for REPACK (CONCURRENTLY) follow the others.
inline int slot_entries() {
#if PG_VERSION_NUM >= 190000
    return max_replication_slots + max_repack_replication_slots;
#else
    return max_replication_slots;
#endif
}

// PostgreSQL's handler die(), for sigaction().
inline void die_by_signal(int number) {
#if PG_VERSION_NUM >= 190000
    const pg_signal_info unknown_sender = {};
    die(number, &unknown_sender);
#else
    die(number);
#endif
}

// From 19 on, each kind of process has its own log_min_messages.
inline int &own_log_level() {
#if PG_VERSION_NUM >= 190000
    return log_min_messages[MyBackendType];
#else
    return log_min_messages;
#endif
}

inline bool is_failover_slot([[maybe_unused]] const ReplicationSlotPersistentData &slot) {
#if PG_VERSION_NUM >= 170000
    return slot.failover;
#else
    return false;
#endif
}

// It has been copied from the primary.
inline bool is_copy([[maybe_unused]] const ReplicationSlotPersistentData &slot) {
#if PG_VERSION_NUM >= 170000
    return slot.synced;
#else
    return false;
#endif
}

// PostgreSQL lets no user read or drop a copy on a standby. The caller holds the slot's spinlock.
inline void mark_for_failover([[maybe_unused]] ReplicationSlot *slot, [[maybe_unused]] bool as_copy) {
#if PG_VERSION_NUM >= 170000
    if (slot->data.failover && (slot->data.synced != 0) == as_copy)
        return;
    slot->data.failover = true;
    slot->data.synced = as_copy;
    slot->just_dirtied = slot->dirty = true;
#endif
}

// The process that uses the slot; 0: none does.
inline pid_t user_of(const ReplicationSlot *slot) {
#if PG_VERSION_NUM >= 190000
    return slot->active_proc == INVALID_PROC_NUMBER ? 0 : GetPGProcByNumber(slot->active_proc)->pid;
#else
    return slot->active_pid;
#endif
}

// idle_replication_slot_timeout (18) is for slots that somebody should use.
inline void never_idle([[maybe_unused]] ReplicationSlot *slot) {
#if PG_VERSION_NUM >= 180000
    slot->inactive_since = 0;
#endif
}

enum class Conflict {
    snapshot,
    lock,
};

// What recovery does with a session that it does not wait for any longer.
inline void cancel_for_recovery(VirtualTransactionId session, Conflict conflict) {
    const bool is_lock = conflict == Conflict::lock;
#if PG_VERSION_NUM >= 190000
    (void)SignalRecoveryConflictWithVirtualXID(session, is_lock ? RECOVERY_CONFLICT_LOCK : RECOVERY_CONFLICT_SNAPSHOT);
#else
    (void)CancelVirtualTransaction(session, is_lock ? PROCSIG_RECOVERY_CONFLICT_LOCK : PROCSIG_RECOVERY_CONFLICT_SNAPSHOT);
#endif
}

// Subscribers that wait for synchronized_standby_slots look again.
inline void wake_subscribers() {
#if PG_VERSION_NUM >= 170000
    ConditionVariableBroadcast(&WalSndCtl->wal_confirm_rcv_cv);
#endif
}

// The next flush of WAL sets this process's latch, unless it calls ConditionVariableCancelSleep() first.
inline void wake_at_wal_flush() {
#if PG_VERSION_NUM >= 170000
    ConditionVariablePrepareToSleep(&WalSndCtl->wal_flush_cv);
#endif
}

// ALTER SYSTEM works in this process, whatever allow_alter_system (17) says to people.
inline void allow_alter_system_here() {
#if PG_VERSION_NUM >= 170000
    AllowAlterSystem = true;
#endif
}

// Of any setting, or null.
inline config_generic *find_setting(const char *name) {
#if PG_VERSION_NUM >= 160000
    return find_option(name, false, true, LOG);
#else
    // A client can have thousands of names. They are sorted as by guc_name_compare(), which this version does not export.
    const auto is_before = [](const char *left, const char *right) {
        const auto lower = [](char each) { return each >= 'A' && each <= 'Z' ? each - 'A' + 'a' : each; };
        for (; *left != '\0' && lower(*left) == lower(*right); left++)
            right++;
        return *right != '\0' && (*left == '\0' || lower(*left) < lower(*right));
    };
    const std::span all(get_guc_variables(), static_cast<std::size_t>(GetNumConfigOptions()));
    const auto found = std::ranges::lower_bound(all, name, is_before, &config_generic::name);
    return found != all.end() && !is_before(name, (*found)->name) ? *found : nullptr;
#endif
}

// What a setting has besides, if its value is a text.
inline config_string *as_text(config_generic *setting) {
#if PG_VERSION_NUM >= 190000
    return &setting->_string;
#else
    return reinterpret_cast<config_string *>(setting);
#endif
}

inline config_bool *as_bool(config_generic *setting) {
#if PG_VERSION_NUM >= 190000
    return &setting->_bool;
#else
    return reinterpret_cast<config_bool *>(setting);
#endif
}

inline config_int *as_int(config_generic *setting) {
#if PG_VERSION_NUM >= 190000
    return &setting->_int;
#else
    return reinterpret_cast<config_int *>(setting);
#endif
}

inline config_real *as_real(config_generic *setting) {
#if PG_VERSION_NUM >= 190000
    return &setting->_real;
#else
    return reinterpret_cast<config_real *>(setting);
#endif
}

inline config_enum *as_enum(config_generic *setting) {
#if PG_VERSION_NUM >= 190000
    return &setting->_enum;
#else
    return reinterpret_cast<config_enum *>(setting);
#endif
}

inline void set_extra(config_generic *setting, void *extra) {
#if PG_VERSION_NUM >= 190000
    setting->extra = setting->reset_extra = extra;
#else
    setting->extra = as_text(setting)->reset_extra = extra;
#endif
}

// From 16 on the array is palloc'ed.
inline std::span<config_generic *> all_settings() {
#if PG_VERSION_NUM >= 160000
    int count = 0;
    config_generic **settings = get_guc_variables(&count);
#else
    config_generic **settings = get_guc_variables();
    const int count = GetNumConfigOptions();
#endif
    return {settings, static_cast<std::size_t>(count)};
}

#if PG_VERSION_NUM >= 160000
// PostgreSQL links the settings that are not at their default, and does not export the list's head. It is the one node
// of the ring that belongs to no setting.
inline dlist_node *head_of_changed_settings() {
    const std::span<config_generic *> settings = all_settings();
    dlist_node *node = &find_setting("data_directory")->nondef_link;
    while (std::ranges::any_of(settings, [node](const config_generic *each) { return &each->nondef_link == node; }))
        node = node->next;
    pfree(settings.data());
    return node;
}
#endif

// Of this process, apart from fast-path locks. No other process changes these lists while it is in no transaction.
inline bool holds_heavyweight_locks() {
#if PG_VERSION_NUM >= 160000
    return std::ranges::any_of(MyProc->myProcLocks, [](const dlist_head &locks) { return !dlist_is_empty(&locks); });
#else
    return std::ranges::any_of(MyProc->myProcLocks, [](const SHM_QUEUE &locks) { return !SHMQueueEmpty(&locks); });
#endif
}

// Other backends add to these lists when they transfer fast-path locks, so the visitor runs under the partition's lock.
template <class Visitor> void for_each_own_lock(Visitor visit) {
    for (int partition = 0; partition < NUM_LOCK_PARTITIONS; partition++) {
#if PG_VERSION_NUM >= 160000
        const dlist_node *head = &MyProc->myProcLocks[partition].head;
#else
        const SHM_QUEUE *head = &MyProc->myProcLocks[partition];
#endif
        LWLockAcquire(LockHashPartitionLockByIndex(partition), LW_SHARED);
        for (const auto *link = head->next; link != head; link = link->next)
            visit(reinterpret_cast<const PROCLOCK *>(reinterpret_cast<const char *>(link) - offsetof(PROCLOCK, procLink)));
        LWLockRelease(LockHashPartitionLockByIndex(partition));
    }
}

// Acquires a lock of this backend once more, for the session.
inline const LOCALLOCK *acquire_held_lock(const LOCKTAG *tag, LOCKMODE mode) {
    LOCALLOCK *local = nullptr;
#if PG_VERSION_NUM >= 180000
    (void)LockAcquireExtended(tag, mode, true, true, true, &local, false);
#else
    (void)LockAcquireExtended(tag, mode, true, true, true, &local);
#endif
    return local;
}

inline bool restart_is_pending() {
    for (const config_generic *setting : all_settings()) // raised by recovery_limits.cpp: a restart helps once the WAL asks for less
        if ((setting->status & GUC_PENDING_RESTART) != 0 && setting->source != PGC_S_OVERRIDE &&
            ((setting->status & GUC_IS_IN_FILE) != 0 || setting->source == PGC_S_FILE)) // the flag outlasts its line
            return true;
    return false;
}

// The next transaction's number, without the lock: for people.
inline TransactionId next_transaction() {
#if PG_VERSION_NUM >= 170000
    return XidFromFullTransactionId(TransamVariables->nextXid);
#else
    return XidFromFullTransactionId(ShmemVariableCache->nextXid);
#endif
}

// This process' place among MaxBackends, from 0.
inline int backend_index() {
#if PG_VERSION_NUM >= 170000
    return MyProcNumber;
#else
    return MyBackendId - 1;
#endif
}

// A client's session, no background worker.
inline bool is_client_backend(const volatile PGPROC *process) {
#if PG_VERSION_NUM >= 190000
    return process->backendType == B_BACKEND;
#elif PG_VERSION_NUM >= 180000
    return process->isRegularBackend;
#else
    return !process->isBackgroundWorker;
#endif
}

// Null: it does not run.
inline const PGPROC *checkpointer_process() {
#if PG_VERSION_NUM >= 180000
    const ProcNumber number = ProcGlobal->checkpointerProc;
    return number == INVALID_PROC_NUMBER ? nullptr : GetPGProcByNumber(number);
#else
    const Latch *latch = ProcGlobal->checkpointerLatch;
    return latch ? reinterpret_cast<const PGPROC *>(reinterpret_cast<const char *>(latch) - offsetof(PGPROC, procLatch))
                 : nullptr;
#endif
}

inline XLogRecPtr log_empty_message(const char *prefix) {
#if PG_VERSION_NUM >= 170000
    return LogLogicalMessage(prefix, "", 0, false, false);
#else
    return LogLogicalMessage(prefix, "", 0, false);
#endif
}

inline void save_slots() {
#if PG_VERSION_NUM >= 170000
    CheckPointReplicationSlots(false);
#else
    CheckPointReplicationSlots();
#endif
}

// PostgreSQL has given it up, because it kept too much WAL or for another reason.
inline bool is_invalidated(const ReplicationSlotPersistentData &slot) {
#if PG_VERSION_NUM >= 160000
    return slot.invalidated != RS_INVAL_NONE;
#else
    return slot.invalidated_at != InvalidXLogRecPtr;
#endif
}

inline void create_physical_slot(const char *name, ReplicationSlotPersistency persistency = RS_PERSISTENT) {
#if PG_VERSION_NUM >= 190000
    ReplicationSlotCreate(name, false, persistency, false, false, false, false);
#elif PG_VERSION_NUM >= 170000
    ReplicationSlotCreate(name, false, persistency, false, false, false);
#else
    ReplicationSlotCreate(name, false, persistency, false);
#endif
}

inline void acquire_slot(const char *name) {
#if PG_VERSION_NUM >= 180000
    ReplicationSlotAcquire(name, true, false);
#else
    ReplicationSlotAcquire(name, true);
#endif
}

// That nobody uses.  PostgreSQL lets people drop no copy on a standby.
inline void drop_free_slot(const char *name) {
#if PG_VERSION_NUM >= 190000
    acquire_slot(name);
    ReplicationSlotDropAcquired(SlotIsLogical(MyReplicationSlot)); // the last logical one ends logical decoding
#elif PG_VERSION_NUM >= 170000
    acquire_slot(name);
    ReplicationSlotDropAcquired();
#else
    ReplicationSlotDrop(name, true);
#endif
}

// How a process of this server asks for a connection to another one.
struct ConnectRequest {
    const char *conninfo;
    bool physical; // a walreceiver's; not that of a subscription
    bool replication, logical, must_use_password;
    const char *appname;
    char **error;
};

inline WalReceiverConn *connect_by(walrcv_connect_fn connect, const ConnectRequest &request, const char *conninfo) {
#if PG_VERSION_NUM >= 170000
    return connect(conninfo, request.replication, request.logical, request.must_use_password, request.appname, request.error);
#elif PG_VERSION_NUM >= 160000
    return connect(conninfo, request.logical, request.must_use_password, request.appname, request.error);
#else
    return connect(conninfo, request.logical, request.appname, request.error);
#endif
}

// The function for WalReceiverFunctions that hands such a request to `handler`.
template <WalReceiverConn *(*handler)(const ConnectRequest &)>
#if PG_VERSION_NUM >= 170000
WalReceiverConn *connect_entry(const char *conninfo, bool replication, bool logical, bool must_use_password,
                               const char *appname, char **error) {
    return handler({conninfo, replication && !logical, replication, logical, must_use_password, appname, error});
}
#elif PG_VERSION_NUM >= 160000
WalReceiverConn *connect_entry(const char *conninfo, bool logical, bool must_use_password, const char *appname, char **error) {
    return handler({conninfo, !logical, true, logical, must_use_password, appname, error});
}
#else
WalReceiverConn *connect_entry(const char *conninfo, bool logical, const char *appname, char **error) {
    return handler({conninfo, !logical, true, logical, false, appname, error});
}
#endif

} // namespace pg_ha
