// SPDX-License-Identifier: PostgreSQL
//
// The WAL gate, walreceiver's side.  Our entries in WalReceiverFunctions stand before libpq's: a
// walreceiver of a member connects only where the node worker says, and acknowledges nothing once
// the gate is shut.  That freezes this node's position before it votes, without waiting for replay
// or for a process to end.  The node worker's side is gate_control.cpp.
//
// Keeps two promises.  After the gate was closed and is_sending() was seen false, no acknowledgement
// leaves this server until the gate is opened for a new connection.  And a node whose WAL is no
// part of its primary's history never opens a stream, because PostgreSQL would count what it
// reports as an acknowledgement.
//
// All of this runs in the walreceiver, where ereport(ERROR) ends the process.  No object here has a
// destructor, so that is safe anywhere.  Connections of subscriptions are publisher.cpp's.  On a server that is no
// member everything passes through untouched.
#include "gate.hpp"
#include "core/planted.hpp"
#include "shared/compat.hpp"
#include "archive_restore.hpp"
#include "fork_segment.hpp"
#include "other_passwords.hpp"
#include "publisher.hpp"
#include "relayed_wal.hpp"
#include "restreamed_segment.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/member_conninfo.hpp"
#include "shared/shmem.hpp"
#include "shared/stream_error.hpp"
#include "shared/watermark.hpp"
#include "upstream_history.hpp"
#include "wal_check.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "replication/logicalworker.h"
#include "replication/walreceiver.h"
#include "storage/ipc.h"
#include "storage/pmsignal.h"
#include "utils/memutils.h"
#include "utils/wait_event.h"

extern XLogRecPtr WalRcvIdentifySystemLsn __attribute__((weak)); // only newer minor releases have it
}

// walreceiver.h names the members of the table by macros as well.
#undef walrcv_connect
#undef walrcv_identify_system
#undef walrcv_startstreaming
#undef walrcv_receive
#undef walrcv_send

#include <cstring>

namespace pg_ha {

namespace {

// A walreceiver without a primary waits this long, then lets recovery look into the archive again.
constexpr uint64 patience_ns = UINT64CONST(30000000000);
constexpr long look_again_ms = 1000;

WalReceiverFunctionsType stock;

// This process' one physical connection.
WalReceiverConn *connection = nullptr;
uint32 connection_version = 0; // of the gate's upstream, that it was made for
TimeLineID stream_timeline = 0;
bool exit_callback_registered = false;
uint64 idle_since = 0;           // BOOTTIME; 0: something has just come
char first_segment[MAXFNAMELEN]; // name of the WAL file that the stream begins with

// The last status that was sent, with its last byte so that the primary answers.  Begins with 0: there was none.
constexpr int status_bytes = 34;
constexpr int status_flush_offset = 9;
char last_status[status_bytes];

constexpr int feedback_bytes = 25;
constexpr int feedback_catalog_offset = 17;

bool is_subscriber() { return shared->fence.is_armed() && IsLogicalWorker(); }

void count(pg_atomic_uint32 *counter) {
    pg_atomic_fetch_add_u32(counter, 1);
    wake_latch(shared->node_latch);
}

// Last thing a walreceiver does: whatever ended it, nothing may stay marked as under way.  Its end
// says something about the primary only while that is still the one to follow.
void at_exit(int, Datum) {
    shared->gate.note_exit();
    pg_atomic_write_u32(&shared->stream_active, 0);
    pg_atomic_write_u64(&shared->stream_silent_since_ns, 0);
    if (shared->gate.admits(connection_version))
        count(&shared->streams_failed);
    forget_unreplayed_stream();
    wake_latch(shared->node_latch);
    drop_fork_copy();
    cancel_restore();
    release_relay_mailbox();
}

void leave(const char *why) {
    ereport(LOG, (errmsg("pg_ha: walreceiver ends: %s", why)));
    proc_exit(1);
}

// To a primary, or to a server that is being promoted.
bool may_connect() { return shared->gate.may_connect(); }

// The version that goes with the copied text, or 0.  It was wanted before and after.
uint32 copy_upstream(bool (*wanted)(), Conninfo *conninfo) {
    if (!wanted())
        return 0;
    pg_read_barrier();
    Upstream upstream = {};
    const uint32 version = shared->gate.read_upstream(&upstream);
    strlcpy(*conninfo, upstream.conninfo, sizeof(*conninfo));
    // The address can change while the gate is open.  libpq takes the last value of a keyword.
    (void)run_cpp([&] { strlcat(*conninfo, host_keywords(upstream.host).c_str(), sizeof(*conninfo)); });
    pg_read_barrier();
    return wanted() ? version : 0;
}

// In a crash-restart cycle the postmaster may start workers once redo has begun, but looks only when it is asked
// (start/early_workers.cpp), or when the server is consistent.  One that
// was rewound becomes so with WAL of its primary, which only the node worker can name.
void have_node_worker_started() {
    if (!shared->node_latch)
        SendPostmasterSignal(PMSIGNAL_BACKGROUND_WORKER_CHANGE);
}

// After a failed fsync, recovery may have read what is in memory only.  So once after each start the newest segment comes whole.
bool segment_is_sound() { return pg_atomic_read_u32(&shared->segment_rewritten) != 0; }

// Waits for a primary without giving the process up, so that following starts within a millisecond
// of the gate's opening and the log stays quiet meanwhile.
uint32 wait_for_upstream(Conninfo *conninfo) {
    uint64 give_up = boot_now_ns() + patience_ns;
    for (;;) {
        ResetLatch(MyLatch);
        ProcessWalRcvInterrupts();
        watermark_store();
        if (append_relayed_wal() || restore_from_archive(may_connect))
            proc_exit(0); // recovery reads pg_wal again
        uint32 version = copy_upstream(may_connect, conninfo);
        if (version != 0)
            return version;
        if (boot_now_ns() >= give_up)
            proc_exit(0); // recovery starts the next one
        have_node_worker_started();
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, look_again_ms, PG_WAIT_EXTENSION);
    }
}

// The process on the other side, TLS and the password are ready when the promotion ends.  Nothing is asked before the gate opens.
void wait_for_gate() {
    for (;;) {
        ResetLatch(MyLatch);
        ProcessWalRcvInterrupts();
        if (shared->gate.admits(connection_version))
            return;
        if (!may_connect() || shared->gate.upstream_version() != connection_version)
            leave("this server now follows another primary");
        (void)WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, look_again_ms, PG_WAIT_EXTENSION);
    }
}

