// SPDX-License-Identifier: PostgreSQL
#include "kept_keys.hpp"

#include "core/planted.hpp"
#include "lock_conflicts.hpp"
#include "net/credentials.hpp"
#include "read_digest.hpp"
#include "replay_guard.hpp"
#include "routed/link/positions.hpp"
#include "routed/outcome/commit_marks.hpp"
#include "routed/outcome/outcome_search.hpp"
#include "routing/sealing.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/htup_details.h"
#include "commands/sequence.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

using routing::ReplayObstacle;

constexpr int64 secret_check_interval_us = 2 * USECS_PER_SEC;

// The content of a routing::SealedKeys.
struct KeysOfRequest {
    uint32 database = 0;
    uint32 login_role = 0;
    routing::ConnectionId connection{};
    uint64 request = 0;
    int64 sealed_at = 0;
    routing::Position before{};
    std::string_view keys{};
    TransactionDigest digest{};
    static auto fields(auto &self) {
        return std::tie(self.database, self.login_role, self.connection, self.request, self.sealed_at, self.before,
                        self.keys);
    }
    static auto appended(auto &self) { return std::tie(self.digest); }
};

// ---- sealing ----

// Each backend has its own salt, and so its own key, because the cipher's nonce is a counter.
struct KeySealer {
    TimestampTz checked_at = 0;
    bool has_key = false;
    char salt[16] = {};
    routing::Sealer cipher;
};

KeySealer key_sealer;

// A restored cluster has the same secret, but another ID.
routing::Key sealing_key(const ClusterSecret &secret, const SecretKey &key, std::string_view salt) {
    return routing::derive_sealing_key(key, {reinterpret_cast<const char *>(&secret.cluster), sizeof(secret.cluster)},
                                       salt);
}

// A backend may outlive a change of the secret.
void renew_sealer(TimestampTz now) {
    KeySealer &sealer = key_sealer;
    const bool had_key = std::exchange(sealer.checked_at, now) == 0 || sealer.has_key;
    const Failure failure = run_cpp([&sealer] {
        const ClusterSecret secret = read_secret(secret_file());
        if (secret.keys.empty())
            throw std::runtime_error("the cluster has no secret");
        if (!pg_strong_random(sealer.salt, sizeof(sealer.salt)) ||
            !sealer.cipher.set_key(sealing_key(secret, secret.keys.front(), {sealer.salt, sizeof(sealer.salt)})))
            throw std::runtime_error("OpenSSL could not create a key");
    });
    sealer.has_key = !failure.failed;
    if (failure.failed && had_key)
        ereport(LOG_SERVER_ONLY, (errmsg("pg_ha: cannot keep generated keys for a replay: %s", failure.text),
                                  errhint("Check pg_ha.secret_file, or set pg_ha.replay_transactions = on.")));
}

// Returns nothing unless a member of this cluster has sealed it.
std::string_view content_of(const routing::SealedKeys &sealed) {
    auto *plain = static_cast<char *>(palloc(sealed.encrypted.size()));
    std::size_t size = 0;
    (void)run_cpp([&] {
        const ClusterSecret secret = read_secret(secret_file());
        for (const SecretKey &key : secret.keys)
            if (const auto text = routing::unseal(sealing_key(secret, key, sealed.salt), sealed.encrypted))
                size = text->copy(plain, sealed.encrypted.size());
    });
    return {plain, size};
}

// ---- the keys of a replay ----

struct KeptKey {
    GeneratedKey key;
    const KeysOfRequest *origin; // null: there is no such key, or it is used
    ReplayObstacle refusal;
};

// A check that is still running when the next is due has raised an error.
enum class OrderCheck { needless, pending, running, done };

struct KeyOffer {
    MemoryContext memory = nullptr;
    std::string_view sealed{};
    bool is_opened = false;
    std::span<KeptKey> keys{}; // by number
    uint64 claimed_by = 0;     // a transaction ID
    XLogRecPtr search_from = PG_UINT64_MAX;

    // Of the last sequence value among the keys.
    uint32 last_value_number = 0;
    TransactionDigest digest_at_last_value{};
    OrderCheck order_check = OrderCheck::needless;
};

KeyOffer key_offer;

bool is_still_connected(const routing::ConnectionId &connection) {
    return std::ranges::any_of(session_slots(), [&connection](SessionSlot &slot) {
        return routed_pid_of(slot) != 0 && slot.connection == connection;
    });
}

