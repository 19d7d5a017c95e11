// SPDX-License-Identifier: PostgreSQL
//
// A following site: standbys of a PostgreSQL primary elsewhere, the source. They have the secret of a future cluster,
// but no Raft configuration, and hold no election. This file has what they store and report, and the rules that each
// follower applies to the reports of all.
//
// No rule here makes a server writable. Followers that disagree for a moment only stream from the source twice.
#pragma once

#include "core/configuration.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha {

// Files in the state directory. A server is a follower while it has the first one.
inline constexpr const char *source_file = "/source";
inline constexpr const char *source_password_file = "/source.password";
inline constexpr const char *followers_file = "/source.followers";

// It has the server's report from when its promotion was first requested.
inline constexpr const char *promotion_file = "/source.promotion";

// The promoted server renames its source_file to this, and pg_hactl promote removes it when all its work is done.
inline constexpr const char *former_source_file = "/source.former";

// pg_hactl promote has this file from the request for a forced promotion until all its work is done.
inline constexpr const char *forced_file = "/source.forced";

// Shows a SiteReport, or nothing on a server that does not follow. The source's catalogs may lack the extension.
inline constexpr const char *following_setting = "pg_ha.following";

// The application_name of a follower's connections begins with this, which no member's name can.
inline constexpr const char *follower_prefix = "pg_ha follower ";

struct Source {
    std::vector<Endpoint> hosts;

    // Connection strings without a host or a password: for the source, and for the other followers.
    std::string login;
    std::string login_in_site;
};

// Why a follower cannot continue its stream.
enum class Halt : std::uint8_t { none, diverged, lacks_wal, promoting };

struct Follower {
    std::string name;
    Endpoint peer;
    Endpoint postgres;
    std::uint16_t http_port = 0;

    // The end of its WAL and of WAL replay, and of the source's WAL as far as it knows. Zero means unknown.
    Position position{};
    Lsn replayed = Lsn::none;
    Lsn source_end = Lsn::none;
    std::int64_t lag_ms = 0;

    // The name of a follower, or the address of a host of the source. Empty if it has none.
    std::string upstream{};
    bool is_streaming = false;

    // A host of the source has WAL for it; it streams from such a host; its upstream server is the source's primary.
    bool reaches_source = false;
    bool streams_from_source = false;
    bool upstream_is_primary = false;

    // Its last WAL record is a shutdown checkpoint, and is replayed.
    bool ends_with_shutdown = false;

    // The source has been watched since the site last streamed from its primary, and has had no primary since.
    bool has_watched_source = false;

    Halt halt = Halt::none;

    // With Halt::promoting: the promotion is under way, and has neither failed nor been interrupted.
    bool is_opening = false;

    // The follower whose promotion it has heard of. It begins none of its own meanwhile.
    std::string yields_to{};

    // It stops for a rewind or a re-clone.
    bool is_rejoining = false;

    // Both have the follower as their subject: why it does not stream, and what its host lacks for the data.
    std::string problem{};
    std::string defect{};

    // The other followers that are alive, by name. Two that have joined at the same time learn of each other here.
    std::map<std::string, Endpoint> hears{};

    // The receiver of a report sets this.
    bool is_alive = false;

    // The same in each run of the server.
    [[nodiscard]] NodeId id() const;

    [[nodiscard]] bool is_head_of_stream() const { return is_alive && streams_from_source && upstream_is_primary; }
};

// The highest source_end of the followers that are alive.
Lsn end_of_source(const std::vector<Follower> &site);

struct SourceHost {
    Endpoint address;

    // It has just refused a connection.
    bool is_stopped = false;

    // For people, with the host as its subject.
    std::string state;

    // It has just answered as a standby.
    bool is_standby = false;
};

struct SiteReport {
    std::string asked; // the name of the reporting server
    std::vector<SourceHost> source;
    std::vector<Follower> servers;
    std::vector<std::string> problems{};

    // Null if the report has no such server.
    [[nodiscard]] const Follower *self() const;
};

// The follower that the others stream from, and that streams from the source if any can. Null if all are halted.
const Follower *choose_head(const std::vector<Follower> &site);

// The WAL of a server.
struct WalExtent {
    History history;
    Lsn end = Lsn::none;

    [[nodiscard]] Position position() const { return {history.back().timeline, end}; }
};

enum class WalRelation : std::uint8_t {
    contains,       // the upstream server has all of the follower's WAL
    is_behind,      // the follower has all of the upstream server's WAL, and more
    diverged,       // each has WAL that the other lacks
    shares_numbers, // the same, and under one timeline ID, which pg_rewind cannot tell apart
};
WalRelation relation_of(const WalExtent &upstream, const WalExtent &own);

} // namespace pg_ha
