// SPDX-License-Identifier: PostgreSQL
#include "gate_control.hpp"

#include "core/planted.hpp"
#include "driver/conninfo_value.hpp"
#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"
#include "shared/watermark.hpp"

extern "C" {
#include "access/xlog.h"
#include "replication/walreceiver.h"
}

#include <algorithm>
#include <utility>

namespace pg_ha {

namespace {

constexpr uint64 send_timeout_ns = UINT64CONST(10000000);
constexpr uint64 flush_timeout_ns = UINT64CONST(50000000);

// An acknowledgement may be on its way to the kernel. The wait can be bounded, because the position that is read
// afterwards covers every acknowledgement that was composed before the gate was closed.
void wait_until_sent() {
    const uint64 deadline = boot_now_ns() + send_timeout_ns;
    for (int spins = 0; shared->gate.is_sending(); spins++) {
        if (boot_now_ns() >= deadline)
            return;
        if (spins > 1000)
            pg_usleep(50);
    }
}

// A walreceiver flushes the WAL that it has written when it exits. If the position were read before that, it would
// grow after the vote: the voter would have WAL that the winner lacks, and would need a rewind just when the winner
// needs a standby. The wait can be bounded, because none of that WAL is acknowledged. A walreceiver that has not
// streamed, or that waits for the next timeline, has nothing to flush.
void wait_until_flushed() {
    const uint64 deadline = boot_now_ns() + flush_timeout_ns;
    WalRcvRequestApplyReply(); // wakes it
    while (!shared->gate.wal_is_settled() && boot_now_ns() < deadline) {
        SpinLockAcquire(&WalRcv->mutex);
        const bool ended = WalRcv->pid == 0 || WalRcv->walRcvState == WALRCV_WAITING;
        SpinLockRelease(&WalRcv->mutex);
        if (ended)
            return;
        pg_usleep(100);
    }
}

void stop_acknowledgements() {
    shared->gate.close();
    wait_until_sent();
}

// A standby that streams in synchronous mode has every acknowledged commit, or cannot be elected. In asynchronous
// mode, and after a forced failover, the archive may have commits that no member has.
void decide_whether_archive_is_needed() {
    const bool streamed =
        pg_atomic_read_u32(&shared->archive_unneeded) != 0 || pg_atomic_read_u32(&shared->stream_active) != 0;
    const bool unneeded = streamed && shared->fence.quorum() > 1 && !wal_state().is_damaged(replay_position()) &&
                          pg_atomic_read_u32(&shared->stream_lacks_wal) == 0;
    pg_atomic_write_u32(&shared->archive_unneeded, unneeded);
}

} // namespace

GateControl::GateControl(std::string node_name, WalreceiverWaker &waker)
    : node_name_(std::move(node_name)), waker_(waker), failed_seen_(pg_atomic_read_u32(&shared->streams_failed)),
      finished_seen_(pg_atomic_read_u32(&shared->streams_finished)) {
    pg_atomic_write_u32(&shared->archive_unneeded, 0);
}

void GateControl::close() {
    if (planted(Bug::gate_not_shut))
        return;
    stop_acknowledgements();
    if (RecoveryInProgress() && !planted(Bug::unflushed_not_counted))
        wait_until_flushed();
    pg_read_barrier(); // the position is read after these waits
}

bool GateControl::open(const OpenGate &upstream) {
    upstream_ = upstream;
    pg_atomic_write_u64(&shared->primary_lost_ns, 0);
    const bool same = conninfo_to(upstream.postgres) == conninfo_ && !upstream.anew;
    if (shared->gate.is_open() && same) {
        shared->gate.change_term(raw(upstream.term));
        return false;
    }
    stop_acknowledgements();
    pg_atomic_write_u32(&shared->stream_lacks_wal, 0); // this primary may have the WAL that the last one lacked
    if (!same || shared->gate.expected_term() != raw(upstream.term))
        write_upstream(upstream.postgres);
    shared->gate.open(raw(upstream.term));
    opened_ns_ = boot_now_ns();
    waker_.wake();
    return true;
}

std::string GateControl::conninfo_to(const Endpoint &postgres) const {
    return std::string(guc_replication_conninfo) + " host=" + quote_conninfo(postgres.host) +
           " port=" + std::to_string(postgres.port) + " application_name=" + quote_conninfo(node_name_);
}

// Each version of the upstream opens the gate once. So a connection that streamed before it closed cannot resume.
void GateControl::write_upstream(const Endpoint &postgres) {
    conninfo_ = conninfo_to(postgres);
    Upstream next = {};
    strlcpy(next.conninfo, conninfo_.c_str(), sizeof(next.conninfo));
    strlcpy(next.host, postgres.host.c_str(), sizeof(next.host));
    shared->gate.write_upstream(next);
}

// The clients of a dead primary arrive here before the core has detected the failure. A closed link shows it sooner.
void GateControl::link_changed(NodeId peer, bool up) {
    if (upstream_ && upstream_->primary == peer && shared->gate.is_open())
        pg_atomic_write_u64(&shared->primary_lost_ns, up ? 0 : boot_now_ns());
}

// The candidate holds new sessions, so this server need not.
void GateControl::voted_for_another(Term term) {
    if (std::exchange(voted_in_, term) != term)
        pg_atomic_write_u64(&shared->primary_lost_ns, 0);
}

// Commits will wait for a standby. So the walreceiver connects during the promotion, while the gate stays closed.
void GateControl::expect_primary(const Member *winner, Term term) {
    const uint32 expected = winner && !shared->gate.is_open() ? raw(term) : 0;
    if (shared->gate.expected_term() == expected)
        return;
    if (expected != 0)
        write_upstream(winner->postgres);
    shared->gate.expect(expected);
    waker_.wake();
}

// A connection that was made during a promotion rightly got no answer then, so the time before open() does not count.
Duration GateControl::stream_idle_time() const {
    const uint64 idle_since = pg_atomic_read_u64(&shared->stream_silent_since_ns);
    const uint64 since = std::max(idle_since, opened_ns_);
    const uint64 now = boot_now_ns();
    return std::chrono::nanoseconds(idle_since != 0 && now > since && shared->gate.is_open() ? now - since : 0);
}

void GateControl::poll(std::deque<Event> &events) {
    const std::uint32_t finished = pg_atomic_read_u32(&shared->streams_finished);
    const std::uint32_t failed = pg_atomic_read_u32(&shared->streams_failed);
    if (std::exchange(finished_seen_, finished) != finished)
        events.emplace_back(StreamEnded{true});
    if (std::exchange(failed_seen_, failed) != failed)
        events.emplace_back(StreamEnded{false});
    decide_whether_archive_is_needed();
}

} // namespace pg_ha
