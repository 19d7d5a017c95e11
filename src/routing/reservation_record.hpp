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

// A transaction with locks on more tables and indexes is not carried.
inline constexpr std::size_t table_locks_max = 64;

struct TableLock {
    std::uint32_t table = 0;
    std::uint16_t modes = 0; // a bit for each of PostgreSQL's lock modes
    static auto fields(auto &self) { return std::tie(self.table, self.modes); }
};

// A setting that the open transaction has changed.
struct TransactionSetting {
    std::string_view name{};
    std::string_view value{};
    bool is_reset = false;
    bool is_local = false;

    // Who has set it. PostgreSQL checks that again if a library defines the setting later.
    bool by_superuser = false;
    std::uint32_t role = 0;

    static auto fields(auto &self) {
        return std::tie(self.name, self.value, self.is_reset, self.is_local, self.by_superuser, self.role);
    }
};

// An open transaction that has only locked, read and changed settings.
struct CarriedTransaction {
    std::string_view advisory_locks{}; // a list of HeldLock
    std::string_view table_locks{};    // a list of TableLock
    std::uint16_t explicit_modes = 0;  // those of LOCK TABLE
    std::string_view settings{};       // a list of TransactionSetting
    std::int64_t start_time = 0;       // the value of now()
    std::uint8_t isolation = 0;
    bool is_read_only = false;
    bool is_deferrable = false;
    bool has_run_query = false;
    static auto fields(auto &self) {
        return std::tie(self.advisory_locks, self.table_locks, self.explicit_modes, self.settings, self.start_time,
                        self.isolation, self.is_read_only, self.is_deferrable, self.has_run_query);
    }
    [[nodiscard]] bool is_understood() const {
        return is_list_of<HeldLock>(advisory_locks) && is_list_of<TableLock>(table_locks) &&
               is_list_of<TransactionSetting>(settings);
    }
};

// The router passes these fields from Unavailable to Resume.
struct Ticket {
    std::string_view nonce{};
    std::string_view locks{};    // a list of HeldLock
    std::string_view channels{}; // a list of ListenedChannel

    // The fields of a CarriedTransaction, or nothing. Outcome tells the router whether the server has read them.
    std::string_view transaction{};

    static auto fields(auto &self) { return std::tie(self.nonce, self.locks, self.channels); }
    static auto appended(auto &self) { return std::tie(self.transaction); }
    [[nodiscard]] bool is_understood() const {
        return is_list_of<HeldLock>(locks) && is_list_of<ListenedChannel>(channels);
    }
};

// The payload of an XLOG_NOOP record.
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

    // A list of TableLock. The records of release 1.3 end before it.
    std::string_view table_locks{};

    static auto fields(auto &self) {
        return std::tie(self.magic, self.database, self.role, self.digest_high, self.digest_low, self.timeline,
                        self.reserved, self.has_ended);
    }
    static auto appended(auto &self) { return std::tie(self.table_locks); }
    [[nodiscard]] bool is_understood() const { return magic == format && is_list_of<TableLock>(table_locks); }
    [[nodiscard]] bool has_key_of(const ReservationRecord &other) const {
        return digest_high == other.digest_high && digest_low == other.digest_low && database == other.database &&
               role == other.role;
    }
};

} // namespace pg_ha::routing
