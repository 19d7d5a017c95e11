// SPDX-License-Identifier: PostgreSQL
//
// Two processes.  The worker opens the port and does nothing else but start the other one again.  That one reads what
// strangers send, and answers.  PostgreSQL restarts all sessions when a worker crashes; nobody minds when a worker's
// child does.  The child cannot write to shared memory and has no connection, no lock and no latch.
//
// A reload starts a child with the new settings beside the old one, which ends when it has answered.  So no check
// is refused, and a certificate that cannot be used changes nothing.
//
// While the postmaster waits for a rejoin it has such a child itself: http_meanwhile.hpp.
#include "shared/entry.hpp"
#include "driver/state_file.hpp"
#include "http/server.hpp"
#include "core/tags.hpp"
#include "http_view.hpp"
#include "net/addresses.hpp"

#include "shared/child.hpp"
#include "shared/guc.hpp"
#include "http_meanwhile.hpp"
#include "shared/sample_store.hpp"
#include "shared/shmem.hpp"
#include "shared/wake_sources.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "storage/latch.h"
#include "utils/guc.h"
#include "utils/ps_status.h"
#include "utils/wait_event.h"
}

#include <cstdio>
#include <signal.h>
#include <sys/wait.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr long retry_ms = 1000;
constexpr long restart_pause_us = 100000;

// ---- the child -----------------------------------------------------------------------------------

// serve_http() deals with SIGTERM.
[[noreturn]] void run_child(HttpServer &server) {
    const Failure failure = run_cpp([&server] {
        set_ps_display("answering"); // raises nothing
        make_shared_memory_read_only();
        protect_sample_store();
        emit_log_hook = nullptr; // another library's hook may write to shared memory
        server.log = [](const std::string &line) { ereport(LOG, (errmsg("pg_ha: HTTP: %s", line.c_str()))); };
        ServerView view;
        view.samples = sample_store();
        serve_http(server, view);
    });
    if (failure.failed)
        ereport(LOG, (errmsg("pg_ha: HTTP process stops: %s", failure.text)));
    _exit(failure.failed ? 1 : 0);
}

// ---- settings ----------------------------------------------------------------------------------------

std::vector<int> open_port() {
    if (guc_http_port == guc_port)
        throw std::runtime_error("pg_ha.http_port and pg_ha.port are the same");
    const char *addresses = guc_http_address[0] != '\0' ? guc_http_address : guc_listen_addresses;
    return listen_for_http(split_list(addresses), static_cast<std::uint16_t>(guc_http_port));
}

std::shared_ptr<HttpCertificate> certificate() {
    const auto setting = [](const char *name) {
        return GetConfigOption(name, false, false);
    }; // raises nothing: it exists
    return guc_http_ssl ? read_certificate(setting("ssl_cert_file"), setting("ssl_key_file")) : nullptr;
}

// ---- while there are no workers --------------------------------------------------------------------------

// Checks are answered whatever becomes of that file.
DurableState state_on_disk() {
    try {
        return read_state(state_directory()).state;
    } catch (const std::exception &) {
        return {};
    }
}

// What the state file has stands for what the node worker would say: a server keeps its labels and its term in the metrics, and
// its page finds the other members.
class AwayView final : public HttpSource {
public:
    AwayView() {
        const DurableState state = state_on_disk();
        if (state.configuration.cluster != no_cluster)
            view_.cluster_id = to_string(state.configuration.cluster);
        view_.term = raw(state.term);
        view_.tags = parse_tags(guc_tags).value_or(Tags{});
        view_.node_name = guc_node_name;
        view_.role = "standby";
        view_.reason = "is being rewound or cloned anew, see the server log";
        view_.server_version = PG_VERSION_NUM;
        view_.lives = true;
        view_.https = guc_http_ssl;
        for (const Member &member : state.configuration.members)
            if (member.name != view_.node_name)
                view_.members.push_back(other(member));
    }
    const HttpView &look() override { return view_; }
    std::vector<HistoryEntry> history() override { return {}; }
    std::vector<ServerEvent> events(std::size_t) override { return {}; }

private:
    static MemberRow other(const Member &from) {
        MemberRow member = {};
        strlcpy(member.name, from.name.c_str(), sizeof(member.name));
        strlcpy(member.kind, from.kind == MemberKind::witness ? "witness" : "data", sizeof(member.kind));
        strlcpy(member.role, "unknown", sizeof(member.role));
        strlcpy(member.liveness, "unknown", sizeof(member.liveness));
        strlcpy(member.postgres_host, from.postgres.host.c_str(), sizeof(member.postgres_host));
        member.postgres_port = from.postgres.port;
        member.voter = from.voter;
        member.priority = from.priority;
        member.lag_bytes = member.lag_ms = member.last_heard_ms = -1;
        if (!member.is_witness())
            member.http_port = guc_http_port; // all servers should have the same
        return member;
    }
    HttpView view_;
};

