// SPDX-License-Identifier: PostgreSQL
//
// The status comes from the same rules as the HTTP health checks. This process must never delay a shutdown or a crash
// restart: the postmaster waits for it, but does not signal a child that it started in those states.
//
// The postmaster has a fixed number of places for its children. So only the first few status connections stay children.
// Each further one continues in a process that the postmaster does not know, and that exits with the node worker. One
// process cannot serve them all, because OpenSSL cannot pass a connection to another process except by fork().
#include "status_stream.hpp"

#include "client_facts.hpp"
#include "database_commands.hpp"
#include "http/health.hpp"
#include "httpd/http_view.hpp"
#include "link.hpp"
#include "member/upgrade_marks.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"
#include "shared/wal_files.hpp"

extern "C" {
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "utils/ps_status.h"
}

#include <algorithm>
#include <csignal>
#include <poll.h>
#include <set>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr int status_interval_ms = 500;
constexpr int detached_interval_ms = 1000;
constexpr int status_children_max = 16;
constexpr uint64 status_place_ns = uint64{5} * 1000 * 1000 * 1000;

// Routers reconnect this far apart, which is more than a TLS handshake takes.
constexpr int status_spacing_ms = 10;

// Reconnections after a reload are not urgent. On a busy host they would pile up, and take the places of clients.
constexpr int reload_slowdown = 5;

// After a crash, the node worker needs a moment to exit. Until then this process cannot tell that it should exit too.
constexpr int first_wait_ms = 10;

int status_place = 0;
uint64 status_place_until = 0;

// False if another process has taken the place.
bool hold_status_place(uint64 until) {
    uint64 expected = std::exchange(status_place_until, until);
    return pg_atomic_compare_exchange_u64(&session_table->status_places[status_place], &expected, until);
}

// The postmaster has at least max_connections places more than its sessions and workers can take.
int status_children() { return Min(status_children_max, MaxConnections / 2); }
bool status_is_detached() { return status_place >= status_children(); }
int reconnect_delay_ms() { return Max(0, status_place - status_children()) * status_spacing_ms; }

bool server_takes_writes(const HttpView &view) { return health({"/primary", {}}, view).value_or(false); }

uint32 planned_outage_seconds() {
    char until[24] = "";
    if (read_start_of(upgrade_notice_file, until, sizeof(until) - 1) <= 0)
        return 0;
    return static_cast<uint32>(std::clamp<int64>(strtoll(until, nullptr, 10) - time(nullptr), 0, PG_INT32_MAX));
}

// Returns the OID of a role or database, or 0. A status names only one, so several take turns.
Oid object_whose_backends_yield() {
    constexpr uint64 turn_ns = uint64{400} * 1000 * 1000; // a router looks at the status several times meanwhile
    static Oid current = InvalidOid;
    static uint64 turn_ends = 0;
    const uint64 now = boot_now_ns();
    std::set<Oid> objects;
    if (now < pg_atomic_read_u64(&session_table->at_limit_until_ns))
        objects.insert(pg_atomic_read_u32(&session_table->at_limit));
    for (SessionSlot &slot : session_slots())
        if (const Oid database = database_awaited_by(slot); OidIsValid(database))
            objects.insert(database);
    if (objects.empty())
        return InvalidOid;
    if (now >= turn_ends || !objects.contains(current)) {
        const auto next = objects.upper_bound(current);
        current = next != objects.end() ? *next : *objects.begin();
        turn_ends = now + turn_ns;
    }
    return current;
}

std::string encoded_status(const HttpView &view, const routing::TlsRules &tls) {
    std::string tags;
    for (const Tag &tag : view.tags) // a router that asks for the tag "delayed" goes by that tag instead of takes_reads
        if (tag.name != "delayed" || (view.known && health({"/replica", {{"tag_delayed", tag.value}}}, view) == true))
            routing::encode(tags, routing::NamedValue{tag.name, tag.value});
    std::string members;
    for (const MemberRow &member : view.members)
        if (!member.is_witness())
            routing::encode(members, routing::ListedMember{
                                         member.name, member.postgres_host, static_cast<uint16>(member.postgres_port),
                                         !member.has_liveness("unreachable"), member.current_replay_lag()});
    routing::Status status{.name = view.node_name, .term = view.term, .tags = tags, .members = members};
    status.tls = tls;
    status.newest_commit = pg_atomic_read_u64(&session_table->newest_commit);
    status.retry_delay_ms = reconnect_delay_ms();
    status.outage_seconds = planned_outage_seconds();
    status.is_full = boot_now_ns() < pg_atomic_read_u64(&session_table->full_until_ns);
    status.at_limit = object_whose_backends_yield();
    status.takes_writes = server_takes_writes(view);
    status.takes_reads = view.known && health({"/replica", {}}, view).value_or(false);
    if (const MemberRow *self = view.first(&MemberRow::self)) {
        status.timeline = self->timeline;
        status.flushed_lsn = self->received();
        status.zone = self->zone;
    }
    std::string body;
    routing::encode_message(body, status);
    return body;
}

// SIGHUP is blocked here. The router reconnects at once, to a process with the new settings.
bool settings_are_stale() {
    if (status_is_detached()) {
        static TimestampTz reloaded_at = 0; // the first reload since this process began
        if (reloaded_at <= MyStartTimestamp)
            reloaded_at = static_cast<TimestampTz>(pg_atomic_read_u64(&session_table->reloaded_at));
        return reloaded_at > MyStartTimestamp &&
               TimestampDifferenceExceeds(reloaded_at, GetCurrentTimestamp(), reload_slowdown * reconnect_delay_ms());
    }
    sigset_t pending;
    return sigpending(&pending) == 0 && sigismember(&pending, SIGHUP) == 1;
}