ReplayObstacle refusal_of(const KeysOfRequest &origin) {
    if (std::abs(GetCurrentTimestamp() - origin.sealed_at) > guc_key_lifetime_s * USECS_PER_SEC)
        return ReplayObstacle::key_expired;
    if (is_still_connected(origin.connection))
        return ReplayObstacle::key_in_use;
    if (end_in_history(origin.before, current_position()) == InvalidXLogRecPtr)
        return ReplayObstacle::key_not_reserved;
    return ReplayObstacle::none;
}

// The original has flushed the record, so no other WAL can have its position on that timeline.
bool is_reserved_here(const GeneratedKey &key, const KeysOfRequest &origin) {
    routing::Position reservation = origin.before;
    reservation.lsn = key.reserved_at;
    return key.sequence == InvalidOid || (key.reserved_at != InvalidXLogRecPtr && place_of(reservation) == Place::here);
}

// Refuses the keys that the sequence can return again after this record, as it can after setval().
void check_sequence_record(XLogReaderState *reader, std::span<KeptKey> keys) {
    // A copy of xl_seq_rec, whose only field has another name in each version. The sequence's row follows it.
    struct {
        Oid tablespace;
        Oid database;
        Oid file;
    } place = {};
    static_assert(sizeof(place) == sizeof(xl_seq_rec));
    memcpy(&place, XLogRecGetData(reader), sizeof(place));
    const char *row = XLogRecGetData(reader) + sizeof(place);
    FormData_pg_sequence_data state = {};
    memcpy(&state, row + static_cast<uint8>(row[offsetof(HeapTupleHeaderData, t_hoff)]),
           offsetof(FormData_pg_sequence_data, is_called) + sizeof(bool));
    for (auto &[key, origin, refusal] : keys)
        if (refusal == ReplayObstacle::none && place.database == MyDatabaseId && place.file == key.file &&
            reader->EndRecPtr >= key.reserved_at &&
            (state.is_called ? key.follows(state.last_value) : !key.precedes(state.last_value)))
            refusal = ReplayObstacle::key_sequence_changed;
}

// Refuses the keys that another transaction has committed, or still may: the original, or another replay.
void check_record(XLogReaderState *reader, void *context) {
    const auto keys = *static_cast<std::span<KeptKey> *>(context);
    if (XLogRecGetRmid(reader) == RM_SEQ_ID)
        return check_sequence_record(reader, keys);
    routing::CommitMark mark;
    const routing::MarkReading reading = read_mark(reader, &mark);
    const bool is_readable = reading == routing::MarkReading::read;
    if (reading == routing::MarkReading::no_mark || (is_readable && mark.xid == key_offer.claimed_by))
        return;
    for (auto &[key, origin, refusal] : keys)
        if (origin != nullptr && refusal == ReplayObstacle::none &&
            (!is_readable || (mark.connection == origin->connection && mark.request >= origin->request &&
                              verdict_on_transaction(mark) != routing::Verdict::not_committed)))
            refusal = ReplayObstacle::key_in_use;
}

const KeysOfRequest *open_sealed_keys(const routing::SealedKeys &sealed) {
    auto *origin = static_cast<KeysOfRequest *>(palloc0(sizeof(KeysOfRequest)));
    if (!routing::decode_fields(content_of(sealed), *origin) || origin->database != MyDatabaseId ||
        origin->login_role != GetAuthenticatedUserId())
        prevent_replay(ReplayObstacle::key_not_authentic);
    if (const ReplayObstacle refusal = refusal_of(*origin); refusal != ReplayObstacle::none)
        prevent_replay(refusal);
    return origin;
}

// The claim precedes the search, so of two replays with the same keys, at least one finds the other.
std::span<KeptKey> claim_offered_keys() {
    KeyOffer &offer = key_offer;
    auto *all = static_cast<KeptKey *>(palloc0(kept_keys_max * sizeof(KeptKey)));
    std::span<KeptKey> keys;
    const KeysOfRequest *last_claimed = nullptr;
    std::string_view list = offer.sealed;
    for (routing::SealedKeys sealed; routing::decode(list, sealed);) {
        CHECK_FOR_INTERRUPTS();
        const KeysOfRequest *origin = open_sealed_keys(sealed);
        const XLogRecPtr fork = end_in_history(origin->before, current_position());
        offer.search_from = std::min<XLogRecPtr>({offer.search_from, fork, origin->before.lsn});
        if (last_claimed == nullptr || last_claimed->connection != origin->connection)
            offer.claimed_by = mark_claim_of_keys(origin->connection);
        last_claimed = origin;
        std::string_view encoded = origin->keys;
        for (GeneratedKey key; routing::decode(encoded, key) && key.number < kept_keys_max;) {
            const bool is_reserved = is_reserved_here(key, *origin);
            all[key.number] = {key, origin, is_reserved ? ReplayObstacle::none : ReplayObstacle::key_not_reserved};
            keys = {all, std::max<std::size_t>(keys.size(), key.number + 1)};
            if (key.sequence != InvalidOid && key.number >= offer.last_value_number) {
                offer.last_value_number = key.number;
                offer.digest_at_last_value = origin->digest;
            }
        }
    }
    if (!keys.empty())
        read_wal(offer.search_from, current_position().lsn, check_record, &keys);
    return keys;
}

