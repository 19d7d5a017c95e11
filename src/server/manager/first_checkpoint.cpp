// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL spreads this checkpoint, so that clients get the disk. It is hurried only if that costs little, or if a
// later rewind of this server depends on it. A rewind *to* this server hurries it too (session/rewind_source.cpp).
#include "first_checkpoint.hpp"

#include "shared/compat.hpp"
#include "shared/control_file.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "postmaster/bgwriter.h"
}

namespace pg_ha {

namespace {

constexpr uint64 first_commits_ms = 100; // they get the disk first

// An older restartpoint is still running. Until the next checkpoint begins, hint bits can reach the disk without a WAL
// record, on pages that pg_rewind would not copy.
bool hints_can_escape_rewind() { return GetRedoRecPtr() < replayed_checkpoint_redo(); }

} // namespace

long pace_first_checkpoint() {
    static bool was_standby = false;
    static uint64 due_ms = 0;
    if (RecoveryInProgress())
        was_standby = true;
    if (RecoveryInProgress() || !was_standby)
        return idle_ms;
    const uint64 now_ms = boot_now_ns() / 1000000;
    if (due_ms == 0)
        due_ms = now_ms + first_commits_ms;
    if (now_ms < due_ms)
        return static_cast<long>(due_ms - now_ms);
    was_standby = false;
    if (hints_can_escape_rewind() || checkpoint_is_cheap())
        RequestCheckpoint(CHECKPOINT_FAST | CHECKPOINT_FORCE);
    return idle_ms;
}

} // namespace pg_ha
