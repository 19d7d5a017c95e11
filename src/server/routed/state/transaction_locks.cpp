// SPDX-License-Identifier: PostgreSQL
//
// The statement hooks only say when to look, so a transaction without such locks costs a few tests of flags.
#include "transaction_locks.hpp"

#include "advisory_locks.hpp"
#include "core/planted.hpp"
#include "pins.hpp"
#include "routed/internals/backend_internals.hpp"
#include "routed/internals/setting_values.hpp"
#include "routing/reservation_record.hpp"
#include "sequence_values.hpp"
#include "session/fence.hpp"
#include "session/statements.hpp"
#include "shared/drain.hpp"
#include "shared/guc.hpp"
#include "shared/own_locks.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "tcop/pquery.h"
#include "storage/lmgr.h"
#include "utils/snapmgr.h"
}

namespace pg_ha {

namespace {

constexpr std::size_t description_bytes_max = std::size_t{16} * 1024;
constexpr std::size_t repeatable_bytes_max = std::size_t{32} * 1024; // a router holds back twice as much

// What the open transaction has run.
struct TransactionTraits {
    bool requests_advisory_locks = false;
    LOCKMASK explicit_modes = 0; // of LOCK TABLE
    bool changes_settings = false;
    bool has_other_state = false;

    // The oldest subtransaction with FOR UPDATE or the like, and the end of the last request that has used a table.
    SubTransactionId locks_rows_in = InvalidSubTransactionId;
    TimestampTz idle_since = 0;
    bool has_idle_row_locks = false;