WalReceiverConn *gated_connect(const ConnectRequest &request) {
    if (!request.physical || !shared->fence.is_armed())
        return connect_by(stock.walrcv_connect, request, request.conninfo);

    Conninfo upstream;
    if (!exit_callback_registered) {
        before_shmem_exit(at_exit, static_cast<Datum>(0));
        watch_stream_errors();
    }
    exit_callback_registered = true;
    // Recovery asks for a walreceiver only after it has replayed all WAL that lies here.
    pg_atomic_write_u32(&shared->restored_by, 0);
    check_local_wal();
    shared->gate.settle_wal();
    wake_latch(shared->node_latch);
    connection_version = wait_for_upstream(&upstream);
    shared->gate.note_connection(connection_version);
    pg_atomic_write_u64(&shared->stream_silent_since_ns, boot_now_ns());
    connection = connect_by(stock.walrcv_connect, request, upstream);
    if (!connection)
        connection = connect_with_other_password(stock.walrcv_connect, request, upstream, [] { return shared->gate.upstream_version() == connection_version; });
    if (connection)
        wait_for_gate();
    return connection; // null: walreceiver raises an error with *err, and at_exit() counts it
}

// The primary has spoken, or has nothing more to say.
void silence_ends() {
    idle_since = 0;
    if (pg_atomic_read_u64(&shared->stream_silent_since_ns) != 0)
        pg_atomic_write_u64(&shared->stream_silent_since_ns, 0);
}

// Newer releases wait while the start that recovery has asked for is ahead of the primary's WAL. The stream begins
// earlier than that (see segment_of_replay()), and commits may wait for it.
template <typename... More> void hide_primary_position(More... lsn) {
    if (&WalRcvIdentifySystemLsn != nullptr)
        WalRcvIdentifySystemLsn = InvalidXLogRecPtr;
    ((*lsn = InvalidXLogRecPtr), ...);
}

