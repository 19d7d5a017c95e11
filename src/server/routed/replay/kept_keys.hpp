// SPDX-License-Identifier: PostgreSQL
//
// Carries generated keys through a router to the replay, and decides which of them are valid there. Any client can act
// as a router, so it must be able neither to read nor to choose a value. No two commits may ever get the same value.
// No commit may have an older sequence value than its locks and reads allow. docs/replay.md has the rules.
#pragma once

#include "routed/link/link.hpp"

namespace pg_ha {

// For each transaction.
inline constexpr uint32 kept_keys_max = 1000;

struct GeneratedKey {
    uint32 number = 0;   // among the keys of its transaction
    uint32 sequence = 0; // 0: it is a UUID
    uint32 file = 0;     // changes when the sequence is restarted or altered
    int64 value = 0;
    bool ascends = true;
    uint64 reserved_at = 0; // the end of the WAL record that covers the value
    std::string_view uuid{};
    static auto fields(auto &self) {
        return std::tie(self.number, self.sequence, self.file, self.value, self.ascends, self.reserved_at, self.uuid);
    }
    [[nodiscard]] bool precedes(int64 other) const { return ascends ? value < other : value > other; }
    [[nodiscard]] bool follows(int64 other) const { return value != other && !precedes(other); }
};

// What a transaction has done by the end of a request.
struct TransactionDigest {
    uint64 reads = 0; // 0: unknown
    uint64 sequence_values = 0;
    static auto fields(auto &self) { return std::tie(self.reads, self.sequence_values); }
};

// Takes a list of GeneratedKey, and a flushed position before the first was drawn. Raises no error.
void send_sealed_keys(std::string_view keys, const routing::Position &before, const TransactionDigest &digest);

// Takes a list of routing::SealedKeys for the next transaction, in place of any earlier one.
void offer_kept_keys(std::string_view sealed);

// Returns the key with the same number and source as the fresh one, at most once. If that key is invalid, the replay
// fails with the reason. The first call reads the WAL since the keys were drawn.
const GeneratedKey *take_kept_key(const GeneratedKey &fresh);

// True once a replay that has kept a sequence value has drawn as many keys as the original had at its last such value.
bool is_order_check_due(uint32 keys_generated);

// Returns none if the replay is equivalent to an original that has stayed open: it has read the same rows, and no other
// transaction has taken its locks. Otherwise returns the reason.
routing::ReplayObstacle check_order(const TransactionDigest &digest);

} // namespace pg_ha
