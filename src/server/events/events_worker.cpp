// SPDX-License-Identifier: PostgreSQL
//
// The events worker writes down what the node worker says, tells a command and a webhook (hooks.cpp), and measures what else
// may trouble this server (checks.cpp, resource_watch.cpp).  So a slow disk or a slow command delays nobody but this process.
//
// When the server ends, or restarts all processes, the node worker's last words are the most interesting ones: this
// process stays until that one is gone, though not for long.
#include "os/line_log.hpp"
#include "checks.hpp"
#include "hooks.hpp"
#include "resource_watch.hpp"
#include "tls_files.hpp"
#include "shared/entry.hpp"
#include "shared/events.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "storage/pmsignal.h"
#include "utils/wait_event.h"
}

#include <algorithm>
#include <cerrno>
#include <csignal>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr long write_again_ms = 1000;
constexpr int last_words_looks = 100;
constexpr long last_words_look_us = 1000; // a stop waits for this process, and the failover for the stop

volatile sig_atomic_t quits = 0;

void wake() {
    const int saved = errno;
    SetLatch(MyLatch);
    errno = saved;
}

void on_child(SIGNAL_ARGS) { wake(); }

// PostgreSQL's own handler ends the process at once.  This one has to end a hook first; so nothing here may wait for a
// lock, which a process that was killed would hold for ever.
void on_quit(SIGNAL_ARGS) {
    quits = 1;
    wake();
}

// Until this server belongs to a cluster it has no state directory, and nothing to tell.
void write_down(LineLog &log) {
    std::string lines;
    uint64 last = pg_atomic_read_u64(&shared->events_kept);
    for (const ServerEvent &event : events_after(last, ha_events_max)) {
        lines += event_line(event) + "\n";
        last = event.number;
    }
    if (lines.empty())
        return;
    log.append(lines);
    pg_atomic_write_u64(&shared->events_kept, last);
}

// The reason is told once, until it works again.  How long to wait before the next attempt.
long keep_events() {
    static LineLog log(events_file());
    static bool told = false;
    const Failure failure = run_cpp([] { write_down(log); });
    if (failure.failed && !told)
        ereport(LOG, (errmsg("pg_ha: events will not survive a restart: %s", failure.text), errdetail("The write is retried every second.")));
    told = failure.failed;
    return failure.failed ? write_again_ms : idle_ms;
}

void keep_last_words() {
    for (int looks = 0; looks < last_words_looks && kill(shared->node_pid, 0) == 0; looks++)
        pg_usleep(last_words_look_us);
    (void)keep_events();
}

// Also on the way out by an error.
void leave(int, Datum) {
    shared->events_latch = nullptr;
    stop_hooks();
}

} // namespace

} // namespace pg_ha

extern "C" PGDLLEXPORT void pg_ha_events_main(Datum);

void pg_ha_events_main(Datum) {
    using namespace pg_ha;
    pqsignal(SIGQUIT, on_quit);
    pqsignal(SIGCHLD, on_child);
    accept_worker_signals();
    before_shmem_exit(leave, 0);
    shared->events_latch = MyLatch;
    while (!ShutdownRequestPending && !quits && PostmasterIsAlive()) {
        long timeout = run_hooks();
        timeout = std::min(timeout, keep_events());
        timeout = std::min(timeout, watch_health());
        timeout = std::min(timeout, watch_resources());
        watch_tls_files();
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_POSTMASTER_DEATH, timeout, PG_WAIT_EXTENSION);
        ResetLatch(MyLatch);
        reload_if_requested();
    }
    stop_hooks();
    keep_last_words();
    if (quits || !PostmasterIsAlive())
        _exit(2);
    proc_exit(1); // 1: start again if somebody terminated us; at a stop the postmaster does not
}
