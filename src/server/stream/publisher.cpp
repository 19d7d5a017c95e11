// SPDX-License-Identifier: PostgreSQL
//
// A member as the subscriber of another server.  The publisher forgets what an apply worker reports as flushed, and a
// worker reports what the local disk has: with synchronous_commit = off, the default, its commits wait for nobody.  So the
// positions are lowered to what the quorum has.  After a failover the publisher sends the rest again.
//
// As long as changes come the worker goes on, and the next report makes up for one that was held back.  Where there is nothing
// to read the next one may be 10 s away, and a commit on the publisher may wait for it.  Then the worker waits.  While no
// standby gets on it says nothing, as with synchronous_commit = on, and the publisher gives the connection up after its time.
//
// COMMIT PREPARED and ROLLBACK PREPARED, which PostgreSQL carries out here without a statement, ask for the lease before.
#include "publisher.hpp"

#include "shared/refusal.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
#include "port/pg_bswap.h"
#include "replication/logicalproto.h"
#include "storage/latch.h"
#include "utils/wait_event.h"
}

#include <cstring>

namespace pg_ha {

namespace {

constexpr int report_bytes = 34, flushed_at = 9, applied_at = 17; // in a report, 'r'
constexpr int action_at = 25;                                     // in a piece of the stream, 'w'
constexpr long look_again_ms_max = 20;
constexpr uint64 report_every_ns = UINT64CONST(1000000000);
constexpr uint64 publisher_waits_ns = UINT64CONST(4000000000); // a publisher may have ended the connection by then

char report[report_bytes];         // the last one of the worker's own
XLogRecPtr confirmed = 0;          // in the publisher's WAL: up to there the quorum has everything
XLogRecPtr awaited = 0, local = 0; // it has everything up to `awaited` once it has the WAL of this server up to `local`
bool nothing_to_read = false;

XLogRecPtr reported(int at = flushed_at) {
    uint64 position;
    memcpy(&position, report + at, sizeof(position));
    return pg_ntoh64(position);
}

bool is_confirmed() {
    if (awaited <= confirmed) {
        awaited = reported();
        local = GetFlushRecPtr(nullptr);
    }
    if (quorum_has(local))
        confirmed = awaited;
    return confirmed >= reported();
}

// An ERROR over a lost connection would end a subscription with disable_on_error for good.  After this there is a new worker.
void begin_anew_after(uint64 since_ns) {
    if (boot_now_ns() - since_ns > publisher_waits_ns)
        ereport(FATAL, (errcode(ERRCODE_CONNECTION_FAILURE), errmsg("pg_ha: the subscription reconnects, because no standby had confirmed its changes")));
}

void send_report(const WalReceiverFunctionsType &stock, WalReceiverConn *conn) {
    const uint64 begin = boot_now_ns();
    const XLogRecPtr quorum_was_at = flushed_by_quorum();
    const auto is_time = [&] { return boot_now_ns() - begin > report_every_ns && flushed_by_quorum() > quorum_was_at; };
    for (long wait_ms = 1; !is_confirmed() && nothing_to_read && !is_time(); wait_ms = Min(wait_ms + 1, look_again_ms_max)) {
        (void)WaitLatch(nullptr, WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, wait_ms, PG_WAIT_EXTENSION); // the latch is the worker's
        CHECK_FOR_INTERRUPTS();
    }
    begin_anew_after(begin);
    char message[report_bytes];
    memcpy(message, report, report_bytes);
    for (const int at : {flushed_at, applied_at}) {
        const uint64 position = pg_hton64(Min(confirmed, reported(at)));
        memcpy(message + at, &position, sizeof(position));
    }
    stock.walrcv_send(conn, message, report_bytes);
}

} // namespace

int receive_from_publisher(const WalReceiverFunctionsType &stock, WalReceiverConn *conn, char **buffer, pgsocket *wait_fd) {
    const int length = stock.walrcv_receive(conn, buffer, wait_fd);
    nothing_to_read = length == 0;
    if (nothing_to_read && confirmed < reported())
        send_report(stock, conn);
    const char action = length > action_at && (*buffer)[0] == 'w' ? (*buffer)[action_at] : '\0';
    if (action == LOGICAL_REP_MSG_COMMIT_PREPARED || action == LOGICAL_REP_MSG_ROLLBACK_PREPARED)
        refuse_without_lease(action == LOGICAL_REP_MSG_COMMIT_PREPARED ? "execute COMMIT PREPARED" : "execute ROLLBACK PREPARED", FATAL,
                             ERRCODE_CONNECTION_FAILURE);
    return length;
}

void send_to_publisher(const WalReceiverFunctionsType &stock, WalReceiverConn *conn, const char *buffer, int nbytes) {
    CHECK_FOR_INTERRUPTS(); // an apply worker that the fence has told to end must not report its commit
    if (nbytes != report_bytes || buffer[0] != 'r')
        return stock.walrcv_send(conn, buffer, nbytes);
    memcpy(report, buffer, report_bytes);
    send_report(stock, conn);
}

} // namespace pg_ha
