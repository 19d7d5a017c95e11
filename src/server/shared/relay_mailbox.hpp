// SPDX-License-Identifier: PostgreSQL
//
// One chunk of another standby's WAL, on its way from the node worker to the walreceiver (core/node_relay.cpp).
#pragma once

#include "wal_state.hpp"

extern "C" {
#include "port/atomics.h"
}

namespace pg_ha {

struct RelayMailbox {
    // The node worker owns the other fields while it is `empty` or `written`, the walreceiver while it is `taken`.
    enum State : uint32 { empty, full, taken, written };
    pg_atomic_uint32 state;

    WalPosition from;
    uint32 size;
    bool last;
    char bytes[64 * 1024];

    bool change(uint32 before, uint32 after) { return pg_atomic_compare_exchange_u32(&state, &before, after); }
};

} // namespace pg_ha
