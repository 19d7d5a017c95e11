// SPDX-License-Identifier: PostgreSQL
//
// The postmaster's part of a rejoin: runs the helper while no other process of this server lives and
// shared memory is gone, because single-user recovery must not find any.
//
// In a crash-restart cycle the postmaster calls shmem_exit() and then starts recovery.  Our callback runs
// the callbacks after it, so that the memory is really gone, and then waits for the helper with the signals
// of a stop blocked; a stop is seen because it is pending.  It never
// returns to a half-rewound directory: it tries again, or leaves when somebody wants to stop.
//
// Another child votes for this member meanwhile (node/rejoin_voter.cpp).
//
// At a start the helper runs from _PG_init.  Afterwards this program executes itself anew, for it has
// read a control file that may be another one now.
#include "driver/following.hpp"
#include "driver/rejoin_journal.hpp"
#include "net/notify.hpp"

#include "shared/child.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "httpd/http_meanwhile.hpp"
#include "ports.hpp"
#include "rejoin.hpp"
#include "shared/standing.hpp"
#include "shared/wal_files.hpp"
#include "start_gate.hpp"

extern "C" {
#include "miscadmin.h"
#include "storage/ipc.h"
#include "utils/timestamp.h"
}

#include <csignal>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr long poll_us = 10000;
constexpr int polls_until_kill = 200; // a helper that was told to stop gets 2 s
constexpr int polls_between_tries = 500;
constexpr int polls_between_notices = 500;
constexpr int polls_between_voter_checks = 100;
constexpr int stop_pending = -1;

RejoinVoter voter_main = nullptr;
pid_t voter_pid = 0; // not positive: there is none

// What the journal says, copied to plain memory.
struct Look {
    RejoinPhase phase;
    bool run;   // the helper has to
    bool joins; // for ha_join()
};

Look look_at_journal() {
    Look look = {RejoinPhase::none, false, false};
    bool other_version = false;
    const Failure failure = run_cpp([&look, &other_version] {
        RejoinJournal journal;
        try {
            journal = read_rejoin_journal(state_directory());
        } catch (const RejoinOfOtherVersion &) {
            other_version = true;
            throw;
        }
        const bool ours = journal.postmaster == 0 ||
                          (journal.postmaster == PostmasterPid && journal.postmaster_started == PgStartTime);
        look.phase = journal.phase;
        look.joins = journal.joins();
        look.run = rejoin_unfinished(journal.phase) || (journal.phase == RejoinPhase::requested && ours);
        if (look.run && journal.data_directory != DataDir)
            throw std::runtime_error("the rejoin in \"" + std::string(state_directory()) + "\" belongs to data directory \"" +
                                     journal.data_directory + "\"");
    });
    if (failure.failed)
        ereport(FATAL,
                (errmsg("pg_ha: could not determine whether the data directory is safe to open: %s", failure.text),
                 other_version ? errhint("Install the version of pg_ha that began this rejoin and start the server, "
                                         "which finishes it. Then change the version.")
                               : errhint("See \"Rewind and re-clone\" in docs/failover.md.")));
    return look;
}

bool is_joining() {
    const Look look = look_at_journal();
    return look.run && look.joins;
}

// PostgreSQL 15 has blocked them in these places; later versions let their handlers note a stop for afterwards.
sigset_t block_stops() {
    sigset_t stops, before;
    sigemptyset(&stops);
    for (const int number : {SIGTERM, SIGINT, SIGQUIT})
        sigaddset(&stops, number);
    sigprocmask(SIG_BLOCK, &stops, &before);
    return before;
}

bool stop_is_pending() {
    sigset_t pending;
    sigpending(&pending);
    return sigismember(&pending, SIGTERM) == 1 || sigismember(&pending, SIGINT) == 1 || sigismember(&pending, SIGQUIT) == 1;
}

// As the first process of a container the postmaster inherits what a killed helper leaves behind, and would take it
// for a crashed backend.  Its own children have sessions of their own, so none of them is collected here.
void collect_orphans() {
    siginfo_t ended;
    for (;;) {
        ended.si_pid = 0;
        if (waitid(P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT) != 0 || ended.si_pid == 0 || getsid(ended.si_pid) != getsid(0))
            return;
        waitpid(ended.si_pid, nullptr, 0);
    }
}

void end_helper(pid_t helper, int *status) {
    kill(-helper, SIGTERM);
    for (int polls = 0; waitpid(helper, status, WNOHANG) == 0; polls++) {
        if (polls >= polls_until_kill)
            kill(-helper, SIGKILL);
        pg_usleep(poll_us);
    }
}

// Also replaces a voter that has crashed.
void keep_voter_running() {
    if (voter_pid > 0 && waitpid(voter_pid, nullptr, WNOHANG) == 0)
        return;
    voter_pid = fork_child();
    if (voter_pid == 0)
        voter_main();
    if (voter_pid < 0)
        ereport(LOG, (errmsg("pg_ha: could not fork the voter: %m")));
}

// The node worker needs its port and the lock of the state file next. Each vote was durable before it was sent.
void end_voter() {
    if (voter_pid > 0 && waitpid(voter_pid, nullptr, WNOHANG) == 0) {
        kill(voter_pid, SIGKILL);
        waitpid(voter_pid, nullptr, 0);
    }
    voter_pid = 0;
}

// A start may have to copy a whole database; systemd would end it at TimeoutStartSec.  Each notice gives it a minute more.
void notice(int polls) {
    if (polls % polls_between_notices == 0)
        notify_systemd("EXTEND_TIMEOUT_USEC=60000000\nSTATUS=pg_ha_rejoin is running, see the log");
}