// Asked before each timeline that is streamed.
template <typename... More> // that later versions ask for
char *gated_identify_system(WalReceiverConn *conn, TimeLineID *primary_tli, More... more) {
    if (conn != connection)
        return stock.walrcv_identify_system(conn, primary_tli, more...);
    pg_atomic_write_u64(&shared->stream_silent_since_ns, boot_now_ns());
    char *system = stock.walrcv_identify_system(conn, primary_tli, more...);
    hide_primary_position(more...);
    const char *history = fetch_upstream_history(conn, *primary_tli);
    silence_ends(); // the local disk may be slow
    refuse_if_diverged(*primary_tli, history);
    if (strtoull(system, nullptr, 10) == GetSystemIdentifier()) { // PostgreSQL refuses any other server next
        install_upstream_history(*primary_tli, history);
        forget_later_timelines();
    }
    pg_atomic_write_u64(&shared->stream_silent_since_ns, boot_now_ns());
    return system;
}

// PostgreSQL asks for the segment with the page that it wants next.  If the record to be read began in the
// segment before, and the primary left our timeline there, nobody would ever fetch that segment of the
// primary's timeline, and this member would acknowledge WAL behind a gap.
XLogRecPtr segment_of_replay() {
    XLogRecPtr end = GetXLogReplayRecPtr(nullptr);
    return end - XLogSegmentOffset(end, wal_segment_size);
}

// Nobody else writes it.
void note_piece() { pg_atomic_write_u32(&shared->stream_pieces, pg_atomic_read_u32(&shared->stream_pieces) + 1); }

bool gated_startstreaming(WalReceiverConn *conn, const WalRcvStreamOptions *options) {
    if (conn != connection)
        return stock.walrcv_startstreaming(conn, options);
    if (!shared->gate.begin_stream(connection_version))
        leave("this server now follows another primary");
    WalRcvStreamOptions from = *options;
    stream_timeline = from.proto.physical.startpointTLI;
    note_stream_start({stream_timeline, from.startpoint});
    if (!XLogRecPtrIsInvalid(GetXLogReplayRecPtr(nullptr)) && !planted(Bug::next_segment_asked))
        from.startpoint = Min(from.startpoint, segment_of_replay());
    extend_truncated_segments(stream_timeline, from.startpoint, options->startpoint);
    make_fork_segments(from.proto.physical.startpointTLI, from.startpoint);
    if (segment_is_sound() && !planted(Bug::diverged_streams))
        from.startpoint = resume_point(from.proto.physical.startpointTLI, from.startpoint);
    XLogSegNo segment;
    XLByteToSeg(from.startpoint, segment, wal_segment_size);
    XLogFileName(first_segment, from.proto.physical.startpointTLI, segment, wal_segment_size);
    restream_begins(stream_timeline, from.startpoint, options->startpoint);
    const bool streaming = stock.walrcv_startstreaming(conn, &from);
    silence_ends();
    if (streaming) {
        note_piece();
        pg_atomic_write_u32(&shared->stream_active, 1);
        forget_stream_error();
        wake_latch(shared->node_latch);
    }
    return streaming;
}

// The primary has ended the stream with an error.  If it names the file that the stream should begin with, it
// cannot read it: it "has already been removed", in whatever language.  The primary may know it by the
// number of a later timeline, so only the rest of the name counts.
void note_missing_wal() {
    MemoryContext before = MemoryContextSwitchTo(TopMemoryContext);
    ErrorData *error = CopyErrorData();
    if (error->message && strstr(error->message, first_segment + 8))
        pg_atomic_fetch_add_u32(&shared->stream_lacks_wal, 1);
    FreeErrorData(error);
    MemoryContextSwitchTo(before);
}

[[gnu::hot]] int receive_or_note(WalReceiverConn *conn, char **buffer, pgsocket *wait_fd) {
    volatile int length = 0;
    PG_TRY();
    {
        length = stock.walrcv_receive(conn, buffer, wait_fd);
    }
    PG_CATCH();
    {
        note_missing_wal();
        PG_RE_THROW();
    }
    PG_END_TRY();
    if (length > 0 && (*buffer)[0] == 'w' && pg_atomic_read_u32(&shared->stream_lacks_wal) != 0)
        pg_atomic_write_u32(&shared->stream_lacks_wal, 0);
    return length;
}