bool server_is_running(const HttpView &view) {
    const pid_t node_worker = shared->node_pid;
    return view.state == ServerState::running && node_worker != 0 && kill(node_worker, 0) == 0 &&
           PostmasterIsAliveInternal();
}

constexpr int report_reads_max = 64;

char unread_reports[4096];
std::size_t unread_report_bytes = 0;

// Only a router knows which clients wait for a backend. It reports each pool twice a second on its status connection,
// and names one of the pool's backends. So it can report only on a role and database to which it has logged in.
void store_pool_report(const routing::PoolReport &report) {
    for (SessionSlot &slot : session_slots()) {
        if (pg_atomic_read_u32(&slot.routed_pid) == 0 || !slot.is_pooled || slot.connection != report.backend)
            continue;
        slot.pool = report.figures;
        pg_write_barrier();
        pg_atomic_write_u64(&slot.pool_reported_ns, boot_now_ns());
    }
}

// The process ID is read first, so the report cannot apply to the slot's next session.
void store_untracked(const routing::Untracked &report) {
    for (SessionSlot &slot : session_slots()) {
        const uint32 pid = routed_pid_of(slot);
        if (pid != 0 && slot.connection == report.backend)
            pg_atomic_write_u32(&slot.untracked_pid, pid);
    }
}

bool store_whole_reports() {
    std::string_view input(unread_reports, unread_report_bytes);
    char type = 0;
    uint32 length = 0;
    for (std::string_view rest = input; routing::decode(rest, type) && routing::decode(rest, length); rest = input) {
        if (type != routing::message_type || length < sizeof(length) || length >= sizeof(unread_reports))
            return false;
        if (input.size() <= length)
            break;
        const std::string_view body = rest.substr(0, length - sizeof(length));
        if (routing::PoolReport report; routing::decode_message(body, report))
            store_pool_report(report);
        if (routing::Untracked report; routing::decode_message(body, report))
            store_untracked(report);
        input.remove_prefix(1 + length);
    }
    memmove(unread_reports, input.data(), unread_report_bytes = input.size());
    return true;
}

// It never waits, and returns false if the input is invalid.
bool read_pool_reports() {
    for (int i = 0; i < report_reads_max; i++) {
        MyProcPort->noblock = true;
        const ssize_t count =
            secure_read(MyProcPort, unread_reports + unread_report_bytes, sizeof(unread_reports) - unread_report_bytes);
        MyProcPort->noblock = false;
        if (count <= 0)
            break;
        unread_report_bytes += static_cast<std::size_t>(count);
        if (!store_whole_reports())
            return false;
    }
    return true;
}

// Returns false if the router has disconnected, or has stopped reading. No signal would end a wait here.
bool send_status(const std::string &body) {
    pollfd router = {MyProcPort->sock, POLLIN | POLLOUT | POLLRDHUP, 0};
    if (poll(&router, 1, 0) != 1 || (router.revents & ~POLLIN) != POLLOUT)
        return false;
    bool sent = false;
    guarded([&] {
        (void)put_plain(routing::message_type, body);
        sent = pq_flush() == 0 && ((router.revents & POLLIN) == 0 || read_pool_reports());
    });
    return sent;
}

// Hundreds of detached processes must not wake up at each heartbeat, but all of them must report a new role at once.
void report_until_end(const routing::TlsRules &tls) {
    ServerView server;
    for (int reports = 1; hold_status_place(boot_now_ns() + status_place_ns); reports = Min(reports + 1, 8)) {
        const uint32 seen = pg_atomic_read_u32(&session_table->snapshots);
        pg_read_barrier();
        if (routed.proven)
            pg_atomic_write_u64(&shared->router_seen_ns, boot_now_ns());
        const HttpView &view = server.look();
        const bool is_running = server_is_running(view);
        const uint32 role = is_running ? 2 * view.term + (server_takes_writes(view) ? 2 : 1) : 0;
        announce_role(role);
        // A router takes a connection with only one report for a server that is stopping.
        if (!send_status(encoded_status(view, tls)) || !is_running || (reports > 1 && settings_are_stale()))
            return;
        const int wait_ms = first_wait_ms << (reports - 1);
        if (status_is_detached())
            wait_for_change(&session_table->role_digest, role, Min(wait_ms, detached_interval_ms));
        else
            wait_for_change(&session_table->snapshots, seen, Min(wait_ms, status_interval_ms));
    }
}

} // namespace

void admit_status_connection() {
    const uint64 now = boot_now_ns();
    for (status_place = 0; status_place < guc_max_routers; status_place++) {
        status_place_until = pg_atomic_read_u64(&session_table->status_places[status_place]);
        if (status_place_until < now && hold_status_place(now + status_place_ns))
            return;
    }
    ereport(FATAL, (errcode(ERRCODE_TOO_MANY_CONNECTIONS), errmsg("too many routers are connected to this server"),
                    errhint("Raise pg_ha.max_routers, which is %d.", guc_max_routers)));
}

void stream_status() {
    own_log_level() = PANIC; // a router that exits is no error
    // proc_exit() would end the TLS session. If fork() fails, the router tries again.
    if (status_is_detached() && fork() != 0)
        _exit(0);
    MyProcPid = getpid(); // or proc_exit() would PANIC in the new process
    init_ps_display(psprintf("status for router %s", MyProcPort->remote_host));
    const routing::TlsRules tls = tls_rules_of_server();
    (void)run_cpp([&tls] { report_until_end(tls); });
    hold_status_place(0);
    proc_exit(0);
}

} // namespace pg_ha
