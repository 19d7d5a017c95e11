// SPDX-License-Identifier: PostgreSQL
//
// What a session waits for, and how long: the primary's position, WAL replay, transaction replays, a server, and its
// own client.
#pragma once

#include "borrower.hpp"

namespace pg_ha::router {

class Waits {
public:
    Waits(Pooling &pooling, Session &session, Borrower &borrower, SessionEvents &events)
        : pooling_(pooling), session_(session), borrower_(borrower), events_(events) {}

    // Before each exchange of backends, on the read port and the split port.
    void serve_reads();

    // After each event.
    void update_timers();

    void note_client_data() { idle_since_.reset(); }

private:
    void find_position(Split &split);
    void wait_for_wal();
    void wait_for_replays();
    void watch_reservation();
    bool is_outage_too_long() const;
    void update_deadline();
    void time_out();
    void update_idle_timer();

    Pooling &pooling_;
    Cluster &cluster_ = pooling_.cluster();
    Session &session_;
    const SessionCore &core_ = session_.core();
    Borrower &borrower_;
    SessionEvents &events_;

    // Of the wait for a server. The time in a pool's queue is counted from `queue_time_before_`.
    Instant waiting_since_;
    Instant::duration queue_time_before_{};
    Timer deadline_{cluster_.io()};

    // Of the wait for the primary's position.
    std::shared_ptr<PositionRounds::Waiter> waiter_;
    std::uint64_t waiting_read_ = 0;
    std::uint64_t asked_round_ = 0;

    // Probes in a row that found the standby behind.
    int probes_of_request_ = 0;
    int probes_of_standby_ = 0;
    Place probed_main_ = 0;
    Timer probe_timer_{cluster_.io()};

    // Of the waits for transaction replays.
    int replay_polls_ = 0;
    Timer replay_timer_{cluster_.io()};
    Timer replay_deadline_{cluster_.io()};

    // Of the session's locks in a switchover: the primary that they have left, and a time when no other had opened.
    const Server *left_primary_ = nullptr; // only for comparison
    std::uint32_t left_term_ = 0;
    std::optional<Instant> reserved_since_;
    Timer reservation_timer_{cluster_.io()};

    // Of the waits for the client.
    std::optional<Instant> idle_since_;
    Instant idle_timer_ends_;
    Timer idle_timer_{cluster_.io()};
    Timer sync_timer_{cluster_.io()};
    Timer request_timer_{cluster_.io()};
};

} // namespace pg_ha::router