[[gnu::hot]] void gated_send(WalReceiverConn *conn, const char *buffer, int nbytes) {
    if (conn != connection)
        return is_subscriber() ? send_to_publisher(stock, conn, buffer, nbytes) : stock.walrcv_send(conn, buffer, nbytes);
    const bool is_status = nbytes == status_bytes && buffer[0] == 'r';
    if (is_status) {
        uint64 flushed = 0;
        memcpy(&flushed, buffer + status_flush_offset, sizeof(flushed));
        note_acknowledgement({stream_timeline, pg_ntoh64(flushed)});
    } else if (buffer[0] == 'r') { // it would acknowledge WAL that the watermark does not cover
        ereport(FATAL, (errcode(ERRCODE_FEATURE_NOT_SUPPORTED), errmsg("pg_ha: standby status message has %d bytes, not %d", nbytes, status_bytes),
                        errhint("Install a release of pg_ha that supports this release of PostgreSQL.")));
    }
    // A walsender without a slot would apply the catalog_xmin to all tables, so heartbeats carry it instead.
    char feedback[feedback_bytes] = {};
    if (buffer[0] == 'h' && nbytes == feedback_bytes && pg_atomic_read_u32(&shared->slot_exchange.primary_is_of_1_6) == 0)
        buffer = static_cast<char *>(memcpy(feedback, buffer, feedback_catalog_offset));
    // No commit waits for a standby without a flush position, whatever synchronous_standby_names says. And a follower
    // must not hold back the source's vacuum.
    const bool follows = shared->gate.term() == WalGate::following_term;
    if (follows && buffer[0] == 'h')
        return;
    char unconfirmed[status_bytes];
    if (follows && is_status) {
        memcpy(unconfirmed, buffer, status_bytes);
        memset(unconfirmed + status_flush_offset, 0, sizeof(uint64));
    }
    if (!shared->gate.begin_send(connection_version))
        leave("pg_ha has stopped WAL reception");
    stock.walrcv_send(conn, follows && is_status ? unconfirmed : buffer, nbytes); // an ERROR ends the process, and at_exit() ends the send
    shared->gate.end_send();
    if (is_status) {
        memmove(last_status, buffer, status_bytes);
        last_status[status_bytes - 1] = 1;
    }
}

// A stream that is idle looks like one that hangs, so after a heartbeat without a byte the primary is asked for an
// answer.  Called where nothing is there to read.
void ask_if_silent() {
    const uint64 now = boot_now_ns();
    if (idle_since == 0)
        idle_since = now; // what came before is flushed next, and that is no silence of the primary
    else if (last_status[0] != 0 && pg_atomic_read_u64(&shared->stream_silent_since_ns) == 0 &&
             now - idle_since >= static_cast<uint64>(guc_heartbeat_interval_ms) * UINT64CONST(1000000)) {
        pg_atomic_write_u64(&shared->stream_silent_since_ns, now);
        gated_send(connection, last_status, status_bytes);
    }
}

[[gnu::hot]] int gated_receive(WalReceiverConn *conn, char **buffer, pgsocket *wait_fd) {
    if (conn != connection)
        return is_subscriber() ? receive_from_publisher(stock, conn, buffer, wait_fd) : stock.walrcv_receive(conn, buffer, wait_fd);
    if (!shared->gate.admits(connection_version))
        leave("pg_ha has stopped WAL reception");
    if (!segment_is_sound() && pg_atomic_read_u64(&WalRcv->writtenUpto) >= GetXLogReplayRecPtr(nullptr))
        pg_atomic_write_u32(&shared->segment_rewritten, 1);
    int length = receive_or_note(conn, buffer, wait_fd);
    restream_received(*buffer, length);
    if (length == 0)
        ask_if_silent();
    else
        silence_ends();
    if (length > 0)
        note_piece();
    else if (length < 0) {
        pg_atomic_write_u32(&shared->stream_active, 0);
        count(&shared->streams_finished);
    }
    return length;
}

} // namespace

uint32 current_upstream(Conninfo *conninfo) {
    return copy_upstream([] { return shared->gate.leads_to_member(); }, conninfo);
}

void gate_install() {
    // Once loaded here, walreceiver's own load_file() is a no-op and leaves our entries in place.
    load_file("libpqwalreceiver", false);
    if (WalReceiverFunctions == nullptr)
        elog(ERROR, "libpqwalreceiver did not initialize correctly");
    stock = *WalReceiverFunctions;
    // Changed in place: a minor release may append entries that our copy of the table lacks.
    WalReceiverFunctions->walrcv_connect = connect_entry<gated_connect>;
    WalReceiverFunctions->walrcv_identify_system = gated_identify_system;
    WalReceiverFunctions->walrcv_startstreaming = gated_startstreaming;
    WalReceiverFunctions->walrcv_receive = gated_receive;
    WalReceiverFunctions->walrcv_send = gated_send;
}

} // namespace pg_ha
