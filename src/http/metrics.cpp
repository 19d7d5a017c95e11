// SPDX-License-Identifier: PostgreSQL
//
// Two tables: one value for each server, and families with a value for each of several things.  A value that is not
// known is left out.  Positions in the WAL are gauges here, since they fall when a server is rewound.
#include "metrics.hpp"

#include "core/version.hpp"
#include "documents.hpp"
#include "health.hpp"
#include "json.hpp"
#include "resources.hpp"
#include "web/prometheus.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <ranges>

namespace pg_ha {

namespace {

constexpr double unknown = NAN;

// A byte that is not UTF-8 is replaced, as in JSON.
std::string label(const char *name, const std::string &value) {
    const bool ascii = std::ranges::all_of(value, [](unsigned char c) { return c < 0x80; });
    return prometheus_label(name, ascii ? value : Json::parse(json_text(value)).get<std::string>());
}

// ---- one value for each server ---------------------------------------------------------------------

const MemberRow &self(const HttpView &view) {
    static const MemberRow nobody = {};
    const MemberRow *found = view.first(&MemberRow::self);
    return found != nullptr ? *found : nobody;
}

// As Patroni numbers it.
double state_number(const HttpView &view) {
    switch (view.state) {
    case ServerState::running:
        return 5;
    case ServerState::starting:
        return 6;
    case ServerState::stopping:
        return 11;
    }
    return -1;
}

double version_number(const char *at) { // 1.1 -> 010100
    double number = 0;
    for (int part = 0; part < 3; ++part) {
        int value = 0;
        const char *end = at + std::char_traits<char>::length(at);
        const auto [rest, error] = std::from_chars(at, end, value);
        number = number * 100 + (error == std::errc() ? value : 0);
        at = rest == end ? end : rest + 1;
    }
    return number;
}

double standby_value(const HttpView &view, double value) {
    return view.in_recovery ? value : 0;
}

struct Metric {
    const char *name, *type, *help;
    double (*value)(const HttpView &view);
};

constexpr Metric metrics[] = {
    {"patroni_version", "gauge", "Version of Patroni that this interface is compatible with, two digits for each part.",
     [](const HttpView &) { return version_number(patroni_version); }},
    {"pg_ha_version", "gauge", "Version of pg_ha, two digits for each part.",
     [](const HttpView &) { return version_number(library_version); }},
    {"patroni_postgres_running", "gauge", "1 if PostgreSQL accepts connections.",
     [](const HttpView &v) -> double { return v.state == ServerState::running; }},
    {"patroni_postmaster_start_time", "gauge", "When PostgreSQL was started, in seconds since 1970.",
     [](const HttpView &v) { return v.started; }},
    {"patroni_primary", "gauge", "1 if this server is the primary and may acknowledge commits.",
     [](const HttpView &v) -> double { return v.leads; }},
    {"patroni_master", "gauge", "Former name of patroni_primary.",
     [](const HttpView &v) -> double { return v.leads; }},
    {"patroni_xlog_location", "gauge", "End of the WAL, 0 on a standby.",
     [](const HttpView &v) { return v.in_recovery ? 0 : static_cast<double>(self(v).received()); }},
    {"patroni_standby_leader", "gauge", "1 if this follower streams from the source.",
     [](const HttpView &v) -> double { return v.known && v.streams_from_source; }},
    {"patroni_replica", "gauge", "1 if this server is a standby.",
     [](const HttpView &v) -> double { return v.in_recovery; }},
    {"patroni_sync_standby", "gauge", "1 if this standby must confirm every commit.",
     [](const HttpView &v) -> double { return sync_kind(v, self(v)) == SyncKind::every; }},
    {"patroni_quorum_standby", "gauge",
     "1 if this standby is a quorum standby: some members of its sync set must confirm each commit.",
     [](const HttpView &v) -> double { return sync_kind(v, self(v)) == SyncKind::quorum; }},
    {"patroni_xlog_received_location", "gauge", "End of the WAL received, 0 on a primary.",
     [](const HttpView &v) { return standby_value(v, static_cast<double>(self(v).received())); }},
    {"patroni_xlog_replayed_location", "gauge", "End of the WAL replayed, 0 on a primary.",
     [](const HttpView &v) { return standby_value(v, static_cast<double>(self(v).replayed_lsn)); }},
    {"patroni_xlog_replayed_timestamp", "gauge",
     "When the newest transaction replayed was committed, in seconds since 1970; 0: there is none.",
     [](const HttpView &v) { return standby_value(v, v.replayed_at); }},
    {"patroni_xlog_paused", "gauge", "1 if WAL replay is paused.",
     [](const HttpView &v) -> double { return v.replay_paused; }},
    {"patroni_postgres_streaming", "gauge", "1 if this standby streams.",
     [](const HttpView &v) -> double { return replication_state(v) == "streaming"; }},
    {"patroni_postgres_in_archive_recovery", "gauge", "1 if this standby reads WAL from the archive.",
     [](const HttpView &v) -> double { return replication_state(v) == "in archive recovery"; }},
    {"patroni_postgres_server_version", "gauge", "Version of PostgreSQL, as in server_version_num.",
     [](const HttpView &v) -> double { return v.server_version; }},
    {"patroni_cluster_unlocked", "gauge", "1 if this server knows of no primary.",
     [](const HttpView &v) { return v.known ? v.primary_name.empty() : unknown; }},
    {"patroni_failsafe_mode_is_active", "gauge", "Always 0: pg_ha uses no distributed configuration store.",
     [](const HttpView &) -> double { return 0; }},
    {"patroni_failsafe_mode_enabled", "gauge", "Always 0: there is no failsafe mode.",
     [](const HttpView &) -> double { return 0; }},
    {"patroni_failsafe_member", "gauge", "Always 0: there is no failsafe mode.",
     [](const HttpView &) -> double { return 0; }},
    {"patroni_postgres_timeline", "gauge", "Timeline of this server.",
     [](const HttpView &v) -> double { return self(v).timeline; }},
    {"patroni_dcs_last_seen", "gauge", "When this server last reached a majority of the voters, in seconds since 1970.",
     [](const HttpView &v) { return v.quorum_seen == 0 ? unknown : static_cast<double>(v.quorum_seen); }},
    {"patroni_pending_restart", "gauge", "1 if a setting waits for a restart.",
     [](const HttpView &v) -> double { return v.pending_restart; }},
    {"patroni_is_paused", "gauge", "1 if ha_pause() has disabled automatic failover.",
     [](const HttpView &v) -> double { return v.paused; }},
    {"patroni_postgres_state", "gauge", "State of PostgreSQL: 5 running, 6 starting, 11 stopping.", state_number},
    {"patroni_failover_priority", "gauge", "pg_ha.failover_priority of this server.",
     [](const HttpView &v) -> double { return v.priority; }},

    {"pg_ha_healthy", "gauge", "1 if the cluster is healthy.",
     [](const HttpView &v) -> double { return v.health == health_healthy; }},
    {"pg_ha_writable", "gauge", "1 if clients can write on the primary.", [](const HttpView &v) -> double { return v.writable; }},
    {"pg_ha_source_streaming", "gauge", "1 if this following site receives WAL from the source's primary. Followers only.",
     [](const HttpView &v) { return v.is_following ? v.known && v.site_streams : unknown; }},
    {"pg_ha_term", "gauge", "Term: the number of the newest election that this server knows of.",
     [](const HttpView &v) -> double { return v.term; }},
    {"pg_ha_lease_left_seconds", "gauge",
     "Remaining time of the primary's lease, during which it may acknowledge commits; 0 on a standby.",
     [](const HttpView &v) { return static_cast<double>(v.lease_left_ms) / 1e3; }},
    {"pg_ha_lease_seconds", "gauge", "Lease duration: the time after which an unresponsive primary is replaced.",
     [](const HttpView &v) { return static_cast<double>(v.silence_ms) / 1e3; }},
    {"pg_ha_quorum", "gauge", "1 if this server reaches a majority of the voters.",
     [](const HttpView &v) -> double { return v.quorum && v.known; }},
    {"pg_ha_failover_possible", "gauge", "1 if another server would take over if the primary died now.",
     [](const HttpView &v) -> double { return v.failover_possible && v.known; }},
    {"pg_ha_expected_failover_seconds", "gauge", "Expected write downtime if the primary's host failed now.",
     [](const HttpView &v) { return v.known && v.failover_ms >= 0 ? static_cast<double>(v.failover_ms) / 1e3 : unknown; }},
    {"pg_ha_voters", "gauge", "Members that vote.", [](const HttpView &v) -> double { return v.voters; }},
    {"pg_ha_write_quorum", "gauge", "Members that must have a commit before it is acknowledged, including the primary.",
     [](const HttpView &v) -> double { return v.write_quorum; }},
    {"pg_ha_commit_zones", "gauge", "Minimum number of zones that have each commit.",
     [](const HttpView &v) { return v.commit_zones == 0 ? unknown : v.commit_zones; }},
    {"pg_ha_promotions_total", "counter", "How often this server became the primary since it was started.",
     [](const HttpView &v) { return static_cast<double>(v.promotions); }},
    {"pg_ha_last_failover_seconds", "gauge", "How long this server saw no primary in the last failover or switchover.",
     [](const HttpView &v) { return v.last_failover_ms == 0 ? unknown : static_cast<double>(v.last_failover_ms) / 1e3; }},
    {"pg_ha_unprotected_commits_total", "counter", "Commits whose sessions did not wait for the write quorum.",
     [](const HttpView &v) { return static_cast<double>(v.unprotected_commits); }},
    {"pg_ha_confirmed_commits_total", "counter", "Commits that waited until the write quorum had them.",
     [](const HttpView &v) { return static_cast<double>(v.confirmed_commits); }},
    {"pg_ha_confirmed_commit_seconds_total", "counter", "Total time of the commits that waited for the write quorum, from COMMIT to the confirmation.",
     [](const HttpView &v) { return v.confirmed_commit_seconds; }},
    {"pg_ha_report_age_seconds", "gauge", "Age of the node worker's last report, from which most of these metrics come.",
     [](const HttpView &v) { return static_cast<double>(v.age_ms) / 1e3; }},
    {"pg_ha_unarchived_wal_bytes", "gauge", "WAL of this primary that is not in the archive yet.",
     [](const HttpView &v) { return v.unarchived_bytes < 0 ? unknown : static_cast<double>(v.unarchived_bytes); }},
};

// ---- families ------------------------------------------------------------------------------------------

double seconds(std::int64_t ms) {
    return ms < 0 ? unknown : static_cast<double>(ms) / 1e3;
}

struct MemberMetric {
    const char *name, *help;
    double (*value)(const MemberRow &member);
};

constexpr MemberMetric member_metrics[] = {
    {"pg_ha_member_alive", "1 if this server considers the member alive.",
     [](const MemberRow &m) -> double { return m.self ? unknown : m.has_liveness("alive"); }},
    {"pg_ha_member_problem", "1 if ha_status() names a problem or a warning of the member.",
     [](const MemberRow &m) -> double { return m.problem[0] != '\0'; }},
    {"pg_ha_member_streaming", "1 if the standby streams from the primary.",
     [](const MemberRow &m) -> double { return m.is_witness() || m.is_primary || !m.has_liveness("alive") ? unknown : m.streaming; }},
    {"pg_ha_member_fenced", "1 if an operator has fenced the member with ha_fence().",
     [](const MemberRow &m) -> double { return m.fenced; }},
    {"pg_ha_member_lag_bytes", "WAL of the primary that the member has not received.",
     [](const MemberRow &m) { return m.is_witness() || m.lag_bytes < 0 ? unknown : static_cast<double>(m.lag_bytes); }},
    {"pg_ha_member_replay_lag_bytes", "WAL of the primary that the member has not replayed.",
     [](const MemberRow &m) { return m.current_replay_lag() < 0 ? unknown : static_cast<double>(m.current_replay_lag()); }},
    {"pg_ha_member_can_serve", "1 if clients can use the member.",
     [](const MemberRow &m) -> double { return m.has_verdict ? m.can_serve : unknown; }},
    {"pg_ha_member_can_be_promoted", "1 if no defect prevents a promotion of the standby.",
     [](const MemberRow &m) -> double { return m.has_verdict && m.in_recovery ? m.can_be_promoted : unknown; }},
    {"pg_ha_member_promotion_seconds", "Expected time from an election of the standby until it accepts writes.",
     [](const MemberRow &m) { return m.has_verdict ? seconds(m.promotion_ms) : unknown; }},
    {"pg_ha_member_lag_seconds", "Time since the primary had the WAL that the member replays next.",
     [](const MemberRow &m) { return m.is_witness() ? unknown : seconds(m.lag_ms); }},
    {"pg_ha_member_last_heard_seconds", "Time since the last message from the member.",
     [](const MemberRow &m) { return seconds(m.last_heard_ms); }},
};

struct LinkMetric {
    const char *name, *help;
    double (*value)(const HttpLink &link);
};

constexpr LinkMetric link_metrics[] = {
    {"pg_ha_link_round_trip_seconds", "Round trip from this server to the member.",
     [](const HttpLink &l) { return l.round_trip_us < 0 ? unknown : l.round_trip_us / 1e6; }},
    {"pg_ha_link_missed_heartbeats", "Heartbeats in a row that the member has not answered.",
     [](const HttpLink &l) -> double { return l.missed; }},
};

struct SlotMetric {
    const char *name, *help;
    double (*value)(const HttpKeptWal &kept);
};

constexpr SlotMetric slot_metrics[] = {
    {"pg_ha_kept_wal_bytes", "WAL that is retained for a member, a replication slot or the archive.",
     [](const HttpKeptWal &k) { return static_cast<double>(k.bytes); }},
    {"pg_ha_kept_wal_limit_bytes", "Limit beyond which a slot's WAL is no longer retained.",
     [](const HttpKeptWal &k) { return static_cast<double>(k.limit_bytes); }},
};

void add_slots(PrometheusText &text, const HttpView &view, const char *name, const char *help, bool HttpKeptWal::*is_wanted) {
    text.begin(name, "gauge", help);
    for (const HttpKeptWal &kept : view.kept_wal)
        if (kept.*is_wanted)
            text.add(1, label("slot", kept.slot));
}

template <class Metrics, class Things, class Labels>
void add_family(PrometheusText &text, const Metrics &family, const Things &things, Labels labels) {
    for (const auto &metric : family) {
        text.begin(metric.name, "gauge", metric.help);
        for (const auto &thing : things)
            text.add(metric.value(thing), labels(thing));
    }
}

std::string member_labels(const MemberRow &member) {
    return label("member", member.name) + (member.zone[0] == '\0' ? "" : label("zone", member.zone));
}

void add_defects(PrometheusText &text, const HttpView &view) {
    text.begin("pg_ha_member_defect", "gauge", "1 for each defect of the member, by reason.");
    for (const MemberRow &member : view.members)
        for (const std::string &reason : defects_of(member))
            text.add(1, member_labels(member) + label("reason", reason));
}

void add_resources(PrometheusText &text, const std::vector<MemberRow> &members) {
    for (std::size_t i = 0; i < resource_count; ++i) {
        text.begin(std::string("pg_ha_member_") + resource_table[i].name, "gauge", resource_table[i].help);
        for (const MemberRow &member : members)
            if (is_current(member.resources))
                text.add(member.resources.at(i), member_labels(member));
    }
    text.begin("pg_ha_member_starved", "gauge", "1 if the member's host is short of a resource, by resource.");
    for (const MemberRow &member : members)
        for (const Shortage &shortage : shortages(member.resources))
            if (is_current(member.resources) && shortage.starved)
                text.add(*shortage.starved, member_labels(member) + label("resource", shortage.resource));
}

void add_routed_sessions(PrometheusText &text, const HttpRoutedSessions &routed) {
    text.begin("pg_ha_routed_sessions", "gauge", "Sessions on this server that came through a router, by port.");
    text.add(routed.write_port, label("port", "write"));
    text.add(routed.read_port, label("port", "read"));
    text.begin("pg_ha_statement_evictions_total", "counter", "Plans, and clients' prepared statements, that routed backends dropped at their limits.");
    text.add(routed.evicted_plans, label("kind", "plan"));
    text.add(routed.evicted_clients, label("kind", "client"));
    text.begin("pg_ha_unmovable_sessions", "gauge", "Routed sessions that cannot move to another server, by reason.");
    for (const auto &[reason, count] : routed.unmovable)
        text.add(count, label("reason", reason));
}

void add_backup_times(PrometheusText &text, const std::string &prefix, const HttpBackups &backups) {
    const auto gauge = [&](const char *name, const char *help, double value) {
        text.begin(prefix + name, "gauge", help);
        text.add(value);
    };
    gauge("restore_seconds", "Time that the last successful restore test took to restore and replay.", backups.restore_seconds);
    gauge("restorable_from_timestamp_seconds", "Earliest time that can be restored.", backups.restorable_from);
    gauge("restorable_to_timestamp_seconds", "All commits before this time are archived.", backups.restorable_to);
    gauge("last_failure_timestamp_seconds", "When a backup or a restore test last failed.", backups.last_failure_time);
}

void add_backups(PrometheusText &text, const HttpView &view) {
    text.begin("pg_ha_backup_configured", "gauge", "1 if pg_hactl backup setup has run.");
    text.add(view.backups.has_value());
    text.begin("pg_ha_backup_problem", "gauge", "1 if a check of ha_health reports a problem with backups, by check.");
    for (const std::optional<HttpBackups> *backups : {&view.backups, &view.second_backups})
        if (*backups)
            for (const HttpCheck &check : (*backups)->checks)
                text.add(!check.problem.empty(), label("check", check.name));
    if (view.backups)
        add_backup_times(text, "pg_ha_backup_", *view.backups);
    if (view.second_backups)
        add_backup_times(text, "pg_ha_second_backup_", *view.second_backups);
}

} // namespace

// Nothing before this server knows its cluster: alerts would take its scope for a cluster without a primary.
std::string metrics_text(const HttpView &view) {
    if (view.cluster_id.empty())
        return "";
    PrometheusText text(label("scope", scope_of(view)) + label("name", view.node_name));
    for (const Metric &metric : metrics) {
        text.begin(metric.name, metric.type, metric.help);
        text.add(metric.value(view));
    }
    if (view.known) { // old news would hide from alerts what other servers see
        add_family(text, member_metrics, view.members | std::views::transform(&MemberRow::shown), member_labels);
        add_defects(text, view);
        add_family(text, link_metrics, view.links, [](const HttpLink &l) { return label("member", l.to); });
        add_resources(text, view.members);
    }
    add_family(text, slot_metrics, view.kept_wal, [](const HttpKeptWal &k) {
        return label("slot", k.slot) + label("member", k.member) + label("state", k.state);
    });
    add_slots(text, view, "pg_ha_slot_at_risk", "1 for each replication slot that a failover may lose.", &HttpKeptWal::is_at_risk);
    add_slots(text, view, "pg_ha_slot_lost", "1 for each replication slot that was lost with a former primary.", &HttpKeptWal::is_lost);
    text.begin("pg_ha_failovers_total", "counter",
               "Changes of primary since this server started, by cause: handover (a switchover), silent (a timeout) or ended (any other).");
    for (const auto &[cause, count] : view.failovers)
        text.add(static_cast<double>(count), label("cause", cause));
    text.begin("pg_ha_rejoin_ratio", "gauge", "Progress of the member's rewind or re-clone, from 0 to 1.");
    for (const HttpRejoin &rejoin : view.rejoins)
        text.add(rejoin.percent / 100.0,
                 label("member", rejoin.member) + label("kind", rejoin.clone ? "clone" : "rewind"));
    add_routed_sessions(text, view.routed);
    add_backups(text, view);
    for (const HttpCheck &check : view.checks) {
        text.begin("pg_ha_" + check.name, "gauge", "Value of the check of the same name in ha_health.");
        text.add(check.value);
    }
    return text.take();
}

} // namespace pg_ha