[[noreturn]] void answer_meanwhile(HttpServer &server) {
    close_range(3, ~0U, 0); // PostgreSQL's own port, for one
    const auto serve = [&server] {
        protect_sample_store();
        AwayView view;
        view.samples = sample_store();
        server.listeners = open_port(); // the last worker's child may still have it
        serve_http(server, view);
    };
    while (run_cpp(serve).failed)
        pg_usleep(retry_ms * 1000);
    _exit(0);
}

// ---- the worker ------------------------------------------------------------------------------------

// What the worker holds.  It lives as long as the process: an ERROR may leave from anywhere.
struct HttpWorker {
    HttpServer server;
    pid_t child = 0; // the newest; 0: there is none
    bool renew = true;
};

void wake(SIGNAL_ARGS) {
    const int error = errno;
    SetLatch(MyLatch);
    errno = error;
}

void start_child(HttpWorker &worker) {
    if (worker.server.listeners.empty())
        worker.server.listeners = open_port();
    try {
        worker.server.certificate = certificate();
    } catch (const std::exception &) {
        if (worker.child != 0 || !worker.server.certificate)
            throw;
    } // else it goes on with the one that worked
    const pid_t child = fork_child();
    if (child == 0)
        run_child(worker.server);
    if (child < 0)
        throw std::system_error(errno, std::generic_category(), "could not start the HTTP process");
    if (worker.child != 0)
        kill(worker.child, SIGTERM);
    worker.child = child;
}

// Older children end when a newer one has taken over.
void reap(HttpWorker &worker) {
    int status = 0;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;) {
        if (pid != worker.child)
            continue;
        worker.child = 0;
        worker.renew = true;
        pg_usleep(WIFSIGNALED(status) ? restart_pause_us : retry_ms * 1000);
        if (WIFSIGNALED(status))
            ereport(LOG, (errmsg("pg_ha: HTTP process was terminated by signal %d: %s", WTERMSIG(status),
                                 strsignal(WTERMSIG(status))),
                          errdetail("The process is restarted. Nothing else is affected.")));
    }
}

// The reason is told once, until it is another one.
void renew(HttpWorker &worker) {
    static char told[sizeof(Failure::text)];
    const Failure failure = run_cpp([&worker] { start_child(worker); });
    worker.renew = failure.failed && worker.child == 0;
    if (failure.failed && strcmp(told, failure.text) != 0)
        ereport(LOG, (errmsg("pg_ha: HTTP: %s", failure.text), worker.child != 0
                                                                   ? errdetail("The previous HTTP settings stay in effect.")
                                                                   : errdetail("It is retried every second.")));
    strlcpy(told, failure.text, sizeof(told));
}

} // namespace

pid_t http_start_meanwhile() {
    pid_t child = 0;
    if (guc_http_port == 0)
        return 0;
    const Failure failure = run_cpp([&child] {
        HttpServer server;
        server.certificate = certificate(); // it may lie in the data directory
        child = fork_child();
        if (child == 0)
            answer_meanwhile(server);
    });
    if (failure.failed)
        ereport(LOG, (errmsg("pg_ha: HTTP: %s", failure.text)));
    return child > 0 ? child : 0;
}

// The worker wants the port next, and PostgreSQL would take a child that it does not know for a crashed session.
void http_end_meanwhile(pid_t child) {
    if (child == 0 || waitpid(child, nullptr, WNOHANG) != 0)
        return;
    kill(child, SIGKILL);
    waitpid(child, nullptr, 0);
}

} // namespace pg_ha

extern "C" PGDLLEXPORT void pg_ha_http_main(Datum);

void pg_ha_http_main(Datum) {
    using namespace pg_ha;
    pqsignal(SIGCHLD, wake);
    accept_worker_signals();
    HttpWorker &worker = *new HttpWorker;
    while (!ShutdownRequestPending) {
        if (reload_if_requested())
            worker.renew = true;
        reap(worker);
        if (worker.renew)
            renew(worker);
        const int events = WL_LATCH_SET | WL_EXIT_ON_PM_DEATH | (worker.renew ? WL_TIMEOUT : 0);
        (void)WaitLatch(MyLatch, events, worker.renew ? retry_ms : -1, PG_WAIT_EXTENSION);
        ResetLatch(MyLatch);
    }
    proc_exit(postmaster_stops() ? 0 : 1); // 1: the postmaster starts it again
}