// A chained transaction is another one, and draws fresh keys.
bool has_claimed_keys() { return key_offer.claimed_by == U64FromFullTransactionId(GetTopFullTransactionIdIfAny()); }

} // namespace

void send_sealed_keys(std::string_view keys, const routing::Position &before, const TransactionDigest &digest) {
    KeySealer &sealer = key_sealer;
    const TimestampTz now = GetCurrentTimestamp();
    if (std::abs(now - sealer.checked_at) > secret_check_interval_us)
        renew_sealer(now);
    Buffer plain = new_buffer();
    routing::encode_fields(plain, KeysOfRequest{MyDatabaseId, GetAuthenticatedUserId(), routed.request.connection,
                                                routed.ready_count, now, before, keys, digest});
    const std::size_t size = plain.view().size() + routing::Sealer::added_bytes;
    auto *encrypted = static_cast<char *>(palloc(size));
    if (sealer.has_key && sealer.cipher.seal(plain.view(), encrypted))
        send_to_router(routing::SealedKeys{{sealer.salt, sizeof(sealer.salt)}, {encrypted, size}});
    pfree(encrypted);
    pfree(plain.bytes.data);
}

void offer_kept_keys(std::string_view sealed) {
    if (key_offer.memory != nullptr)
        MemoryContextDelete(std::exchange(key_offer, {}).memory);
    if (sealed.empty())
        return;
    key_offer.memory = AllocSetContextCreateInternal(TopMemoryContext, "pg_ha kept keys", 0, 1024, 8192);
    auto *copy = static_cast<char *>(MemoryContextAlloc(key_offer.memory, sealed.size()));
    key_offer.sealed = {copy, sealed.copy(copy, sealed.size())};
}

const GeneratedKey *take_kept_key(const GeneratedKey &fresh) {
    KeyOffer &offer = key_offer;
    if (offer.sealed.empty() || IsInParallelMode())
        return nullptr;
    if (!std::exchange(offer.is_opened, true)) {
        MemoryContext caller = MemoryContextSwitchTo(offer.memory);
        offer.keys = claim_offered_keys();
        MemoryContextSwitchTo(caller);
    }
    if (fresh.number >= offer.keys.size() || !has_claimed_keys())
        return nullptr;
    auto &[key, origin, refusal] = offer.keys[fresh.number];
    if (origin == nullptr || key.sequence != fresh.sequence)
        return nullptr;
    origin = nullptr;
    if (refusal != ReplayObstacle::none)
        prevent_replay(refusal);
    if (key.sequence == InvalidOid)
        return &key;
    if (key.file != fresh.file || !key.precedes(fresh.value))
        prevent_replay(ReplayObstacle::key_sequence_changed);
    if (!planted(Bug::key_order_ignored))
        offer.order_check = OrderCheck::pending;
    return &key;
}

bool is_order_check_due(uint32 keys_generated) {
    const KeyOffer &offer = key_offer;
    return (offer.order_check == OrderCheck::pending || offer.order_check == OrderCheck::running) &&
           keys_generated > offer.last_value_number && has_claimed_keys();
}

// What follows the last sequence value may be newer than it, as if the client had paused. A snapshot may not.
ReplayObstacle check_order(const TransactionDigest &digest) {
    KeyOffer &offer = key_offer;
    const TransactionDigest &original = offer.digest_at_last_value;
    const bool has_failed = offer.order_check == OrderCheck::running;
    offer.order_check = OrderCheck::done;
    if (has_failed || digest.reads == 0 || original.reads == 0)
        return ReplayObstacle::key_unverifiable;
    if (digest.reads != original.reads)
        return ReplayObstacle::key_conflict;
    if (digest.sequence_values != original.sequence_values)
        return ReplayObstacle::key_missed;
    offer.order_check = OrderCheck::running;
    const OtherTransactions others = find_other_transactions(offer.search_from);
    offer.order_check = OrderCheck::done;
    if (others.have_taken_own_locks)
        return ReplayObstacle::key_conflict;
    if (IsolationUsesXactSnapshot() && TransactionIdIsValid(others.oldest_committed))
        refuse_reads_from(others.oldest_committed, offer.search_from);
    return ReplayObstacle::none;
}

} // namespace pg_ha
