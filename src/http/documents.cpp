// SPDX-License-Identifier: PostgreSQL
//
// A member that has no value is left out, as there; what Patroni does not know is in an object "pg_ha".
#include "documents.hpp"

#include "core/address_text.hpp"
#include "core/types.hpp"
#include "core/version.hpp"
#include "health.hpp"
#include "json.hpp"
#include "core/tags.hpp"

#include <charconv>
#include <cmath>

namespace pg_ha {

namespace {

std::string text_of(const Json &json) { return json_text(json) + "\n"; }

std::string time_text(double at, const char *format) {
    return pg_ha::time_text(static_cast<std::int64_t>(std::floor(at * 1e6)), format);
}

void add_pools(Json &json, const HttpView &view) {
    json["pools"] = Json::array();
    for (const HttpPool &pool : view.pools)
        json["pools"].push_back({{"router_address", pool.router_address},
                                 {"database_oid", pool.database_oid},
                                 {"role_oid", pool.role_oid},
                                 {"pool_size", pool.size},
                                 {"clients", pool.clients},
                                 {"waiting_clients", pool.waiting_clients},
                                 {"active_backends", pool.active_backends},
                                 {"idle_backends", pool.idle_backends},
                                 {"kept_backends", pool.kept_backends},
                                 {"longest_wait_ms", pool.longest_wait_us / 1000},
                                 {"waits", pool.waits},
                                 {"total_wait_ms", pool.total_wait_us / 1000}});
    json["kept_backends"] = Json::array();
    for (const HttpKeptBackend &backend : view.kept_backends)
        json["kept_backends"].push_back({{"pid", backend.pid},
                                         {"router_address", backend.router_address},
                                         {"client_id", backend.client_id},
                                         {"reason_code", backend.reason_code},
                                         {"reason", backend.reason}});
}

Json tag_value(const std::string &value) {
    if (value == "true" || value == "false")
        return value == "true";
    std::int64_t number = 0;
    const char *end = value.data() + value.size();
    const auto [rest, error] = std::from_chars(value.data(), end, number);
    return error == std::errc() && rest == end ? Json(number) : Json(value);
}

Json tags_json(const Tags &tags) {
    Json json = Json::object();
    for (const Tag &tag : tags)
        json[tag.name] = tag_value(tag.value);
    return json;
}

const char *state_text(ServerState state) {
    switch (state) {
    case ServerState::starting:
        return "starting";
    case ServerState::running:
        return "running";
    case ServerState::stopping:
        return "stopping";
    }
    return "unknown";
}

Json xlog_json(const HttpView &view, const MemberRow &self) {
    if (!view.in_recovery)
        return {{"location", self.received()}};
    return {
        {"received_location", self.received()},
        {"replayed_location", self.replayed_lsn},
        {"replayed_timestamp", view.replayed_at > 0 ? Json(time_text(view.replayed_at, "%Y-%m-%d %H:%M:%S")) : Json()},
        {"paused", view.replay_paused}};
}

const char *sync_state(SyncKind kind) {
    return kind == SyncKind::none ? "async" : kind == SyncKind::every ? "sync"
                                                                      : "quorum";
}

// Who streams from here: of a primary all that stream.
Json replication_json(const HttpView &view) {
    Json rows = Json::array();
    for (const MemberRow &member : view.members) {
        const SyncKind kind = sync_kind(view, member);
        if (member.streaming && !member.self && !member.has_liveness("unreachable"))
            rows.push_back({{"application_name", member.name},
                            {"client_addr", member.postgres_host},
                            {"state", "streaming"},
                            {"sync_state", sync_state(kind)},
                            {"sync_priority", kind == SyncKind::none ? 0 : 1}});
    }
    return rows;
}

void add_sync(Json &json, SyncKind kind) {
    if (kind != SyncKind::none)
        json[kind == SyncKind::every ? "sync_standby" : "quorum_standby"] = true;
}

// Null if the member has none, or if the node worker has stopped reporting.
Json verdict_json(const HttpView &view, const MemberRow *member) {
    if (!view.known || member == nullptr || !member->has_verdict)
        return nullptr;
    return {{"can_serve", member->can_serve},
            {"can_be_promoted", member->can_be_promoted},
            {"reasons", defects_of(*member)},
            {"detail", member->defect_detail},
            {"promotion_ms", member->promotion_ms}};
}

Json own_json(const HttpView &view) {
    return {{"version", library_version},
            {"known", view.known},
            {"health", view.health},
            {"health_problems", view.problems},
            {"writable", view.writable},
            {"successor", view.known ? view.successor : ""},
            {"term", view.term},
            {"role", view.role},
            {"leads", view.leads},
            {"lease_left_ms", view.lease_left_ms},
            {"quorum", view.quorum && view.known},
            {"failover_possible", view.failover_possible && view.known},
            {"failover_reason", view.failover_reason},
            {"expected_failover_ms", view.known ? view.failover_ms : -1},
            {"verdict", verdict_json(view, view.first(&MemberRow::self))},
            {"reason", view.reason}};
}

const char *role_text(const HttpView &view, const MemberRow &member) {
    if (member.is_primary)
        return "leader";
    const SyncKind kind = sync_kind(view, member);
    return kind == SyncKind::none ? "replica" : kind == SyncKind::every ? "sync_standby"
                                                                        : "quorum_standby";
}

const char *member_state(const MemberRow &member) {
    if (member.has_liveness("unreachable"))
        return "stopped";
    return member.streaming ? "streaming" : "running";
}

void add_lag(Json &json, const char *name, std::uint64_t position, std::int64_t bytes) {
    json[std::string(name) + "lsn"] = position == 0 ? "unknown" : to_string(static_cast<Lsn>(position));
    json[std::string(name) + "lag"] = position == 0 || bytes < 0 ? Json("unknown") : Json(bytes);
}

Json member_json(const HttpView &view, const MemberRow &member) {
    Json json = {{"name", member.name}, {"role", role_text(view, member)}, {"state", member_state(member)}};
    if (member.http_port != 0)
        json["api_url"] = (view.https ? "https://" : "http://") + host_and_port(member.postgres_host, std::to_string(member.http_port)) + "/patroni";
    json["host"] = member.postgres_host;
    json["port"] = member.postgres_port;
    json["timeline"] = member.timeline;
    if (member.self && !view.tags.empty())
        json["tags"] = tags_json(view.tags);
    if (member.self && view.pending_restart)
        json["pending_restart"] = true;
    if (member.is_primary)
        return json;
    add_lag(json, "receive_", member.received(), member.lag_bytes);
    add_lag(json, "replay_", member.replayed_lsn, member.replay_lag_bytes);
    add_lag(json, "", member.received(), member.lag_bytes);
    return json;
}

Json events_json(const std::vector<ServerEvent> &events) {
    Json json = Json::array();
    for (const ServerEvent &event : events)
        json.push_back(event_json(event));
    return json;
}

Json overview_member(const HttpView &view, const MemberRow &m) {
    Json json = {{"name", m.name},
                 {"role", m.role},
                 {"liveness", m.liveness},
                 {"primary", m.is_primary},
                 {"self", m.self},
                 {"witness", m.is_witness()},
                 {"voter", m.voter},
                 {"priority", m.priority},
                 {"in_sync_set", m.in_sync_set},
                 {"fenced", m.fenced},
                 {"streaming", m.streaming},
                 {"timeline", m.timeline},
                 {"lsn", to_string(static_cast<Lsn>(m.received()))},
                 {"replayed_lsn", to_string(static_cast<Lsn>(m.replayed_lsn))},
                 {"lag_bytes", m.lag_bytes},
                 {"replay_lag_bytes", m.current_replay_lag()},
                 {"lag_ms", m.lag_ms},
                 {"verdict", verdict_json(view, &m)},
                 {"last_heard_ms", m.last_heard_ms},
                 {"host", m.postgres_host},
                 {"port", m.postgres_port},
                 {"http_port", m.http_port},
                 {"reason", m.reason},
                 {"problem", view.known ? m.problem : view.reason}};
    json["resources"] = resources_json(m.resources);
    for (const HttpLink &link : view.links)
        if (link.to == m.name) {
            json["round_trip_us"] = link.round_trip_us;
            json["missed"] = link.missed;
        }
    return json;
}

// NAN is written as null.
Json backups_json(const HttpBackups &backups) {
    Json json = {{"last_backup_time", backups.last_backup_time},
                 {"last_full_backup_time", backups.last_full_backup_time},
                 {"last_verify_time", backups.last_verify_time},
                 {"restore_seconds", backups.restore_seconds},
                 {"restorable_from", backups.restorable_from},
                 {"restorable_to", backups.restorable_to},
                 {"last_failure_time", backups.last_failure_time},
                 {"last_failure", backups.last_failure},
                 {"running", backups.running}};
    for (const HttpCheck &check : backups.checks)
        json[check.name] = check.value;
    return json;
}

} // namespace

std::string scope_of(const HttpView &view) {
    const std::string *scope = find_tag(view.tags, "scope");
    return scope != nullptr ? *scope : view.cluster_id;
}

std::string status_document(const HttpView &view) {
    Json json = {{"state", state_text(view.state)},
                 {"postmaster_start_time", time_text(view.started, "%Y-%m-%d %H:%M:%S")},
                 {"role", view.in_recovery ? "replica" : "primary"},
                 {"server_version", view.server_version}};
    if (const MemberRow *self = view.first(&MemberRow::self)) {
        json["xlog"] = xlog_json(view, *self);
        add_sync(json, sync_kind(view, *self));
        json["timeline"] = self->timeline;
    }
    if (const std::string state = replication_state(view); !state.empty())
        json["replication_state"] = state;
    if (Json rows = replication_json(view); !view.in_recovery && !rows.empty())
        json["replication"] = std::move(rows);
    if (view.paused)
        json["pause"] = true;
    if (view.known && view.primary_name.empty())
        json["cluster_unlocked"] = true;
    if (view.pending_restart)
        json["pending_restart"] = true;
    json["dcs_last_seen"] = view.quorum_seen;
    if (!view.tags.empty())
        json["tags"] = tags_json(view.tags);
    json["database_system_identifier"] = std::to_string(view.system_identifier);
    json["patroni"] = {{"version", patroni_version}, {"scope", scope_of(view)}, {"name", view.node_name}};
    json["pg_ha"] = own_json(view);
    return text_of(json);
}

std::string cluster_document(const HttpView &view) {
    Json members = Json::array();
    for (const MemberRow &member : view.members)
        if (!member.is_witness())
            members.push_back(member_json(view, member.shown()));
    Json json = {{"members", std::move(members)}};
    if (view.paused)
        json["pause"] = true;
    json["scope"] = scope_of(view);
    return text_of(json);
}

std::string configuration_document(const HttpView &view) {
    Json json = {{"ttl", static_cast<double>(view.lease_ms) / 1e3}, {"maximum_lag_on_failover", view.lag_max}};
    if (view.synchronous)
        json["synchronous_mode"] = "quorum";
    else
        json["synchronous_mode"] = false;
    if (view.paused)
        json["pause"] = true;
    json["pg_ha"] = view.settings;
    return text_of(json);
}

std::string overview_document(const HttpView &view, const std::vector<ServerEvent> &events) {
    Json json = own_json(view);
    json["name"] = view.node_name;
    json["scope"] = scope_of(view);
    json["primary"] = view.primary_name;
    json["paused"] = view.paused;
    json["synchronous"] = view.synchronous;
    json["weak_commits"] = view.weak_commits;
    json["write_quorum"] = view.write_quorum;
    json["silence_ms"] = view.silence_ms;
    json["age_ms"] = view.age_ms;
    if (!view.in_recovery) { // on a standby none waits
        json["confirmed_commits"] = view.confirmed_commits;
        json["confirmed_commit_seconds"] = view.confirmed_commit_seconds;
    }
    json["members"] = Json::array();
    for (const MemberRow &member : view.members)
        json["members"].push_back(overview_member(view, member.shown()));
    json["routed_sessions"] = {{"write_port", view.routed.write_port},
                               {"read_port", view.routed.read_port},
                               {"unmovable", view.routed.unmovable}};
    add_pools(json, view);
    json["backups"] = view.backups ? backups_json(*view.backups) : Json();
    json["second_backups"] = view.second_backups ? backups_json(*view.second_backups) : Json();
    json["problems"] = Json::array();
    for (const HttpCheck &check : view.checks) {
        if (!check.problem.empty())
            json["problems"].push_back({{"problem", check.problem}, {"hint", check.hint}});
        if (check.name == "commit_wait_seconds" && !view.in_recovery)
            json["commit_wait_ms"] = std::llround(check.value * 1000);
    }
    json["events"] = events_json(events);
    return text_of(json);
}

std::string history_document(const std::vector<HistoryEntry> &history) {
    Json json = Json::array();
    for (const HistoryEntry &entry : history) {
        Json line = Json::array({entry.timeline, entry.lsn, entry.reason});
        if (entry.at > 0)
            line.push_back(time_text(entry.at, "%Y-%m-%dT%H:%M:%S"));
        if (entry.at > 0 && !entry.primary.empty())
            line.push_back(entry.primary);
        json.push_back(std::move(line));
    }
    return text_of(json);
}

} // namespace pg_ha
