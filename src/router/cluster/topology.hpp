// SPDX-License-Identifier: PostgreSQL
//
// What the router knows of the members, and which one a session belongs on. It is only a hint: each server checks its
// own role at every login and commit. No socket or clock is used here.
#pragma once

#include "router/options/options.hpp"
#include "routing/messages.hpp"

#include <memory>
#include <set>

namespace pg_ha::router {

enum class Contact { none, answers, silent, long_silent }; // the last: for --wait-timeout

// A member, as the status connection to one address shows it.
struct Server {
    Endpoint address;
    std::uint64_t number = 0; // no other Server has had it
    bool is_listed = false;   // in --hosts; the others were discovered
    bool is_stale = false;    // it gets no new sessions, and is watched only for those that it has
    Contact contact = Contact::none;
    std::string cluster{};
    std::string name{}; // empty: it has never answered
    std::uint32_t term = 0;
    bool takes_writes = false;
    bool takes_reads = false; // and has the tags
    bool is_full = false;
    bool in_own_zone = false;
    bool has_tags = false;
    std::uint32_t at_limit = 0;
    std::uint32_t timeline = 0;
    std::uint64_t flushed_lsn = 0;
    std::uint64_t visible_lsn = 0; // no client knows of a later commit
    bool has_failed = false;       // at least once
    std::string tls_rules{};       // the fields of a TlsRules

    struct Peer {
        Endpoint address;
        bool alive;
        std::int64_t lag_bytes;
    };
    std::map<std::string, Peer, std::less<>> peers{}; // all members as it sees them, with itself

    // The latest end of an outage that it has announced.
    std::chrono::steady_clock::time_point outage_until{};

    bool lags = false;
    bool is_avoided = false; // a read has waited too long for its replay
    std::size_t write_sessions = 0;
    std::size_t read_sessions = 0;
};
using ServerPointer = std::shared_ptr<Server>;

// For maps, whose order must not depend on addresses in memory if a simulation is to be repeatable.
struct ServerOrder {
    bool operator()(const ServerPointer &one, const ServerPointer &other) const { return one->number < other->number; }
};

enum class Advice { stay, leave, abandon };

class Topology {
public:
    explicit Topology(const Options &options) { take_options(options); }

    // A server that --hosts no longer names counts as discovered, so it stays while it is a member.
    void take_options(const Options &options);

    // Those of the primary, or else of any member that has answered. They are valid until the next status.
    routing::TlsRules tls_rules() const;

    void take_status(Server &server, std::string_view cluster, const routing::Status &status) const;

    // After any change of a server. Adds and removes discovered ones. Returns true if an advice may have changed.
    bool update();

    const std::vector<ServerPointer> &servers() const { return servers_; }
    const std::string &cluster() const { return cluster_; }
    const ServerPointer &primary() const { return primary_; } // null: none is known
    const std::vector<ServerPointer> &read_servers() const { return read_servers_; }

    // True if this is the primary, and another member in the same term reports it as alive.
    bool is_confirmed_primary(const Server &server) const;

    // False if the router can tell that no primary has opened since `former` was the primary in that term.
    bool may_have_new_primary(const Server *former, std::uint32_t term) const;

    // Returns "--tag" or "--zone" if all members answer, and none of them matches that option. Otherwise it returns "".
    std::string_view unmatched_option() const;

    // True during a major upgrade, when clients wait beyond --wait-timeout.
    bool has_planned_outage(std::chrono::steady_clock::time_point now) const;

    // Null if there is none. `refused` have turned this session away.
    ServerPointer choose(bool read_only, const std::set<const Server *> &refused) const;
    Advice advice(const Server &server, bool read_only) const;

private:
    bool counts(const Server &server) const { return server.contact == Contact::answers && server.cluster == cluster_; }
    void choose_cluster();
    void discover();
    bool expects_first_primary() const;
    std::vector<ServerPointer> fit_standbys();
    bool is_dead(const Server &server) const;

    ReadPolicy policy_;
    bool reads_need_commits_ = false;
    std::vector<ServerPointer> servers_;
    std::uint64_t servers_added_ = 0;
    std::string cluster_;
    std::uint32_t primary_term_ = 0; // the highest that a primary has had
    ServerPointer primary_;
    std::vector<ServerPointer> read_servers_;
    std::map<const Server *, Contact> dead_;
};

} // namespace pg_ha::router
