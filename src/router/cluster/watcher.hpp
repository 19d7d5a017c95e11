// SPDX-License-Identifier: PostgreSQL
//
// Keeps a status connection to one server, and its entry in the topology current. It alone looks up the host's name, so
// no session waits for DNS.
#pragma once

#include "router/io/dialer.hpp"
#include "topology.hpp"

namespace pg_ha::router {

class Watcher {
public:
    // `changed` must not destroy the watcher. All watchers share `extra_delay`, which a server with many routers asks
    // for. A member that is starting for the first time would otherwise get the retries of all routers at full rate.
    Watcher(const DialSettings &settings, const Topology &topology, ServerPointer server,
            std::chrono::milliseconds &extra_delay, std::function<void()> changed);

    const Address &address() const { return address_; } // at which it has last answered

    // Sends whole messages, unless the server is not reading.
    void send(std::string &messages);

private:
    void look_up();
    void dial(const Address &address);
    void begin(const Address &address, Dialer::Result result);
    void receive(std::string_view bytes);
    void fail(const std::string &reason, Contact contact);
    void expect_answer();
    void renew();
    [[nodiscard]] bool may_be_queued() const;

    const DialSettings &settings_;
    const Topology &topology_;
    ServerPointer server_;
    std::function<void()> changed_;
    Io::Operation lookup_;
    std::vector<Address> untried_;
    Address address_;
    std::optional<Dialer> dialer_;
    CloseStream stream_;
    Timer timer_;
    Channel channel_;
    Framer frames_;
    std::string cluster_; // empty: the server has not welcomed this connection yet
    std::chrono::steady_clock::time_point silent_since_;
    std::chrono::steady_clock::time_point renews_until_;
    std::chrono::steady_clock::time_point dialed_at_;
    std::chrono::milliseconds &extra_delay_; // between attempts
    int statuses_ = 0;                       // on this connection
    int failures_ = 0;                       // since a connection last lasted
    std::string problem_ = "it has not answered yet";
};

} // namespace pg_ha::router
