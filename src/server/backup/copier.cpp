// SPDX-License-Identifier: PostgreSQL
#include "copier.hpp"

#include "config/server.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
}

#include <algorithm>

namespace pg_ha::backup {

namespace {

// The pause doubles with each failure, from 1 s to 64 s.
constexpr int pause_doublings_max = 6;

} // namespace

void Copier::step(bool may_run, bool archiving_fails, double stall_timeout_s) {
    if (!program_) {
        // A new primary reports its position only once it knows what its predecessor has left unarchived.
        const uint64 lsn =
            may_run && archiving_fails ? GetFlushRecPtr(nullptr) : pg_atomic_read_u64(&shared->archived_lsn);
        const uint64 end = lsn / wal_segment_size;
        if (may_run && end != 0 && static_cast<double>(end) != copied_ && boot_now_ns() >= next_start_ns_) {
            copying_ = static_cast<double>(end);
            config::Arguments arguments = {"backup", "copy", "-D", DataDir};
            if (archiving_fails)
                arguments.emplace_back("--unarchived");
            program_.emplace(arguments);
        }
    } else if (const std::optional<config::Ending> ending = program_->result()) {
        if (!program_->was_stopped())
            note_end(ending->failure.empty());
        program_.reset();
    } else if (!may_run || program_->was_stopped()) {
        program_->stop();
    } else if (program_->hangs(stall_timeout_s)) {
        config::emit(LOG, "pg_ha: ending the copy of WAL to the second repository, because it makes no progress");
        program_->stop();
        note_end(false);
    }
}

void Copier::note_end(bool has_succeeded) {
    failures_ = has_succeeded ? 0 : failures_ + 1;
    if (has_succeeded)
        copied_ = copying_;
    next_start_ns_ = boot_now_ns() + (config::second_ns << std::min(failures_, pause_doublings_max));
}

} // namespace pg_ha::backup
