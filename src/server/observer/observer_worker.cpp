// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.mode = observe: this worker is all that there is of pg_ha in the server.  No hook, no shared memory, no file in the data
// directory: another tool rules here, and must not notice.
//
// The worker reads where the WAL ends, once per heartbeat, and tells its child, which does all the rest.  If that one fails or
// hangs, nobody minds: the worker never waits for it, and starts it again.
#include "observer_child.hpp"
#include "shared/child.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/member_addresses.hpp"
#include "shared/shmem.hpp"
#include "shared/wake_sources.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "catalog/pg_control.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/walreceiver.h"
#include "storage/dsm.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/pg_shmem.h"
#include "storage/proc.h"
#include "utils/ps_status.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <signal.h>
#include <stdexcept>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr uint64 pause_first_ms = 1000, pause_last_ms = 300000; // between attempts to start the child
constexpr uint64 long_life_ms = 60000;
constexpr int end_looks = 20;
constexpr long end_look_us = 5000;

struct Child {
    pid_t pid = 0; // 0: there is none
    int samples = -1;
    uint64 started_ms = 0, pause_ms = 0;
    std::string peers; // that it knows
} child;

// Nothing in here can raise: it reads shared memory under spinlocks.
ServerSample look_at_server(uint64 life) {
    ServerSample sample;
    TimeLineID timeline = 0, replayed_timeline = 0;
    sample.server.life = life;
    sample.server.writable = !RecoveryInProgress();
    XLogRecPtr end = sample.server.writable ? GetFlushRecPtr(&timeline) : GetWalRcvFlushRecPtr(nullptr, &timeline);
    if (!sample.server.writable)
        if (const XLogRecPtr replayed = GetXLogReplayRecPtr(&replayed_timeline); replayed > end) {
            end = replayed;
            timeline = replayed_timeline;
        }
    sample.server.position = {static_cast<Timeline>(timeline), static_cast<Lsn>(end)};
    return sample;
}

[[noreturn]] void run_child(int samples, const ClusterSecret &secret) {
    MyProc = nullptr;
    dsm_detach_all();
    PGSharedMemoryDetach();
    set_ps_display("observing");
    const Failure failure = run_cpp([&] { observe(samples, secret); });
    ereport(LOG, (errmsg("pg_ha cannot observe: %s", failure.text), errdetail("The attempt will be repeated. Nothing else is affected.")));
    _exit(1);
}

void start_child() {
    const ClusterSecret secret = secret_of_observers();
    int ends[2];
    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) != 0)
        throw std::system_error(errno, std::generic_category(), "could not create a pipe");
    const pid_t pid = fork_child();
    if (pid == 0) {
        close(ends[1]);
        run_child(ends[0], secret);
    }
    close(ends[0]);
    if (pid < 0) {
        close(ends[1]);
        throw std::runtime_error("could not start a process");
    }
    child.pid = pid;
    child.peers = guc_peers;
    child.samples = ends[1];
}

// One that hangs is not waited for: not even SIGKILL ends a process whose disk does not answer.
void end_child() {
    close(child.samples);
    for (int looks = 0; looks < end_looks && child.pid != 0; looks++) {
        if (waitpid(child.pid, nullptr, WNOHANG) != 0)
            child.pid = 0;
        else
            pg_usleep(end_look_us);
    }
    if (child.pid != 0)
        kill(child.pid, SIGKILL);
    child.pid = 0;
}

void leave(int, Datum) {
    if (child.pid != 0)
        end_child();
}

uint64 now_ms() { return boot_now_ns() / 1000000; }

// A child that cannot live is tried ever more seldom.
void keep_child() {
    if (child.pid != 0 && waitpid(child.pid, nullptr, WNOHANG) != 0) {
        close(child.samples);
        child.pid = 0;
        const bool lived = now_ms() - child.started_ms > long_life_ms;
        child.pause_ms = lived || child.pause_ms == 0 ? pause_first_ms : std::min(2 * child.pause_ms, pause_last_ms);
    }
    if (child.pid != 0 || now_ms() - child.started_ms < child.pause_ms)
        return;
    child.started_ms = now_ms();
    const Failure failure = run_cpp(start_child);
    if (failure.failed)
        ereport(LOG, (errmsg("pg_ha cannot observe: %s", failure.text)));
}

// A full pipe loses a sample: the child hangs.
void tell(const ServerSample &sample) {
    if (child.pid != 0)
        (void)!write(child.samples, &sample, sizeof(sample));
}

} // namespace

} // namespace pg_ha

extern "C" PGDLLEXPORT void pg_ha_observer_main(Datum);

void pg_ha_observer_main(Datum) {
    using namespace pg_ha;
    accept_worker_signals();
    on_proc_exit(leave, 0);
    const uint64 life = static_cast<uint64>(GetCurrentTimestamp()); // PostgreSQL starts this worker once
    while (!ShutdownRequestPending || !postmaster_stops()) {
        ShutdownRequestPending = false; // it was meant for this worker alone, which has no reason to end
        if (reload_if_requested() && child.peers != guc_peers)
            leave(0, 0);
        keep_child();
        tell(look_at_server(life));
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, guc_heartbeat_interval_ms, PG_WAIT_EXTENSION);
        ResetLatch(MyLatch);
    }
    ServerSample last = look_at_server(life);
    last.stops = true;
    tell(last);
    proc_exit(0);
}
