// SPDX-License-Identifier: PostgreSQL
//
// What shared memory holds about this server's WAL. All zeros means that nothing is known.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

#include <compare>

namespace pg_ha {

// Ordered by timeline first, like the core's Position.
struct WalPosition {
    TimeLineID timeline;
    XLogRecPtr lsn;

    auto operator<=>(const WalPosition &) const = default;
};

// The part that is kept in a file (watermark.cpp).
struct Watermark {
    // This member has acknowledged or reported WAL up to here.
    WalPosition reported;

    // It was the primary when it did so.
    bool as_primary;

    // The host has rebooted since, so the newest writes of the file may be lost.
    bool may_be_low;

    // The core's CommitEvidence.
    WalPosition acknowledged;
    TimeLineID forced;

    bool operator==(const Watermark &) const = default;
};

struct WalState {
    Watermark mark;

    // What the file says.
    Watermark stored;

    // A walreceiver has compared local WAL with the watermark since the server started (wal_check.cpp).
    bool checked;

    // The end of replay at the newest check, or of what was streamed and flushed since.
    WalPosition readable;

    // The watermark at the newest check: in `complete_to` if replay had every complete record before it,
    // otherwise in `lost`.
    WalPosition complete_to;
    WalPosition lost;

    // WAL from another standby is on disk up to here. It is not verified, so the watermark does not cover it.
    WalPosition relayed_to;

    // Where replay stood at the newest check.
    XLogRecPtr checked_at;

    // With replay at `blocked_at`, recovery reads nothing until the stream has passed `blocked_until`.
    XLogRecPtr blocked_at;
    XLogRecPtr blocked_until;

    // The position that won the votes for the promotion that was triggered last.
    WalPosition promotion_needs;

    // Damage is repaired when all lost WAL is here again, and replay has passed the record at which it stopped.
    // The primary's copy of that record may be damaged too.
    bool is_damaged(WalPosition replayed) const {
        return !XLogRecPtrIsInvalid(lost.lsn) && ((lost > readable && lost > replayed) || replayed.lsn == checked_at);
    }

    bool replay_is_blocked(WalPosition replayed) const {
        return !XLogRecPtrIsInvalid(blocked_at) && blocked_at == replayed.lsn && readable.timeline > replayed.timeline;
    }
};

} // namespace pg_ha
