// SPDX-License-Identifier: PostgreSQL
//
// How the processes of one server exchange what heartbeats say about users' replication slots (driver/outside.hpp).
#pragma once

#include "versioned.hpp"

extern "C" {
#include "storage/latch.h"
}

#include <array>

namespace pg_ha {

enum class SlotKind : uint8 {
    physical,   // on the primary
    logical,    // on the primary
    lost,       // on the primary, and only in its own list
    copy,       // finished, on a standby
    remembered, // a name that a primary has had or has lost
};

struct SlotNote {
    uint64 member; // 0: this server
    uint64 lsn;    // of a physical slot
    uint32 key;    // the checksum of its name
    SlotKind kind;
    std::array<char, NAMEDATALEN> name; // empty if only the key was heard

    bool operator==(const SlotNote &) const = default;
};

// What a standby says until it has looked at its slots. It is no normal transaction ID.
inline constexpr uint32 unknown_catalog_xmin = 1;

struct OwnSlotsHead {
    bool is_primary = false, synchronizes = false, accepts_risk = false;
    uint32 catalog_xmin = unknown_catalog_xmin;
    int32 at_risk_count = 0, lost_count = 0;
    char at_risk[256] = "", lost[256] = ""; // names, separated by commas
};
using OwnSlots = ListOf<OwnSlotsHead, SlotNote>;

struct HeardSlotsHead {
    uint64 primary;          // another member that is alive and lists its slots; 0: there is none
    uint32 digest;           // the primary's
    bool has_slots_to_copy;  // the primary has
    bool is_named_successor; // the primary prepares a switchover to this server

    bool operator==(const HeardSlotsHead &) const = default;
};
using HeardSlots = ListOf<HeardSlotsHead, SlotNote>;

struct SlotExchange {
    VersionedList<OwnSlotsHead, SlotNote> own;     // writer: manager worker
    VersionedList<HeardSlotsHead, SlotNote> heard; // writer: node worker

    // Whoever increments it makes the manager worker look at the slots at once.
    pg_atomic_uint32 changes;

    // The key of a lost slot. Writer: ha_forget_slot(), and the manager worker, which takes it.
    pg_atomic_uint32 forgotten;

    // Writer: node worker. Such a primary reads no catalog_xmin from heartbeats, and remembers no lost slot.
    pg_atomic_uint32 primary_is_of_1_6;

    // Writer: subscribers worker. The digest is that of SharedSlots, or 0 if it cannot read the primary's slots.
    // The problem keeps it from copying a slot.
    Latch *worker_latch;
    pg_atomic_uint32 digest;
    pg_atomic_uint64 copied_at;
    Versioned<char[256]> problem;

    // Writer: any consumer. When one last began to read (BOOTTIME).
    pg_atomic_uint64 consumer_began_ns;

    // Writer: a switchover. While they are not 0, consumers get no change beyond that LSN, and no new stream begins.
    pg_atomic_uint64 consumers_stop_at;
    pg_atomic_uint32 streams_wait;
};

} // namespace pg_ha
