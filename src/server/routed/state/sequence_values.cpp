// SPDX-License-Identifier: PostgreSQL
#include "sequence_values.hpp"

#include "pins.hpp"

extern "C" {
#include "catalog/pg_authid.h"
#include "commands/sequence.h"
#include "storage/lmgr.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/resowner.h"
}

#include <optional>

namespace pg_ha {

namespace {

// PostgreSQL's entry, and its content at the last report.
struct WatchedSequence {
    SequenceEntry *entry;
    LocalTransactionId used_in;
    int64 value;
    bool is_new;
    bool is_readable;

    [[nodiscard]] bool was_used() const {
        return entry->has_value && (is_new || entry->used_in != used_in || entry->value != value);
    }
};

// It lives in the memory context of PostgreSQL's table, which DISCARD SEQUENCES deletes.
struct SequenceWatch {
    PrivateTable of_postgres{};
    std::span<WatchedSequence> sequences{};
    const SequenceEntry *last_used = nullptr;
    bool has_too_many = false;
};

SequenceWatch sequence_watch;
bool discard_is_unreported = false;
bool has_aborted = false; // since the session was last idle

// The values of the last Attach, until they are needed.
Buffer attached_values;
bool restore_is_pending = false;

void forget_sequences(void * /*argument*/) { sequence_watch = {}; }

void watch_new_sequences(std::size_t count) {
    SequenceWatch &watch = sequence_watch;
    auto *all =
        static_cast<WatchedSequence *>(MemoryContextAlloc(watch.of_postgres.context, count * sizeof(WatchedSequence)));
    WatchedSequence *end = std::ranges::copy(watch.sequences, all).out;
    HASH_SEQ_STATUS scan;
    hash_seq_init(&scan, watch.of_postgres.table);
    while (auto *entry = static_cast<SequenceEntry *>(hash_seq_search(&scan)))
        if (!std::ranges::binary_search(watch.sequences, entry, {}, &WatchedSequence::entry))
            *end++ = {entry, InvalidLocalTransactionId, 0, true, false};
    if (!watch.sequences.empty())
        pfree(watch.sequences.data());
    watch.sequences = {all, end};
    std::ranges::sort(watch.sequences, {}, &WatchedSequence::entry);
}

void update_watch() {
    SequenceWatch &watch = sequence_watch;
    if (watch.of_postgres.table == nullptr) {
        watch.of_postgres = find_sequence_table();
        if (watch.of_postgres.table == nullptr)
            return;
        static MemoryContextCallback at_discard = {forget_sequences, nullptr, nullptr};
        MemoryContextRegisterResetCallback(watch.of_postgres.context, &at_discard);
    }
    const auto count = static_cast<std::size_t>(hash_get_num_entries(watch.of_postgres.table));
    if (count == watch.sequences.size() || watch.has_too_many)
        return;
    if (count <= routing::sequences_max)
        return watch_new_sequences(count);
    watch = {.of_postgres = watch.of_postgres, .has_too_many = true};
    discard_is_unreported = true;
}

bool session_has_any(AclMode privileges, Oid sequence) {
    bool is_dropped = false;
    for (const Oid role : {GetOuterUserId(), GetSessionUserId()})
        if (pg_class_aclcheck_ext(sequence, role, privileges, &is_dropped) == ACLCHECK_OK)
            return true;
    return false;
}

bool session_may_read(Oid sequence) { return session_has_any(ACL_SELECT | ACL_USAGE, sequence); }

// Any client can act as a router without a key, and a policy may trust a currval() that the user cannot change.
bool session_may_restore(Oid sequence) {
    return session_may_read(sequence) && (routed.proven || session_has_any(ACL_USAGE | ACL_UPDATE, sequence));
}

// Calls currval() or lastval() without their check of privileges. Returns nothing if the value is not defined. The
// function then holds no resource, so its error needs no rollback.
std::optional<int64> call_unchecked(PGFunction function, Oid sequence) {
    Oid user = InvalidOid;
    int restrictions = 0;
    GetUserIdAndSecContext(&user, &restrictions);
    SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, restrictions | SECURITY_LOCAL_USERID_CHANGE);
    MemoryContext caller = CurrentMemoryContext;
    const uint32 holdoffs = InterruptHoldoffCount;
    volatile int64 value = 0;
    volatile bool is_defined = true;
    PG_TRY();
    { value = DatumGetInt64(DirectFunctionCall1(function, ObjectIdGetDatum(sequence))); }
    PG_CATCH();
    {
        if (geterrcode() != ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE)
            PG_RE_THROW();
        MemoryContextSwitchTo(caller);
        FlushErrorState();
        InterruptHoldoffCount = holdoffs;
        is_defined = false;
    }
    PG_END_TRY();
    SetUserIdAndSecContext(user, restrictions);
    return is_defined ? std::optional<int64>(+value) : std::nullopt;
}

// Several sequences can have the same value.
bool is_source_of_lastval(SequenceEntry *entry) {
    bool follows = false;
    without_errors([&] {
        entry->value = ~entry->value;
        follows = call_unchecked(lastval, InvalidOid) == entry->value;
        entry->value = ~entry->value;
    });
    return follows;
}

// lastval() belongs to the same sequence as before, or to one that was used since. It locks that sequence, and the
// session must not wait for that.
const SequenceEntry *find_last_used() {
    const SequenceWatch &watch = sequence_watch;
    if (std::ranges::none_of(watch.sequences, [](const WatchedSequence &each) {
            return each.was_used() && each.entry != sequence_watch.last_used;
        }))
        return watch.last_used;
    for (const WatchedSequence &each : watch.sequences)
        if ((each.was_used() || each.entry == watch.last_used) &&
            !ConditionalLockRelationOid(each.entry->sequence, RowExclusiveLock))
            return nullptr;
    const std::optional<int64> value = call_unchecked(lastval, InvalidOid);
    for (const WatchedSequence &each : watch.sequences)
        if (value == each.entry->value && is_source_of_lastval(each.entry))
            return each.entry;
    return nullptr;
}

// Only nextval() sets the sequence of lastval(). With one value in the session's cache, it leaves the sequence alone.
void make_last_used(SequenceEntry *entry) {
    if (!ConditionalLockRelationOid(entry->sequence, RowExclusiveLock) ||
        get_rel_relkind(entry->sequence) != RELKIND_SEQUENCE)
        return;
    (void)call_unchecked(currval_oid, entry->sequence); // which would empty the cache if it came later
    entry->increment = entry->value > 0 ? 1 : -1;
    entry->value -= entry->increment;
    const bool read_only = std::exchange(XactReadOnly, false);
    (void)nextval_internal(entry->sequence, false);
    XactReadOnly = read_only;
    sequence_watch.last_used = entry;
}

// currval() creates the table before it finds that there is no such sequence. A real one could be locked.
void create_sequence_table() {
    MemoryContext caller = CurrentMemoryContext;
    ResourceOwner owner = CurrentResourceOwner;
    BeginInternalSubTransaction(nullptr);
    volatile bool was_cancelled = false;
    PG_TRY();
    { (void)DirectFunctionCall1(currval_oid, ObjectIdGetDatum(InvalidOid)); }
    PG_CATCH();
    {
        MemoryContextSwitchTo(caller);
        was_cancelled = geterrcode() == ERRCODE_QUERY_CANCELED;
        FlushErrorState();
    }
    PG_END_TRY();
    RollbackAndReleaseCurrentSubTransaction();
    MemoryContextSwitchTo(caller);
    CurrentResourceOwner = owner;
    if (was_cancelled)
        ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED), errmsg("canceling statement due to user request")));
    update_watch();
}

