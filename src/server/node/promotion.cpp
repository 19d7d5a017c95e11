// SPDX-License-Identifier: PostgreSQL
//
// Promotion from the node worker: the promote file and SIGUSR1 to the postmaster, as pg_ctl does,
// then a look at shared memory every millisecond.  The file is made only when replay has reached the position that
// won the votes (I12): PostgreSQL would take the first unreadable record for the end of WAL.
//
// The new timeline must get the number of the term, so that two winners that never met cannot use
// the same one.  PostgreSQL takes the first number without a history file; empty files for the
// numbers in between, which were terms without a primary that this node followed, fill the gap.
// They stay, since later joiners count through them too, unless the promotion never finished.  No history is looked for
// in the archive (restore_command.cpp), where somebody else may have the number.
#include "promotion.hpp"

#include "local_state.hpp"
#include "process.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/restore_command.hpp"
#include "shared/shmem.hpp"
#include "shared/timeline_files.hpp"
#include "shared/wake_sources.hpp"
#include "shared/watermark.hpp"
#include "startup_process.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "replication/walreceiver.h"
#include "utils/wait_event.h"
}

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr Duration give_up_after = std::chrono::seconds(60);   // without progress of replay or the disk, however busy recovery is
constexpr Duration archive_timeout = std::chrono::seconds(10); // without progress of replay
constexpr Duration promotion_poll = std::chrono::milliseconds(1);
constexpr Duration command_poll = std::chrono::milliseconds(10);
constexpr Duration signal_every = std::chrono::milliseconds(50);
constexpr Duration patience_with_clients = std::chrono::seconds(1); // a session that sends heeds only its end
// A cluster with so many elections between two promotions is broken; do not fill its pg_wal.
constexpr std::uint32_t placeholders_max = 100000;

std::string failed(const std::string &what) { return what + ": " + std::strerror(errno); }

std::string create_empty(const std::string &path, int flags) {
    const int fd = open(path.c_str(), O_WRONLY | O_CREAT | flags, pg_file_create_mode);
    if (fd < 0)
        return errno == EEXIST ? "" : failed("could not create " + path);
    close(fd);
    return "";
}

// PostgreSQL flushes pg_wal when it creates the first segment of the timeline, before its history file.
std::string write_placeholders(Term term, Timeline replayed) {
    if (access(history_path(raw(term)).c_str(), F_OK) == 0)
        return "timeline " + std::to_string(raw(term)) + " exists already";
    if (raw(term) - raw(replayed) > placeholders_max)
        return "term " + std::to_string(raw(term)) + " is too far ahead of timeline " + std::to_string(raw(replayed));
    for (std::uint32_t timeline = raw(replayed) + 1; timeline < raw(term); timeline++)
        if (const std::string error = create_empty(history_path(timeline), O_EXCL); !error.empty())
            return error;
    return "";
}

// A process handles no barrier while a signal has stopped it, while it is blocked in sending, or while it waits for its
// client during the login.
void unblock_processes() {
    for (uint32 i = 0; i < ProcGlobal->allProcCount; i++) {
        const volatile PGPROC *process = &ProcGlobal->allProcs[i];
        const pid_t pid = process->pid;
        const uint32 event = process->wait_event_info;
        const bool waits_in_login = event == WAIT_EVENT_CLIENT_READ && !OidIsValid(process->roleId);
        if (pid == 0)
            continue;
        kill(pid, SIGCONT);
        if (event != WAIT_EVENT_CLIENT_WRITE && !waits_in_login)
            continue;
        ereport(LOG, (errmsg("pg_ha: terminating process %d: it waits for its client, and the promotion waits for all processes", pid)));
        kill(pid, SIGTERM);
    }
}

} // namespace

Promotion::Outcome Promotion::start(const Promote &order, const PrimaryLoss &loss, Instant now) {
    order_ = order;
    if (guc_promotion_command[0] == '\0')
        return start_postgres(order_, now);
    command_.start(order.term, loss);
    return Outcome::pending;
}

Promotion::Outcome Promotion::poll(Instant now) {
    const PromotionCommand::Answer answer = command_.poll(now);
    if (answer == PromotionCommand::Answer::no) {
        failure_ = {command_.refusal(), true};
        return Outcome::failed;
    }
    if (answer == PromotionCommand::Answer::yes)
        return start_postgres(order_, now);
    return running_ ? poll_postgres(now) : Outcome::pending;
}

Instant Promotion::next_poll(Instant now) const {
    if (running_)
        return now + promotion_poll;
    return command_.pending() ? now + command_poll : never;
}

Promotion::Outcome Promotion::start_postgres(const Promote &order, Instant now) {
    order_ = order;
    running_ = true;
    triggered_ = archive_asked_ = false;
    progress_at_ = active_at_ = now;
    replay_ = {};
    barrier_since_ = now;
    return poll_postgres(now);
}

