// SPDX-License-Identifier: PostgreSQL
//
// Keeps the right walreceiver running: ends one whose connection is no longer wanted, and makes recovery start the
// next one without waiting for wal_retrieve_retry_interval.
#pragma once

#include "core/types.hpp"

namespace pg_ha {

class WalreceiverWaker {
public:
    // The gate has changed, or the walreceiver has relayed WAL to write.
    void wake();

    void poll(Instant now);
    Instant next_poll() const { return due_; }

private:
    // Grows while recovery does not get a walreceiver streaming, because each attempt may write to the log.
    Duration backoff_{};

    Instant due_ = never;

    // Since then the walreceiver has held a connection that is no longer wanted.
    Instant stale_since_ = never;
};

} // namespace pg_ha