// Since the last Attach, and before its values are restored.
bool has_called_nextval() {
    return sequence_watch.has_too_many ||
           std::ranges::any_of(sequence_watch.sequences, &SequenceEntry::has_value, &WatchedSequence::entry);
}

// The router has these values, so they count as reported.
void enter_attached_values() {
    const bool restores_last = !has_called_nextval();
    std::string_view values = sequence_watch.of_postgres.table != nullptr ? attached_values.view() : "";
    List *restored = NIL;
    for (routing::SequenceValue each; routing::decode(values, each);) {
        if (get_rel_relkind(each.sequence) != RELKIND_SEQUENCE || !session_may_restore(each.sequence))
            continue;
        bool exists = false;
        auto *entry = static_cast<SequenceEntry *>(
            hash_search(sequence_watch.of_postgres.table, &each.sequence, HASH_ENTER, &exists));
        if (exists && entry->has_value)
            continue;
        *entry = {each.sequence, InvalidOid, InvalidLocalTransactionId, true, each.value, each.value, 0};
        if (restores_last && each.sequence == each.last_used)
            make_last_used(entry);
        entry->used_in = InvalidLocalTransactionId;
        restored = lappend(restored, entry);
    }
    update_watch();
    for (auto *entry : items_of<SequenceEntry>(restored))
        for (WatchedSequence &each :
             std::ranges::equal_range(sequence_watch.sequences, entry, {}, &WatchedSequence::entry))
            each = {entry, entry->used_in, entry->value, false, false};
}