void Promotion::call_off() {
    command_.call_off();
    running_ = running_ && triggered_;
    // Otherwise the walreceiver would go on waiting for the archive although there is a primary.
    pg_atomic_write_u32(&shared->archive_answered, pg_atomic_read_u32(&shared->archive_asked));
}

Promotion::Outcome Promotion::end(Outcome outcome) {
    running_ = false;
    wake_latch(shared->manager_latch); // the manager worker requests a checkpoint
    return outcome;
}

Promotion::Outcome Promotion::fail(std::string why) {
    failure_ = {std::move(why)};
    return end(Outcome::failed);
}

Promotion::Outcome Promotion::prepare(Instant now) {
    resume_replay(); // as any promotion does
    // In this order: the result of the check is valid for the replay position that is read after it.
    const bool checked = shared->gate.wal_is_settled();
    pg_read_barrier();
    const WalPosition complete_to = wal_state().complete_to;
    const WalPosition target = to_wal_position(order_.replay_to);
    const bool reached = replay_position() >= target || (checked && complete_to >= target);
    if (!reached && checked)
        return fail(replay_fell_short_text);
    if (!(reached && archive_is_exhausted(now))) {
        if (reached)
            active_at_ = now;            // the archive has a timeout of its own
        if (!replay_waits_for_trigger()) // the startup process then checks I12 itself
            return Outcome::pending;
        if (order_.consult_archive && has_restore_command())
            ereport(WARNING, (errmsg("pg_ha: promoting without the WAL archive: recovery_min_apply_delay is set")));
    }
    const std::string error = trigger(now);
    return error.empty() ? Outcome::pending : fail(error);
}

bool Promotion::archive_is_exhausted(Instant now) {
    if (!order_.consult_archive || !has_restore_command())
        return true;
    if (!std::exchange(archive_asked_, true)) {
        pg_atomic_fetch_add_u32(&shared->archive_asked, 1);
        WalRcvRequestApplyReply(); // wakes it
    }
    if (pg_atomic_read_u32(&shared->archive_answered) == pg_atomic_read_u32(&shared->archive_asked))
        return true;
    if (now - progress_at_ < archive_timeout)
        return false;
    ereport(WARNING, (errmsg("pg_ha: promoting without the WAL archive: restore_command does not answer")));
    return true;
}

// Failure text, or empty when PostgreSQL was asked to leave recovery.
std::string Promotion::trigger(Instant now) {
    const Term term = order_.term;
    const auto replayed = static_cast<Timeline>(replay_position().timeline);
    if (raw(term) <= raw(replayed))
        return "term " + std::to_string(raw(term)) + " is not above timeline " + std::to_string(raw(replayed));
    if (postmaster_stops())
        return "this server is being stopped";
    if (const std::string error = write_placeholders(term, replayed); !error.empty())
        return error;
    change_wal_state([this](WalState &state) { state.promotion_needs = to_wal_position(order_.replay_to); });
    pg_atomic_write_u32(&shared->won_timeline, raw(term));
    if (const std::string error = create_empty(PROMOTE_SIGNAL_FILE, 0); !error.empty())
        return error;
    kill(PostmasterPid, SIGUSR1);
    triggered_ = true;
    signal_again_ = now + signal_every;
    return "";
}

Promotion::Outcome Promotion::poll_postgres(Instant now) {
    if (!RecoveryInProgress())
        return end(Outcome::done);
    if (replay_.poll(now))
        progress_at_ = active_at_ = now;
    if (!replay_waits_at_barrier()) {
        barrier_since_ = now;
    } else if (now - barrier_since_ >= patience_with_clients) {
        barrier_since_ = now;
        unblock_processes();
    }
    const StartupActivity activity = startup_activity(now);
    if (activity == StartupActivity::uses_disk)
        progress_at_ = now;
    if (activity == StartupActivity::busy || activity == StartupActivity::uses_disk)
        active_at_ = now;
    if (now - active_at_ >= order_.stall_timeout || now - progress_at_ >= give_up_after) {
        unlink(PROMOTE_SIGNAL_FILE);
        if (const PGPROC *startup = find_process(B_STARTUP); startup && triggered_ && !PromoteIsTriggered()) {
            pg_atomic_write_u32(&shared->won_timeline, 0);
            kill(startup->pid, SIGUSR2); // promotion_guard.cpp then clears the request
        }
        return fail("PostgreSQL made no progress for " + std::to_string((now - progress_at_) / std::chrono::seconds(1)) + " s");
    }
    if (!triggered_)
        return prepare(now);
    if (PromoteIsTriggered())
        WakeupRecovery(); // it may have gone to sleep before its last look for WAL
    // The postmaster ignores the signal in some states; recovery removes the file once it has seen it.
    if (now >= signal_again_ && access(PROMOTE_SIGNAL_FILE, F_OK) == 0) {
        kill(PostmasterPid, SIGUSR1);
        signal_again_ = now + signal_every;
    }
    return Outcome::pending;
}

} // namespace pg_ha
