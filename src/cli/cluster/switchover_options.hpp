// SPDX-License-Identifier: PostgreSQL
//
// The options that each subcommand has if it may switch over.
#pragma once

#include "cli/command/command_line.hpp"

namespace pg_ha::cli {

struct SwitchoverOptions {
    bool ends_lock_holders = false;
    bool accepts_slot_loss = false;
    bool accepts_cold_cache = false;
    bool accepts_unlogged_loss = false;

    void declare(CommandLine &line) {
        line.flag("end-lock-holders", ends_lock_holders,
                  "switch over even if that ends routed transactions with advisory or table locks");
        line.flag("accept-slot-loss", accepts_slot_loss, "switch over even if replication slots are lost");
        line.flag("accept-cold-cache", accepts_cold_cache, "switch over without waiting for the successor's cache");
    }

    void declare_for_restart(CommandLine &line) {
        declare(line);
        line.flag("accept-unlogged-loss", accepts_unlogged_loss, "restart even if that empties unlogged tables");
    }
};

} // namespace pg_ha::cli
