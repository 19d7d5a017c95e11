// SPDX-License-Identifier: PostgreSQL
//
// Promotion from the node worker: the promote file and SIGUSR1 to the postmaster, as pg_ctl does,
// then a look at shared memory every millisecond.
//
// The new timeline must get the number of the term, so that two winners that never met cannot use
// the same one.  PostgreSQL takes the first number without a history file; empty files for the
// numbers in between, which were terms without a primary that this node followed, fill the gap.
// They stay, since later joiners count through them too, unless the promotion never finished.  No history is looked for
// in the archive (restore_command.cpp), where somebody else may have the number.
#include "promotion.hpp"

#include "process.hpp"
#include "shared/backend.hpp"
#include "shared/compat.hpp"
#include "shared/shmem.hpp"
#include "shared/wake_sources.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "utils/wait_event.h"
}

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <signal.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr Duration give_up_after = std::chrono::seconds(60);
constexpr uint32 wait_for_buffer = 0x04000000U; // the class of wait events that each major version calls something else
constexpr Duration signal_every = std::chrono::milliseconds(50);
constexpr Duration patience_with_queries = std::chrono::milliseconds(250);
constexpr Duration patience_when_known = std::chrono::milliseconds(20); // one query at a time was in the way
constexpr Duration patience_with_clients = std::chrono::seconds(1);     // a session that sends heeds only its end
// A cluster with so many elections between two promotions is broken; do not fill its pg_wal.
constexpr std::uint32_t placeholders_max = 100000;

std::string failed(const std::string &what) { return what + ": " + std::strerror(errno); }

std::string history_path(std::uint32_t timeline) {
    char name[MAXPGPATH];
    TLHistoryFilePath(name, static_cast<TimeLineID>(timeline));
    return name;
}

// Durable with its directory.
std::string create_empty(const std::string &path, int flags) {
    const int fd = open(path.c_str(), O_WRONLY | O_CREAT | flags, pg_file_create_mode);
    if (fd < 0)
        return errno == EEXIST ? "" : failed("could not create " + path);
    close(fd);
    return "";
}

std::string sync_directory(const char *path) {
    const int fd = open(path, O_RDONLY | O_DIRECTORY);
    if (fd < 0)
        return failed(std::string("could not open ") + path);
    const bool synced = fsync(fd) == 0;
    close(fd);
    return synced ? "" : failed(std::string("could not fsync ") + path);
}

std::string write_placeholders(Term term, Timeline replayed) {
    if (access(history_path(raw(term)).c_str(), F_OK) == 0)
        return "timeline " + std::to_string(raw(term)) + " exists already";
    if (raw(term) - raw(replayed) > placeholders_max)
        return "term " + std::to_string(raw(term)) + " is too far ahead of timeline " + std::to_string(raw(replayed));
    bool any = false;
    for (std::uint32_t timeline = raw(replayed) + 1; timeline < raw(term); timeline++) {
        if (const std::string error = create_empty(history_path(timeline), O_EXCL); !error.empty())
            return error;
        any = true;
    }
    return any ? sync_directory(XLOGDIR) : "";
}

// Not for a disk, or an archive.
bool replay_waits_for_sessions() {
    const PGPROC *startup = find_process(B_STARTUP);
    const uint32 event = startup ? startup->wait_event_info : 0, kind = event & 0xFF000000U;
    return event == WAIT_EVENT_RECOVERY_CONFLICT_SNAPSHOT || event == WAIT_EVENT_RECOVERY_CONFLICT_TABLESPACE ||
           kind == PG_WAIT_LOCK || kind == wait_for_buffer;
}

// All that runs here, as recovery itself does with what is in its way for longer than max_standby_streaming_delay.  Who is
// still at the door has no database yet, and waits for this very promotion.
void end_queries(bool with_sessions) {
    guarded([with_sessions] {
        for (uint32 i = 0; i < ProcGlobal->allProcCount; i++) {
            const PGPROC *process = &ProcGlobal->allProcs[i];
            VirtualTransactionId running;
            GET_VXID_FROM_PGPROC(running, *process);
            if (process->pid == 0 || !OidIsValid(process->databaseId) || !VirtualTransactionIdIsValid(running))
                continue;
            if (with_sessions)
                kill(process->pid, SIGTERM);
            else
                cancel_for_recovery(running);
        }
    });
}

} // namespace

std::string Promotion::start(Term term, Timeline replayed, Instant now) {
    if (raw(term) <= raw(replayed))
        return "term " + std::to_string(raw(term)) + " is not above timeline " + std::to_string(raw(replayed));
    if (postmaster_stops())
        return "this server is being stopped";
    if (const std::string error = write_placeholders(term, replayed); !error.empty())
        return error;
    pg_atomic_write_u32(&shared->won_timeline, raw(term));
    if (const std::string error = create_empty(PROMOTE_SIGNAL_FILE, 0); !error.empty())
        return error;
    kill(PostmasterPid, SIGUSR1);
    running_ = true;
    deadline_ = now + give_up_after;
    signal_again_ = now + signal_every;
    failure_.clear();
    replayed_ = Lsn::none;
    ending_since_ = never;
    return "";
}

// A report on a standby may keep replay waiting for as long as max_standby_streaming_delay says, or for ever.  Now nobody
// could write anywhere meanwhile.  Once replay has come to the end of the WAL it has seen that it is to promote.
void Promotion::look_at_replay(Instant now) {
    const auto replayed = static_cast<Lsn>(GetXLogReplayRecPtr(nullptr));
    if (replayed != replayed_) {
        replayed_ = replayed;
        replayed_at_ = now;
    }
    if (PromoteIsTriggered() || now - replayed_at_ < (ending_since_ == never ? patience_with_queries : patience_when_known))
        return;
    replayed_at_ = now; // the next look comes after as long
    if (!replay_waits_for_sessions())
        return;
    if (ending_since_ == never) {
        ending_since_ = now;
        ereport(LOG, (errmsg("pg_ha: canceling the queries on this server: they keep it from replaying the last WAL and becoming the primary")));
    }
    end_queries(now - ending_since_ >= patience_with_clients);
}

Promotion::Outcome Promotion::poll(Instant now) {
    if (!RecoveryInProgress()) {
        running_ = false;
        return Outcome::done;
    }
    if (now >= deadline_) {
        running_ = false;
        unlink(PROMOTE_SIGNAL_FILE);
        failure_ = "PostgreSQL did not leave recovery within 60 s";
        return Outcome::failed;
    }
    look_at_replay(now);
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
