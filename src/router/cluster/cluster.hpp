// SPDX-License-Identifier: PostgreSQL
//
// The topology with its status connections: all that a client's connection needs to reach a member.
#pragma once

#include "position_rounds.hpp"
#include "watcher.hpp"

namespace pg_ha::router {

class Cluster {
public:
    // `changed` is called when an advice of the topology may have changed.
    Cluster(Io &io, const Options &options, std::function<void()> changed);

    const Topology &topology() const { return topology_; }
    const DialSettings &dial_settings() const { return dial_settings_; }
    Io &io() const { return dial_settings_.io; }
    const Options &options() const { return dial_settings_.options; }

    // After a reload has changed the options. Open connections keep their TLS.
    void take_options(TlsContext tls);

    // Nothing if the server is no longer a member.
    std::optional<Address> address_of(const ServerPointer &server) const;

    // On the status connection, if there is one.
    void send_to(const ServerPointer &server, std::string &messages);

    // Keeps the read port away from a standby for some seconds.
    void avoid(const ServerPointer &server);

    std::string describe_problems() const;

    // Returns since when the router has had no server for such a session, or nothing if it has one.
    std::optional<Io::Clock::time_point> outage_since(bool read_only) const { return outages_[read_only ? 1 : 0]; }

    // The newest commit that a client of this router has been told of, also before its start.
    const routing::Position &newest_commit() const { return newest_commit_; }
    void note_commit(const routing::Position &newer) { newest_commit_ = newer; }

    PositionRounds &position_rounds() { return position_rounds_; }

private:
    void schedule_update();
    void update();
    void log_unmatched_option();
    void begin_with_commits_of_primary();

    DialSettings dial_settings_;
    Topology topology_;
    std::function<void()> changed_;
    std::chrono::milliseconds extra_retry_delay_{};
    std::map<ServerPointer, Watcher, ServerOrder> watchers_;
    std::set<std::string> foreign_clusters_; // that have been logged
    std::string logged_primary_;
    std::string_view logged_option_; // that no member matches
    routing::Position newest_commit_;
    std::string cluster_of_commit_; // empty: no primary has supplied it
    std::array<std::optional<Io::Clock::time_point>, 2> outages_;
    Timer update_timer_;
    Timer avoid_timer_;
    PositionRounds position_rounds_{dial_settings_.io};
};

} // namespace pg_ha::router
