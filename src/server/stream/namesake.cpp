// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL counts a standby for synchronous_standby_names once per connection.  When a standby connects again while
// the primary has not noticed that the connection before is dead, one server would count as two of "ANY 2": a commit
// would be acknowledged with fewer copies than asked for.  So a walsender with the name of a member does not begin
// before the older one has ended.
//
// Any role that may replicate can choose its application_name.  So the name alone ends nothing: the member itself has
// to say, on the authenticated peer network and since the new connection was made, that it receives no WAL.  While it
// does receive WAL, another connection of its name is refused.
//
// A copy of a server brings its cluster_name along, and streams by that name where nobody has given it another.  So a member's
// name is also refused while that member cannot be meant: it is this server, or is not heard; or this server is a standby, from
// which no member streams, and which would go on counting the connection once it is elected.  Members connect to a server that is
// being promoted, and wait here until that is over.
#include "namesake.hpp"

#include "shared/guc.hpp"
#include "shared/shmem.hpp"
#include "sync_rule.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
#include "pgstat.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/spin.h"
#include "utils/memutils.h"
#include "utils/snapmgr.h"
}

#include <csignal>

namespace pg_ha {

namespace {

constexpr uint64 ms = UINT64CONST(1000000);
constexpr uint64 patience = 3000 * ms;          // and three heartbeats: one of them tells whether the member streams
constexpr uint64 signal_again_after = 100 * ms; // the first may find it in the middle of a write that blocks
constexpr long poll_ms = 1;                     // after a promotion commits wait for this

// Process that streams under this name; 0: none.  One that copies a base backup confirms nothing.
int find_streaming(const char *name) {
    for (int i = 0; i < max_wal_senders; i++) {
        WalSnd *walsender = &WalSndCtl->walsnds[i];
        SpinLockAcquire(&walsender->mutex);
        const int pid = walsender->pid;
        const bool streams = walsender->state >= WALSNDSTATE_CATCHUP;
        SpinLockRelease(&walsender->mutex);
        if (pid != 0 && pid != MyProcPid && streams && sync_rule_walsender_is(pid, name))
            return pid;
    }
    return 0;
}

const MemberRow *find_member(const Snapshot *snapshot, const char *name) {
    for (int i = 0; i < snapshot->member_count; i++)
        if (pg_strcasecmp(snapshot->members[i].name, name) == 0)
            return &snapshot->members[i];
    return nullptr;
}

bool said_since(const Snapshot *snapshot, const MemberRow *member, uint64 since) {
    return member->last_heard_ms >= 0 && snapshot->taken_ns > since + static_cast<uint64>(member->last_heard_ms) * ms;
}

bool may_stream(const MemberRow *member) {
    return !member->self && !RecoveryInProgress() && strcmp(member->liveness, "alive") == 0;
}

bool is_being_promoted(const Snapshot *snapshot) { return strcmp(snapshot->role, "promoting") == 0; }

// A process that was stopped by a signal handles SIGTERM only once it continues. Until then its standby is shut out, and
// cannot leave the sync set either. A short stop, as for a stack trace, is left alone.
void end_walsender(int pid, uint64 now) {
    kill(pid, SIGTERM);
    const uint64 grace = static_cast<uint64>(wal_sender_timeout) * ms / 4;
    if (grace != 0 && now >= sync_rule_note_replaced(pid, now) + grace)
        kill(pid, SIGCONT);
}

void take_a_moment() {
    InvalidateCatalogSnapshot(); // or the replay of a promotion waits for this process, which waits for the promotion
    sleep_on_latch(poll_ms);
}

} // namespace

bool replace_namesake(const char *name) {
    const uint64 began = boot_now_ns();
    const uint64 give_up = began + patience + 3 * static_cast<uint64>(guc_heartbeat_interval_ms) * ms;
    uint64 signalled = 0;
    auto *snapshot = static_cast<Snapshot *>(MemoryContextAlloc(TopMemoryContext, sizeof(Snapshot)));
    for (const MemberRow *member; read_snapshot(snapshot) && (member = find_member(snapshot, name)) && !may_stream(member); take_a_moment())
        if (boot_now_ns() >= give_up && !is_being_promoted(snapshot))
            ereport(FATAL, (errcode(ERRCODE_OBJECT_IN_USE), errmsg("\"%s\" is the name of a member, which does not stream from here now", name),
                            errhint("Only that member may use it as its application_name. On a copy of a member, change cluster_name, or set "
                                    "application_name in primary_conninfo.")));
    while (const int pid = find_streaming(name)) {
        const uint64 now = boot_now_ns();
        const MemberRow *member = read_snapshot(snapshot) ? find_member(snapshot, name) : nullptr;
        if (!member)
            break; // no business of ours
        if (!member->streaming && said_since(snapshot, member, began) && now - signalled >= signal_again_after) {
            ereport(LOG, (errmsg("pg_ha: ending walsender %d: standby \"%s\" has connected again", pid, name)));
            end_walsender(pid, now);
            signalled = now;
        }
        if (now >= give_up)
            ereport(FATAL, (errcode(ERRCODE_OBJECT_IN_USE), errmsg("standby \"%s\" is connected already", name),
                            errdetail("Process %d sends WAL to it.", pid),
                            errhint("Only the member of that name may use it as its application_name.")));
        take_a_moment();
    }
    const bool may_be_member = !read_snapshot(snapshot) || find_member(snapshot, name) != nullptr;
    pfree(snapshot);
    return may_be_member;
}

} // namespace pg_ha
