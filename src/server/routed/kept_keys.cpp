// SPDX-License-Identifier: PostgreSQL
#include "kept_keys.hpp"

#include "commit_marks.hpp"
#include "net/credentials.hpp"
#include "outcome_search.hpp"
#include "positions.hpp"
#include "routing/sealing.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/htup_details.h"
#include "access/xact.h"
#include "access/xlog.h"
#include "commands/sequence.h"
#include "miscadmin.h"
#include "utils/memutils.h"
#include "utils/timestamp.h"
}

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

constexpr int64 key_lifetime_us = 30 * USECS_PER_SEC;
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
    static auto fields(auto &self) {
        return std::tie(self.database, self.login_role, self.connection, self.request, self.sealed_at, self.before,
                        self.keys);
    }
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
    const KeysOfRequest *origin; // null: there is no such key, or it is invalid or used
};

struct KeyOffer {
    MemoryContext memory = nullptr;
    std::string_view sealed{};
    bool is_opened = false;
    std::span<KeptKey> keys{}; // by number
    uint64 claimed_by = 0;     // a transaction ID
};

KeyOffer key_offer;

bool is_still_connected(const routing::ConnectionId &connection) {
    return std::ranges::any_of(session_slots(), [&connection](SessionSlot &slot) {
        const bool is_used = pg_atomic_read_u32(&slot.routed_pid) != 0;
        pg_read_barrier();
        return is_used && slot.connection == connection;
    });
}

bool is_acceptable(const KeysOfRequest &origin) {
    return origin.database == MyDatabaseId && origin.login_role == GetAuthenticatedUserId() &&
           std::abs(GetCurrentTimestamp() - origin.sealed_at) <= key_lifetime_us &&
           !is_still_connected(origin.connection);
}

// The original has flushed the record, so no other WAL can have its position on that timeline.
bool is_reserved_here(const GeneratedKey &key, const KeysOfRequest &origin) {
    routing::Position reservation = origin.before;
    reservation.lsn = key.reserved_at;
    return key.sequence == InvalidOid || place_of(reservation) == Place::here;
}

// Drops the keys that the sequence can return again after this record, as it can after setval().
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
    for (auto &[key, origin] : keys)
        if (place.database == MyDatabaseId && place.file == key.file && reader->EndRecPtr >= key.reserved_at &&
            (state.is_called ? key.follows(state.last_value) : !key.precedes(state.last_value)))
            origin = nullptr;
}

// Drops the keys that another transaction has committed, or still may: the original, or another replay.
void check_record(XLogReaderState *reader, void *context) {
    const auto keys = *static_cast<std::span<KeptKey> *>(context);
    if (XLogRecGetRmid(reader) == RM_SEQ_ID)
        return check_sequence_record(reader, keys);
    routing::CommitMark mark;
    const routing::MarkReading reading = read_mark(reader, &mark);
    const bool is_readable = reading == routing::MarkReading::read;
    if (reading == routing::MarkReading::no_mark || (is_readable && mark.xid == key_offer.claimed_by))
        return;
    for (auto &[key, origin] : keys)
        if (origin != nullptr &&
            (!is_readable || (mark.connection == origin->connection && mark.request >= origin->request &&
                              !is_of_aborted_transaction(mark))))
            origin = nullptr;
}

// The claim precedes the search, so of two replays with the same keys, at least one finds the other.
std::span<KeptKey> claim_offered_keys() {
    auto *all = static_cast<KeptKey *>(palloc0(kept_keys_max * sizeof(KeptKey)));
    std::span<KeptKey> keys;
    const KeysOfRequest *last_claimed = nullptr;
    XLogRecPtr search_from = PG_UINT64_MAX;
    std::string_view list = key_offer.sealed;
    for (routing::SealedKeys sealed; routing::decode(list, sealed);) {
        CHECK_FOR_INTERRUPTS();
        auto *origin = static_cast<KeysOfRequest *>(palloc0(sizeof(KeysOfRequest)));
        if (!routing::decode_fields(content_of(sealed), *origin) || !is_acceptable(*origin))
            continue;
        const XLogRecPtr fork = end_in_history(origin->before, current_position());
        if (fork == InvalidXLogRecPtr)
            continue;
        search_from = std::min<XLogRecPtr>({search_from, fork, origin->before.lsn});
        if (last_claimed == nullptr || last_claimed->connection != origin->connection)
            key_offer.claimed_by = mark_claim_of_keys(origin->connection);
        last_claimed = origin;
        for (GeneratedKey key; routing::decode(origin->keys, key) && key.number < kept_keys_max;) {
            all[key.number] = {key, is_reserved_here(key, *origin) ? origin : nullptr};
            keys = {all, std::max<std::size_t>(keys.size(), key.number + 1)};
        }
    }
    if (!keys.empty())
        read_wal(search_from, current_position().lsn, check_record, &keys);
    return keys;
}

} // namespace

void send_sealed_keys(std::string_view keys, const routing::Position &before) {
    KeySealer &sealer = key_sealer;
    const TimestampTz now = GetCurrentTimestamp();
    if (std::abs(now - sealer.checked_at) > secret_check_interval_us)
        renew_sealer(now);
    Buffer plain = new_buffer();
    routing::encode_fields(plain, KeysOfRequest{MyDatabaseId, GetAuthenticatedUserId(), routed.request.connection,
                                                routed.ready_count, now, before, keys});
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
    if (fresh.number >= offer.keys.size() ||
        offer.claimed_by != U64FromFullTransactionId(GetTopFullTransactionIdIfAny()))
        return nullptr;
    auto &[key, origin] = offer.keys[fresh.number];
    const bool is_valid = std::exchange(origin, nullptr) != nullptr;
    return is_valid && key.sequence == fresh.sequence && key.file == fresh.file ? &key : nullptr;
}

} // namespace pg_ha
