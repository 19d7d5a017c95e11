// SPDX-License-Identifier: PostgreSQL
//
// The WAL gate's words in shared memory, and the order in which they are written and read. Zeroed memory is a closed
// gate. The two sides are node/gate_control.cpp and stream/gate.cpp.
//
// Each side writes its own word, passes a full barrier, and then reads the other's. So either the walreceiver sees the
// gate closed, or the node worker sees that it sends or streams.
#pragma once

#include "versioned.hpp"

namespace pg_ha {

using Conninfo = char[2048];

struct Upstream {
    Conninfo conninfo;
    char host[128];
};

class WalGate {
public:
    // The term of the primary that the walreceiver may stream from. It is 0 while the gate is closed.
    uint32 term() { return pg_atomic_read_u32(&term_); }
    bool is_open() { return term() != 0; }

    // A follower's gate opens with this term. Only the walreceiver may then connect to the upstream server.
    static constexpr uint32 following_term = PG_UINT32_MAX;
    bool leads_to_member() { return is_open() && term() != following_term; }

    // The term that the upstream server has won, while it is being promoted and the gate is closed. Otherwise 0.
    uint32 expected_term() { return pg_atomic_read_u32(&expected_term_); }

    // A connection is made for one version of the upstream. connection() is 0 while the walreceiver has none.
    uint32 upstream_version() { return upstream_.version(); }
    uint32 read_upstream(Upstream *out) { return upstream_.read(out); }
    uint32 connection() { return pg_atomic_read_u32(&connection_); }

    bool is_sending() { return pg_atomic_read_u32(&sending_) != 0; }

    // True if local WAL is replayed to its end and was checked, and nothing was received since.
    bool wal_is_settled() { return pg_atomic_read_u32(&wal_settled_) != 0; }

    // True if a walreceiver has requested a stream since the server started.
    bool has_streamed() { return pg_atomic_read_u32(&has_streamed_) != 0; }

    // ---- for the node worker ----

    // No acknowledgement leaves this server once is_sending() is false after this.
    void close() {
        pg_atomic_write_u32(&term_, 0);
        pg_memory_barrier();
    }

    // The gate must be closed.
    void write_upstream(const Upstream &next) {
        upstream_.write(next);
        pg_memory_barrier();
    }

    // A term other than 0 must follow write_upstream().
    void expect(uint32 term) { pg_atomic_write_u32(&expected_term_, term); }

    void open(uint32 term) {
        pg_atomic_write_u32(&term_, term);
        pg_memory_barrier(); // may_connect() stays true throughout
        expect(0);
    }

    // The gate is open, and the same primary has a new term.
    void change_term(uint32 term) { pg_atomic_write_u32(&term_, term); }

    // ---- for the walreceiver ----

    bool may_connect() {
        const bool expected = expected_term() != 0;
        pg_read_barrier();
        return expected || is_open();
    }

    void note_connection(uint32 version) { pg_atomic_write_u32(&connection_, version); }

    // True if the connection that was made for this version may receive and acknowledge WAL.
    bool admits(uint32 version) {
        const bool was_open = is_open();
        pg_read_barrier(); // an older version must not pass a gate that was opened for the next one
        return version != 0 && was_open && upstream_version() == version;
    }

    void settle_wal() {
        pg_write_barrier(); // the result of the check comes first
        pg_atomic_write_u32(&wal_settled_, 1);
    }

    // Returns admits(). Whoever closes the gate and still finds the WAL settled knows that nothing was acknowledged.
    bool begin_stream(uint32 version) {
        pg_atomic_write_u32(&wal_settled_, 0);
        pg_atomic_write_u32(&has_streamed_, 1);
        pg_memory_barrier();
        return admits(version);
    }

    // Returns admits(). After false, the walreceiver must exit.
    bool begin_send(uint32 version) {
        pg_atomic_write_u32(&sending_, 1);
        pg_memory_barrier();
        return admits(version);
    }

    void end_send() {
        pg_memory_barrier();
        pg_atomic_write_u32(&sending_, 0);
    }

    void note_exit() {
        pg_atomic_write_u32(&sending_, 0);
        note_connection(0);
    }

private:
    // The node worker writes these.
    pg_atomic_uint32 term_, expected_term_;
    Versioned<Upstream> upstream_;

    // The walreceiver writes these.
    pg_atomic_uint32 sending_, connection_, wal_settled_, has_streamed_;
};

} // namespace pg_ha
