// SPDX-License-Identifier: PostgreSQL
//
// The node worker's side of the WAL gate: from which primary the walreceiver may stream. Its side is gate.cpp.
//
// Must never let the caller read a position that an earlier or later acknowledgement could exceed. So close() returns
// only when no acknowledgement can be composed any more.
#pragma once

#include "core/event.hpp"
#include "walreceiver_waker.hpp"

#include <deque>
#include <optional>

namespace pg_ha {

class GateControl {
public:
    GateControl(std::string node_name, WalreceiverWaker &waker);

    // The caller reads the position, and then wakes the walreceiver.
    static void close();

    // Returns false if the present stream continues.
    bool open(const OpenGate &upstream);

    // The argument of the last open().
    const std::optional<OpenGate> &upstream() const { return upstream_; }

    void link_changed(NodeId peer, bool up);
    void voted_for_another(Term term);

    // `winner` is null if no other member is being promoted.
    void expect_primary(const Member *winner, Term term);

    // How long the stream has delivered nothing. Zero if it is alive, or the gate is closed.
    Duration stream_idle_time() const;

    // Appends a StreamEnded if a stream has ended since the last call.
    void poll(std::deque<Event> &events);

private:
    std::string conninfo_to(const Endpoint &postgres) const;
    void write_upstream(const Endpoint &postgres);

    std::string node_name_;
    WalreceiverWaker &waker_;
    std::optional<OpenGate> upstream_;

    // A copy of the gate's upstream.
    std::string conninfo_;

    std::uint64_t opened_ns_ = 0;

    // The newest term in which this member has voted for another one.
    Term voted_in_ = Term::none;

    std::uint32_t failed_seen_;
    std::uint32_t finished_seen_;
};

} // namespace pg_ha