void pin_if_unlogged(const WatchedSequence &used) {
    if (used.is_new && get_rel_relkind(used.entry->sequence) == RELKIND_SEQUENCE &&
        get_rel_persistence(used.entry->sequence) == RELPERSISTENCE_UNLOGGED)
        note_lasting_state(routing::Pin::unlogged_tables);
}

} // namespace

SequenceEntry *find_sequence_entry(Oid sequence) {
    update_watch();
    HTAB *table = sequence_watch.of_postgres.table;
    return table != nullptr ? static_cast<SequenceEntry *>(hash_search(table, &sequence, HASH_FIND, nullptr)) : nullptr;
}

List *sequences_of_transaction() {
    update_watch();
    if (sequence_watch.of_postgres.table == nullptr)
        return NIL;
    List *used = NIL;
    HASH_SEQ_STATUS scan;
    hash_seq_init(&scan, sequence_watch.of_postgres.table);
    while (auto *entry = static_cast<SequenceEntry *>(hash_seq_search(&scan)))
        if (entry->has_value && entry->used_in == local_transaction_of(MyProc))
            used = lappend(used, entry);
    return used;
}

// The client's request has been answered, so a late cancel request must not raise an error here.
void note_unlogged_sequences() {
    if (!IsTransactionState() || !has_unreported_sequence_values())
        return;
    InterruptHoldoffCount = InterruptHoldoffCount + 1;
    for (const WatchedSequence &each : sequence_watch.sequences)
        if (each.was_used())
            pin_if_unlogged(each);
    InterruptHoldoffCount = InterruptHoldoffCount - 1;
}

bool has_unreported_sequence_values() {
    if (routed.request.read_only)
        return false;
    update_watch();
    return discard_is_unreported || std::ranges::any_of(sequence_watch.sequences, &WatchedSequence::was_used);
}

void report_sequence_values() {
    if (!has_unreported_sequence_values())
        return;
    if (std::exchange(discard_is_unreported, false))
        send_to_router(routing::SequencesDiscarded{});
    const SequenceEntry *last_used = sequence_watch.last_used = find_last_used();
    for (WatchedSequence &each : sequence_watch.sequences) {
        if (!each.was_used())
            continue;
        SequenceEntry *entry = each.entry;
        pin_if_unlogged(each);
        each = {entry, entry->used_in, entry->value, false, each.is_readable || session_may_read(entry->sequence)};
        send_to_router(routing::SequenceValue{entry->sequence, each.is_readable, each.is_readable ? entry->value : 0,
                                              last_used != nullptr ? last_used->sequence : InvalidOid});
    }
}

void note_abort_for_sequences() { has_aborted = true; }

void report_sequences_of_aborted(bool idle) {
    if (idle && std::exchange(has_aborted, false) && has_unreported_sequence_values())
        in_own_transaction(report_sequence_values);
}

// Preallocated values are skipped, because nextval() would return them without defining currval().
void replace_sequence_values(std::string_view values) {
    if (routed.request.read_only || sequence_watch.has_too_many)
        ResetSequenceCaches();
    for (WatchedSequence &each : sequence_watch.sequences) {
        each.entry->has_value = false;
        each.entry->cached = each.entry->value;
        each = {each.entry, InvalidLocalTransactionId, 0, true, false};
    }
    sequence_watch.last_used = nullptr;
    emptied(&attached_values)->append(values.data(), values.size());
    restore_is_pending = !routed.request.read_only;
}

void restore_sequence_values() {
    if (!restore_is_pending)
        return;
    update_watch();
    // Nothing else makes lastval() forget the sequence of another client.
    if (!has_called_nextval()) {
        ResetSequenceCaches();
        if (!attached_values.view().empty())
            create_sequence_table();
    }
    without_errors(enter_attached_values);
    restore_is_pending = false;
}

void note_sequences_discarded() {
    restore_is_pending = false;
    discard_is_unreported = true;
}

} // namespace pg_ha
