// SPDX-License-Identifier: PostgreSQL
//
// The status comes from the same rules as the HTTP health checks. This process must never delay a shutdown or a crash
// restart: the postmaster waits for it, but does not signal a child that it started in those states.
#include "status_stream.hpp"

#include "http/health.hpp"
#include "httpd/http_view.hpp"
#include "routed.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
}

#include <csignal>

namespace pg_ha {

namespace {

constexpr int status_interval_ms = 500;

// After a crash, the node worker needs a moment to exit. Until then this process cannot tell that it should exit too.
constexpr int first_wait_ms = 10;

std::string encoded_status(const HttpView &view) {
    std::string tags;
    for (const Tag &tag : view.tags)
        routing::encode(tags, routing::NamedValue{tag.name, tag.value});
    std::string members;
    for (const HttpMember &member : view.members)
        if (!member.witness)
            routing::encode(members, routing::ListedMember{member.name, member.host, member.port,
                                                           member.liveness != "unreachable", member.replay_lag_bytes});
    routing::Status status{.name = view.node_name, .term = view.term, .tags = tags, .members = members};
    status.takes_writes = health({"/primary", {}}, view).value_or(false);
    status.takes_reads = view.known && health({"/replica", {}}, view).value_or(false);
    if (const HttpMember *self = view.first(&HttpMember::self)) {
        status.timeline = self->timeline;
        status.flushed_lsn = self->received;
        status.zone = self->zone;
    }
    std::string body;
    routing::encode_message(body, status);
    return body;
}

// SIGHUP is blocked here. The router reconnects at once, to a process with the new settings.
bool settings_are_stale() {
    sigset_t pending;
    return sigpending(&pending) == 0 && sigismember(&pending, SIGHUP) == 1;
}

bool may_stay(const HttpView &view) {
    const pid_t node_worker = shared->node_pid;
    return view.state == ServerState::running && node_worker != 0 && kill(node_worker, 0) == 0 &&
           PostmasterIsAliveInternal() && !settings_are_stale();
}

// Returns false if the router has disconnected.
bool send_status(const std::string &body) {
    bool sent = false;
    guarded([&] {
        send_body_to_router(body);
        sent = pq_flush() == 0;
    });
    return sent;
}

} // namespace

void stream_status() {
    log_min_messages = PANIC; // a router that exits is no error
    (void)run_cpp([] {
        ServerView server;
        for (int wait_ms = first_wait_ms;; wait_ms = Min(2 * wait_ms, status_interval_ms)) {
            const uint32 seen = pg_atomic_read_u32(&session_table->snapshots);
            if (routed.proven)
                pg_atomic_write_u64(&shared->router_seen_ns, boot_now_ns());
            const HttpView &view = server.look();
            if (!send_status(encoded_status(view)) || !may_stay(view))
                return;
            wait_for_snapshot(seen, wait_ms);
        }
    });
    proc_exit(0);
}

} // namespace pg_ha
