// SPDX-License-Identifier: PostgreSQL
//
// Connection probes. Each runs in a thread of its own, which has all signals blocked and calls nothing of PostgreSQL.
// No call here waits for such a thread: a destructor only asks it to end.
#pragma once

#include "core/status.hpp"
#include "sockets.hpp"

#include <atomic>
#include <memory>

namespace pg_ha {

struct ProbeTarget {
    NodeId member = NodeId::none;
    Incarnation incarnation = Incarnation::none;
    Endpoint address;

    bool operator==(const ProbeTarget &) const = default;
};

// This member, and the two live data members that follow it in a ring. So each member has two peers that probe it.
std::vector<ProbeTarget> choose_probe_targets(const std::vector<MemberStatus> &members);

// Checks that a member's advertised address takes new connections.
class AddressProbe {
public:
    explicit AddressProbe(const Endpoint &address); // throws std::system_error if there is no thread
    ~AddressProbe();
    AddressProbe(const AddressProbe &) = delete;
    AddressProbe &operator=(const AddressProbe &) = delete;

    // False after two failures in a row. Nothing if there is no recent result.
    std::optional<bool> answered() const;

private:
    struct State;
    static void run(State &state, const Endpoint &address);
    std::shared_ptr<State> state_;
};

// Checks that the local postmaster starts a backend for a new connection.
class PostmasterProbe {
public:
    // `address` is one on which it listens. Throws std::system_error if there is no thread.
    PostmasterProbe(pid_t postmaster, const Endpoint &address, const EmptyConnection::Announce &announce);
    ~PostmasterProbe();
    PostmasterProbe(const PostmasterProbe &) = delete;
    PostmasterProbe &operator=(const PostmasterProbe &) = delete;

    PostmasterHealth health() const;

private:
    struct State;
    static void run(State &state, pid_t postmaster, const Endpoint &address, const EmptyConnection::Announce &announce);
    std::shared_ptr<State> state_;
};

} // namespace pg_ha