void while_waiting(int polls) {
    notice(polls);
    if (polls % polls_between_voter_checks == 0 && standing() != Standing::alone && !has_state_entry(source_file))
        keep_voter_running();
}

// Exit status of the helper, or stop_pending.
int run_helper() {
    if (stop_is_pending())
        return stop_pending;
    pid_t helper = -1;
    (void)run_cpp([&helper] {
        helper = start_program({.arguments = {installed_program("pg_ha_rejoin"), "--state-directory", state_directory()}, .death_signal = SIGTERM});
    });
    if (helper < 0) {
        ereport(LOG, (errmsg("pg_ha: could not fork: %m")));
        return rejoin_exit_failed;
    }
    int status = 0;
    for (int polls = 0; waitpid(helper, &status, WNOHANG) == 0; polls++) {
        while_waiting(polls);
        if (stop_is_pending()) {
            end_helper(helper, &status);
            return stop_pending;
        }
        pg_usleep(poll_us);
    }
    collect_orphans();
    notify_systemd("STATUS=");
    return WIFEXITED(status) ? WEXITSTATUS(status) : rejoin_exit_failed;
}

bool pause_before_retry() {
    for (int polls = 0; polls < polls_between_tries; polls++) {
        while_waiting(polls);
        if (stop_is_pending())
            return false;
        pg_usleep(poll_us);
    }
    return true;
}

// True: the data directory may be opened.  False: somebody wants this server to stop.
bool run_until_done() {
    for (;;) {
        const int status = run_helper();
        if (status == stop_pending || (status == rejoin_exit_stopped && stop_is_pending()))
            return false;
        if (!look_at_journal().run || status == rejoin_exit_given_up)
            return true;
        if (look_at_journal().phase == RejoinPhase::requested) {
            ereport(LOG, (errmsg("pg_ha: pg_ha_rejoin failed (status %d); nothing was changed", status)));
            return true;
        }
        ereport(LOG, (errmsg("pg_ha: pg_ha_rejoin has not finished (status %d); it is run again", status),
                      errdetail("The data directory cannot be opened until the rejoin has finished.")));
        if (!pause_before_retry())
            return false;
    }
}

// Returns when the data directory may be opened.
void rejoin_now(const char *when) {
    ereport(LOG, (errmsg("pg_ha: running pg_ha_rejoin %s", when)));
    close_ports();
    const pid_t http = http_start_meanwhile();
    const bool done = run_until_done();
    end_voter();
    http_end_meanwhile(http);
    if (done) {
        open_ports();
        return;
    }
    ereport(LOG, (errmsg("pg_ha: stopping before the rejoin is finished; it continues at the next start")));
    proc_exit(1);
}

// In every other case the whole server ends, and there is nothing to recover.
void on_cycle(int code, Datum) {
    if (proc_exit_inprogress || MyProcPid != PostmasterPid || !look_at_journal().run)
        return;
    const sigset_t before = block_stops();
    shmem_exit(code);
    rejoin_now("before recovery");
    sigprocmask(SIG_SETMASK, &before, nullptr);
}

} // namespace

bool only_asks_for_a_setting() {
    static char command[65536];
    const size_t size = read_command(command, sizeof(command));
    for (const char *argument = command; argument < command + size; argument += strlen(argument) + 1)
        if (strncmp(argument, "-C", 2) == 0)
            return true;
    return false;
}

size_t read_command(char *command, size_t size) {
    const ssize_t length = read_start_of("/proc/self/cmdline", command, size - 1);
    if (length <= 0 || static_cast<size_t>(length) >= size - 1)
        ereport(FATAL, (errmsg("could not read the command line of this server: %m")));
    command[length] = '\0';
    return static_cast<size_t>(length);
}

// Signals stay blocked on the way, so a stop that comes now is not lost.
[[noreturn]] void start_anew(char *command, size_t size) {
    char *arguments[256];
    int count = 0;
    for (char *argument = command; argument < command + size && count < 255; argument += strlen(argument) + 1)
        arguments[count++] = argument;
    arguments[count] = nullptr;
    close_range(3, ~0U, CLOSE_RANGE_CLOEXEC);
    execv(my_exec_path, arguments);
    ereport(FATAL, (errmsg("could not execute \"%s\": %m", my_exec_path)));
    pg_unreachable();
}

void rejoin_at_start(RejoinVoter voter) {
    voter_main = voter;
    if (IsUnderPostmaster)
        return;
    const Standing found = standing();
    if (found == Standing::copied || (found == Standing::alone && !is_joining()))
        return;
    static char command[65536];
    const size_t size = read_command(command, sizeof(command));
    if (only_asks_for_a_setting())
        return;
    start_gate_lock_directory();
    if (access(state_directory(), F_OK) != 0 || !look_at_journal().run)
        return;
    block_stops();
    rejoin_now(is_joining() ? "to join the cluster" : "to finish an interrupted rejoin");
    start_anew(command, size);
}

void rejoin_register_callback() { on_shmem_exit(on_cycle, 0); }

void rejoin_require_finished() {
    const Look look = look_at_journal();
    if (rejoin_unfinished(look.phase))
        ereport(FATAL, (errmsg("pg_ha: the data directory is in the middle of a rejoin (%s)", to_string(look.phase)),
                        errhint("Start the server again: it finishes the rejoin first.")));
}

} // namespace pg_ha
