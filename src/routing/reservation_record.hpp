// SPDX-License-Identifier: PostgreSQL
//
// The formats of a session that moves with its advisory locks and LISTEN (server/routed/departure.hpp). Only servers
// read them, but those may be of different releases.
#pragma once

#include "encoding.hpp"

namespace pg_ha::routing {

// The key is in three parts, as in pg_locks.
struct HeldLock {
    std::uint32_t classid = 0;
    std::uint32_t objid = 0;
    std::uint16_t objsubid = 0;
    bool is_shared = false;
    std::uint64_t count = 0; // of the calls that have acquired it
    static auto fields(auto &self) {
        return std::tie(self.classid, self.objid, self.objsubid, self.is_shared, self.count);
    }
};

struct ListenedChannel {
    std::string_view name{};
    static auto fields(auto &self) { return std::tie(self.name); }
};

// The router passes these fields from Unavailable to Resume.
struct Ticket {
    std::string_view nonce{};
    std::string_view locks{};    // a list of HeldLock
    std::string_view channels{}; // a list of ListenedChannel
    static auto fields(auto &self) { return std::tie(self.nonce, self.locks, self.channels); }
    [[nodiscard]] bool is_understood() const {
        return is_list_of<HeldLock>(locks) && is_list_of<ListenedChannel>(channels);
    }
};

// The payload of an XLOG_NOOP record. Releases before 1.3 ignore it.
struct ReservationRecord {
    static constexpr std::uint32_t format = 0x68615231; // "haR1"

    std::uint32_t magic = format;
    std::uint32_t database = 0;
    std::uint32_t role = 0;

    // The start of the ticket's SHA-256 digest.
    std::uint64_t digest_high = 0;
    std::uint64_t digest_low = 0;

    std::uint32_t timeline = 0;
    std::uint8_t reserved = 0; // the bits of server/session/reservations.hpp
    bool has_ended = false;

    static auto fields(auto &self) {
        return std::tie(self.magic, self.database, self.role, self.digest_high, self.digest_low, self.timeline,
                        self.reserved, self.has_ended);
    }
    [[nodiscard]] bool is_understood() const { return magic == format; }
    [[nodiscard]] bool has_key_of(const ReservationRecord &other) const {
        return digest_high == other.digest_high && digest_low == other.digest_low && database == other.database &&
               role == other.role;
    }
};

} // namespace pg_ha::routing