    std::size_t answer_bytes = 0; // of a holder's running request
};

struct TableLocks {
    routing::TableLock locks[routing::table_locks_max];
    std::size_t count = 0;
    LOCKMASK all_modes = 0;
    CarryObstacle obstacle = CarryObstacle::none;
};

TransactionTraits transaction_traits;
bool is_holder = false;
Buffer transaction_description; // empty unless the transaction can be carried

// The catalogs that a query has read stay behind: only a VACUUM FULL of them could tell.
TableLocks own_table_locks() {
    TableLocks found;
    for_each_own_table_lock([&found](Oid table, LOCKMASK modes) {
        found.all_modes |= modes;
        if (table < FirstNormalObjectId && modes == LOCKBIT_ON(AccessShareLock))
            return;
        if (table < FirstNormalObjectId)
            found.obstacle = CarryObstacle::transaction_state;
        else if (found.count == routing::table_locks_max)
            found.obstacle = CarryObstacle::size;
        else
            found.locks[found.count++] = {table, static_cast<uint16>(modes)};
    });
    return found;
}

bool holds_locks_of_other_kinds() {
    bool found = false;
    for_each_own_lock([&found](const PROCLOCK *held) {
        const auto kind = held->tag.myLock->tag.locktag_type;
        found = found || (kind != LOCKTAG_RELATION && kind != LOCKTAG_ADVISORY && kind != LOCKTAG_TRANSACTION &&
                          kind != LOCKTAG_VIRTUALTRANSACTION);
    });
    return found;
}

CarryObstacle find_carry_obstacle(const TableLocks &tables) {
    if (routed.request.read_only)
        return CarryObstacle::session_state;
    if (IsSubTransaction())
        return CarryObstacle::savepoint;
    if (TransactionIdIsValid(GetTopTransactionIdIfAny()) && !planted(Bug::any_transaction_carried))
        return CarryObstacle::write;
    if (IsolationUsesXactSnapshot() && FirstSnapshotSet && !planted(Bug::any_transaction_carried))
        return CarryObstacle::snapshot;
    if (has_open_cursor())
        return CarryObstacle::cursor;
    if (transaction_traits.has_other_state || routed.has_external_effects || has_unreported_sequence_values())
        return CarryObstacle::transaction_state;
    if ((MyXactFlags & XACT_FLAGS_ACCESSEDTEMPNAMESPACE) != 0 || holds_locks_of_other_kinds())
        return CarryObstacle::transaction_state;
    return tables.obstacle;
}

bool is_characteristic_of_transaction(std::string_view setting) {
    return setting == "transaction_isolation" || setting == "transaction_read_only" ||
           setting == "transaction_deferrable";
}

// Returns false if a setting has two new values, or one that the router must not learn.
bool encode_settings_of_transaction(Buffer *list) {
    for (config_generic *setting : all_settings()) {
        if (setting->stack == nullptr || setting->context < PGC_SUSET ||
            is_characteristic_of_transaction(setting->name))
            continue;
        if (setting->stack->state == GUC_SET_LOCAL || (setting->flags & GUC_SUPERUSER_ONLY) != 0 ||
            strcmp(setting->name, "session_authorization") == 0)
            return false;
        routing::encode(*list, routing::TransactionSetting{.name = setting->name,
                                                           .value = current_text_of(setting),
                                                           .is_reset = setting->source != PGC_S_SESSION,
                                                           .is_local = setting->stack->state == GUC_LOCAL,
                                                           .by_superuser = setting->scontext == PGC_SUSET,
                                                           .role = setting->srole});
    }
    return true;
}

void restore_settings_of_transaction(std::string_view list) {
    for (routing::TransactionSetting each; routing::decode(list, each);)
        (void)set_config_option_ext(c_string(each.name), each.is_reset ? nullptr : c_string(each.value),
                                    each.by_superuser ? PGC_SUSET : PGC_USERSET, PGC_S_SESSION, each.role,
                                    each.is_local ? GUC_ACTION_LOCAL : GUC_ACTION_SET, true, ERROR, false);
}

CarryObstacle describe_transaction(std::string_view advisory_locks, const TableLocks &tables) {
    Buffer settings = new_buffer();
    if (transaction_traits.changes_settings && !encode_settings_of_transaction(&settings))
        return CarryObstacle::transaction_state;
    Buffer table_locks = new_buffer();
    for (const routing::TableLock &lock : std::span(tables.locks, tables.count))
        routing::encode(table_locks, lock);
    if (advisory_locks.size() + settings.view().size() > description_bytes_max)
        return CarryObstacle::size;
    routing::encode_fields(transaction_description,
                           routing::CarriedTransaction{.advisory_locks = advisory_locks,
                                                       .table_locks = table_locks.view(),
                                                       .explicit_modes = uint16(transaction_traits.explicit_modes),
                                                       .settings = settings.view(),
                                                       .start_time = GetCurrentTransactionStartTimestamp(),
                                                       .isolation = static_cast<uint8>(XactIsoLevel),
                                                       .is_read_only = XactReadOnly,
                                                       .is_deferrable = XactDeferrable,
                                                       .has_run_query = FirstSnapshotSet});
    return CarryObstacle::none;
}

// The session would end with its transaction, and lose locks that could otherwise move.
bool risks_session_locks() {
    return !answered_locks().empty() && guc_on_lost_transaction == lost_transaction_disconnect &&
           !IsAbortedTransactionBlockState() && !routed.request.read_only &&
           (session_pins.after_rollback() & ~routing::pins_of_ticket) == 0 &&
           session_pins.of_login == routing::Pin::none && session_pins.of_router == routing::Pin::none;
}

enum class Held { transaction_locks, session_locks, row_locks };

void publish_holder(CarryObstacle obstacle, Held held = Held::transaction_locks) {
    LockHolder &holder = own_session_slot()->holder;
    holder.may_end = held == Held::row_locks || guc_end_lock_holders;
    holder.has_only_session_locks = held == Held::session_locks;
    holder.is_exempt = guc_end_lock_holders;
    holder.obstacle = obstacle;
    holder.has_begun_answer = false;
    session_pins.holds_transaction_locks = true;
    session_pins.can_carry_transaction = obstacle == CarryObstacle::none;
    transaction_traits.answer_bytes = 0;
    if (std::exchange(is_holder, true))
        return;
    holder.transaction_start = GetCurrentTransactionStartTimestamp();
    strlcpy(holder.user, MyProcPort->user_name, sizeof(holder.user));
    strlcpy(holder.database, MyProcPort->database_name, sizeof(holder.database));
    strlcpy(holder.application, application_name, sizeof(holder.application));
    pg_write_barrier();
    pg_atomic_write_u32(&holder.pid, MyProcPid);
}

void withdraw_holder() {
    if (!std::exchange(is_holder, false))
        return;
    pg_atomic_write_u32(&own_session_slot()->holder.pid, 0);
    emptied(&transaction_description);
    session_pins.holds_transaction_locks = session_pins.can_carry_transaction = false;
}

void check_row_locks() {
    if (transaction_traits.has_idle_row_locks)
        publish_holder(CarryObstacle::write, Held::row_locks);
    else
        withdraw_holder();
}

// No gate has stopped a query that began while this server was a standby. It fails as in a conflict with recovery.
void cancel_other_holders(Oid table, LOCKMODE mode) {
    LOCKTAG tag;
    SET_LOCKTAG_RELATION(tag, MyDatabaseId, table);
    for (const VirtualTransactionId *other = GetLockConflicts(&tag, mode, nullptr); VirtualTransactionIdIsValid(*other);
         other++)
        cancel_for_recovery(*other, Conflict::lock);
}

void acquire_table_locks(std::string_view list) {
    const int own_timeout = std::exchange(LockTimeout, std::max(guc_reclaim_timeout_ms, 1));
    for (routing::TableLock lock; routing::decode(list, lock);)
        for (LOCKMODE mode = AccessExclusiveLock; mode >= AccessShareLock; mode--)
            if ((lock.modes & LOCKBIT_ON(mode)) != 0 && !ConditionalLockRelationOid(lock.table, mode)) {
                cancel_other_holders(lock.table, mode);
                LockRelationOid(lock.table, mode);
            }
    LockTimeout = own_timeout;
}

} // namespace

// The queries of a foreign key run in that mode, and lock rows unasked.
void note_query_of_transaction(const PlannedStmt *planned) {
    ListCell *cell = nullptr;
    foreach (cell, planned->relationOids)
        if (lfirst_oid(cell) >= FirstNormalObjectId)
            transaction_traits.idle_since = 0;
    for (const PlanRowMark *mark : items_of<PlanRowMark>(planned->rowMarks))
        if (mark->strength != LCS_NONE && !InNoForceRLSOperation() &&
            transaction_traits.locks_rows_in == InvalidSubTransactionId)
            transaction_traits.locks_rows_in = GetCurrentSubTransactionId();
}

// A subtransaction has a lower ID than all that it contains.
void release_row_locks(SubXactEvent event, SubTransactionId ended) {
    if (event != SUBXACT_EVENT_ABORT_SUB || ended > transaction_traits.locks_rows_in)
        return;
    transaction_traits.locks_rows_in = InvalidSubTransactionId;
    transaction_traits.has_idle_row_locks = false;
}

// A query that has found no row to lock takes no transaction ID.
bool idles_with_row_locks() {
    TransactionTraits &traits = transaction_traits;
    if (traits.locks_rows_in == InvalidSubTransactionId || is_holder ||
        !TransactionIdIsValid(GetTopTransactionIdIfAny()))
        return false;
    traits.idle_since = traits.idle_since != 0 ? traits.idle_since : GetCurrentTimestamp();
    return traits.has_idle_row_locks =
               router_is_silent_until(TimestampTzPlusMilliseconds(traits.idle_since, departure_timeout_ms()));
}

// A lock in ACCESS SHARE mode is that of any SELECT, and excludes no other session's work.
void note_utility_of_transaction(const Node *statement) {
    check_request_of_holder();
    switch (nodeTag(statement)) {
    case T_LockStmt:
        if (const LOCKMODE mode = reinterpret_cast<const LockStmt *>(statement)->mode; mode != AccessShareLock)
            transaction_traits.explicit_modes |= LOCKBIT_ON(mode);
        break;
    case T_VariableSetStmt:
        transaction_traits.changes_settings = true;
        break;
    case T_CallStmt:
    case T_DeallocateStmt:
    case T_DoStmt:
    case T_ExecuteStmt:
    case T_ExplainStmt:
    case T_PrepareStmt:
    case T_TransactionStmt:
    case T_VariableShowStmt:
        break;
    default:
        transaction_traits.has_other_state = true;
        transaction_traits.idle_since = 0;
    }
}

void note_function_of_transaction(Oid function) {
    switch (function) {
    case F_SET_CONFIG:
        transaction_traits.changes_settings = true;
        break;
    case F_LO_OPEN:
    case F_PG_EXPORT_SNAPSHOT:
    case F_PG_NOTIFY:
        transaction_traits.has_other_state = true;
        break;
    default:
        if (takes_advisory_lock(function) && !takes_session_advisory_lock(function))
            transaction_traits.requests_advisory_locks = true;
    }
}

// A router passes an answer on early for COPY, or if a notice follows a result.
void note_partial_answer(char type, std::size_t bytes) {
    if (!is_holder)
        return;
    LockHolder &holder = own_session_slot()->holder;
    holder.has_begun_answer = holder.has_begun_answer || (type != 'A' && type != 'N');
    transaction_traits.answer_bytes += 1 + sizeof(uint32) + bytes;
    if (type == 'G' || type == 'H' || (type == 'N' && holder.has_begun_answer) ||
        transaction_traits.answer_bytes > repeatable_bytes_max)
        note_unrepeatable_request();
}

// A router repeats only a request that it has whole. Only the portal of a simple query is invisible. An Execute must be
// followed by a Sync or the next statement, and its portal's memory has the parameters.
[[gnu::hot]] void check_request_of_holder() {
    if (!is_holder || ActivePortal == nullptr)
        return;
    const int next = ActivePortal->visible ? peek_at_next_message() : 'S';
    const Size bytes = strlen(ActivePortal->sourceText) + MemoryContextMemAllocated(ActivePortal->portalContext, false);
    if (!guc_repeat_requests || (next != 'S' && next != 'P' && next != 'B') || bytes > repeatable_bytes_max)
        note_unrepeatable_request();
}

void note_unrepeatable_request() {
    if (is_holder && own_session_slot()->holder.obstacle == CarryObstacle::none)
        own_session_slot()->holder.obstacle = CarryObstacle::request;
}

// The reader of the split port has only locks of its standby, and the router may drop it at any time.
void check_transaction_locks() {
    if (routed.request.splitting == routing::Splitting::standby || planted(Bug::transaction_locks_unreported))
        return;
    const bool has_session_locks = risks_session_locks();
    if (!has_session_locks && !transaction_traits.requests_advisory_locks && transaction_traits.explicit_modes == 0)
        return check_row_locks();
    Buffer advisory_locks = new_buffer();
    encode_advisory_locks(&advisory_locks, LockScope::transaction);
    const TableLocks tables = own_table_locks();
    const bool has_own = !advisory_locks.view().empty() || (tables.all_modes & transaction_traits.explicit_modes) != 0;
    if (!has_own && !has_session_locks)
        return check_row_locks();
    emptied(&transaction_description);
    const CarryObstacle obstacle = find_carry_obstacle(tables);
    publish_holder(obstacle != CarryObstacle::none ? obstacle : describe_transaction(advisory_locks.view(), tables),
                   has_own ? Held::transaction_locks : Held::session_locks);
}

void forget_transaction_locks() {
    transaction_traits = {};
    withdraw_holder();
}

bool holds_transaction_locks() { return is_holder; }

std::string_view carried_transaction() { return transaction_description.view(); }

bool continue_transaction(std::string_view description) {
    routing::CarriedTransaction carried;
    if (!routing::decode_fields(description, carried))
        reject_router_message();
    set_transaction_start(carried.start_time);
    publish_holder(CarryObstacle::request);
    transaction_traits = {.requests_advisory_locks = !carried.advisory_locks.empty(),
                          .explicit_modes = carried.explicit_modes,
                          .changes_settings = !carried.settings.empty()};
    if (!acquire_advisory_locks(carried.advisory_locks, LockScope::transaction))
        return false;
    acquire_table_locks(carried.table_locks);
    fence_this_transaction();
    restore_settings_of_transaction(carried.settings);
    XactIsoLevel = carried.isolation;
    XactReadOnly = carried.is_read_only;
    XactDeferrable = carried.is_deferrable;
    // After its first query, a transaction refuses SET TRANSACTION.
    if (carried.has_run_query)
        (void)GetTransactionSnapshot();
    return true;
}

} // namespace pg_ha
