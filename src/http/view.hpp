// SPDX-License-Identifier: PostgreSQL
//
// This server and its cluster as plain data: all that an HTTP answer may be made of.  The server module
// fills it (src/server/httpd/http_view.cpp); nothing here knows PostgreSQL.
#pragma once

#include "core/tags.hpp"
#include "member_row.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha {

enum class ServerState { starting,
                         running,
                         stopping }; // running: it takes connections

struct HttpLink { // from this server
    std::string to;
    std::int32_t round_trip_us = -1; // unknown
    std::int32_t missed = 0;
};

struct HttpKeptWal {
    std::string slot, member, state; // member: empty for the archive and for others
    std::uint64_t bytes = 0, limit_bytes = 0;
    bool is_at_risk = false, is_lost = false;
};

struct HttpRejoin {
    std::string member;
    bool clone = false;
    std::uint32_t percent = 0;
};

struct HttpCheck { // a row of ha_health
    std::string name;
    double value = 0;          // NAN: does not apply here
    std::string problem, hint; // empty: there is none
};

// As in ha_backups. Times are in seconds since 1970; NAN: there is none.
struct HttpBackups {
    double last_backup_time, last_full_backup_time, last_verify_time;
    double restore_seconds;
    double restorable_from, restorable_to;
    double last_failure_time;
    std::string last_failure, running;
    std::vector<HttpCheck> checks; // they are among the view's checks, too
};

struct HttpRoutedSessions { // on this server, as in ha_routed_sessions
    std::uint32_t write_port = 0, read_port = 0;
    std::map<std::string, std::uint32_t> unmovable{}; // by reason code
    std::uint64_t evicted_plans = 0, evicted_clients = 0;
};

// The port has no authentication, so these two name no role, database or application.
struct HttpPool { // as in ha_pools
    std::string router_address;
    std::uint32_t database_oid, role_oid;
    std::uint32_t size, clients, waiting_clients, active_backends, idle_backends, kept_backends;
    std::uint64_t longest_wait_us, waits, total_wait_us;
};

struct HttpKeptBackend { // as in ha_pooled_backends
    std::uint32_t pid, client_id;
    std::string router_address, reason_code, reason;
};

struct HttpView {
    // True at the moment of the look, not of some time before.
    bool leads = false; // the primary, and its lease holds
    bool in_recovery = true;
    ServerState state = ServerState::starting;
    bool readable = false; // ordinary sessions are let in
    bool lives = false;    // the node worker reports
    bool known = false;    // and what follows is no older than that
    HttpRoutedSessions routed;
    std::vector<HttpPool> pools;
    std::vector<HttpKeptBackend> kept_backends;
    std::int64_t lease_left_ms = 0;
    std::int64_t age_ms = 0; // of what follows

    // As the node worker last said.
    std::string node_name, cluster_id, primary_name, role, reason, failover_reason;
    std::uint64_t system_identifier = 0;
    std::uint32_t term = 0;
    bool quorum = false, synchronous = false, paused = false, failover_possible = false;
    std::string health = health_no_primary, successor; // these four as in ha_cluster
    std::vector<std::string> problems;
    bool writable = false;
    bool is_following = false, site_streams = false, streams_from_source = false; // as in Snapshot
    bool weak_commits = false;                                                    // the primary acknowledges commits that do not wait for the write quorum
    std::int64_t failover_ms = -1;                                                // expected write downtime if the primary's host failed now; -1: no failover is possible
    std::uint32_t voters = 0, write_quorum = 0;
    int commit_zones = 0;         // 0: not known
    std::int64_t quorum_seen = 0; // seconds since 1970; 0: never
    bool replay_paused = false;
    double replayed_at = 0; // of the newest transaction replayed, in seconds since 1970; 0: none
    std::uint64_t promotions = 0, unprotected_commits = 0, confirmed_commits = 0;
    double confirmed_commit_seconds = 0;            // that these took, in all
    std::map<std::string, std::uint64_t> failovers; // that this server has seen since it was started, by cause
    std::int64_t last_failover_ms = 0;              // so long there was no primary at the newest of them; 0: there was none
    std::int64_t unarchived_bytes = -1;             // unknown
    std::vector<MemberRow> members;
    std::vector<HttpLink> links;
    std::vector<HttpKeptWal> kept_wal;
    std::vector<HttpRejoin> rejoins;
    std::vector<HttpCheck> checks;
    std::optional<HttpBackups> backups; // absent until they are set up
    std::optional<HttpBackups> second_backups;
    std::map<std::string, int> settings; // of the cluster, as far as they were set

    // As configured.
    int server_version = 0;
    double started = 0; // seconds since 1970
    bool has_archive = false;
    std::uint64_t lag_max = 0;
    int priority = 0;
    std::int64_t lease_ms = 0;   // its whole length
    std::int64_t silence_ms = 0; // so long a silent primary is waited for: at most the lease
    bool pending_restart = false;
    bool https = false; // all servers have that alike
    Tags tags;

    // The first of which this is true: view.first(&MemberRow::self).
    const MemberRow *first(bool MemberRow::*what) const {
        for (const MemberRow &member : members)
            if (member.*what)
                return &member;
        return nullptr;
    }
};

} // namespace pg_ha
