// SPDX-License-Identifier: PostgreSQL
//
// Status to shared memory rows: a copy without judgement.  Texts that do not fit are cut, never
// left open.  Ages are as of the copy; readers add the snapshot's own age.
#include "snapshot.hpp"

#include "core/short_text.hpp"
#include "driver/outside.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

template <std::size_t size> void put(char (&to)[size], const std::string &from) { strlcpy(to, shortened(from, size - 1).c_str(), size); }

std::int64_t milliseconds_of(Duration age) {
    if (age < Duration::zero())
        return -1;
    return std::chrono::duration_cast<std::chrono::milliseconds>(age).count();
}

Outside outside_of(const MemberStatus &member) {
    return member.self ? outside_board().own() : outside_board().said_by(member.member.id);
}

void fill_verdict(const MemberStatus &from, MemberRow *row) {
    const LocalState &local = from.report.local;
    const bool replays = from.lag_bytes >= 0 && local.replayed != Lsn::none;
    const uint64 backlog = raw(local.position.lsn) - std::min(raw(local.replayed), raw(local.position.lsn));
    row->replay_lag_bytes = replays ? from.lag_bytes + static_cast<int64>(backlog) : -1;
    if (from.replay_lag_bytes >= 0)
        row->replay_lag_bytes = from.replay_lag_bytes;
    row->promotion_ms = -1;
    if (!from.fitness)
        return;
    row->has_verdict = true;
    row->can_serve = from.fitness->can_serve;
    row->can_be_promoted = local.in_recovery && from.fitness->can_be_promoted();
    if (from.fitness->schema_unchecked)
        put(row->reason_codes, from.reason_codes + (from.reason_codes.empty() ? "" : ",") + "schema_unchecked");
    put(row->defects, defect_codes(*from.fitness));
    put(row->defect_detail, from.fitness->detail);
    if (local.in_recovery)
        row->promotion_ms = milliseconds_of(from.fitness->promotion_time);
}

void fill_slots(const MemberStatus &from, const SharedSlots &slots, MemberRow *row) {
    row->synchronizes_slots = slots.synchronizes;
    row->has_slot_digest = slots.digest.has_value();
    row->slots_copied_at = raw(slots.copied_at);
    row->slot_digest = slots.digest.value_or(0);
    row->catalog_xmin = from.self || outside_board().has_heard(from.member.id) ? slots.catalog_xmin : unknown_catalog_xmin;
    const auto add = [row](const char *code, const std::string &text) {
        put(row->reason, row->reason + std::string(row->reason[0] == '\0' ? "" : "; ") + text);
        put(row->reason_codes, row->reason_codes + std::string(row->reason_codes[0] == '\0' ? "" : ",") + code);
    };
    if (from.is_primary && !slots.lost.empty())
        add("slots_lost", "these replication slots were lost with a former primary: " + slots.lost);
    if (from.is_primary && !slots.at_risk.empty() && !slots.accepts_risk)
        add("slots_at_risk", "a failover may lose these replication slots: " + slots.at_risk);
}

// A standby that has restarted is not ready before its delay has passed, which needs no attention.
void fill_delay(MemberRow *row) {
    if (!(row->resources[Resource::apply_delay] > 0))
        return;
    const bool awaits = row->resources[Resource::awaits_apply_delay] == 1;
    put(row->reason, row->reason + std::string(row->reason[0] != '\0' ? "; " : "") + (awaits ? "delayed standby, which streams after its delay" : "delayed standby"));
    put(row->reason_codes, row->reason_codes + std::string(row->reason_codes[0] != '\0' ? "," : "") + (awaits ? "delayed,awaits_delay" : "delayed"));
    if (awaits && strcmp(row->defects, "not_ready") == 0)
        row->defects[0] = row->defect_detail[0] = '\0';
}

void fill_member(const MemberStatus &from, MemberRow *row) {
    const LocalState &local = from.report.local;
    row->id = raw(from.member.id);
    row->incarnation = raw(from.report.incarnation);
    put(row->name, from.member.name);
    put(row->kind, from.member.kind == MemberKind::witness ? "witness" : "data");
    put(row->role, to_string(from.report.role));
    put(row->liveness, to_string(from.liveness));
    put(row->peer_host, from.member.peer.host);
    put(row->postgres_host, from.member.postgres.host);
    row->peer_port = from.member.peer.port;
    row->postgres_port = from.member.postgres.port;
    row->priority = from.member.priority;
    row->voter = from.member.voter;
    row->self = from.self;
    row->is_primary = from.is_primary;
    row->in_sync_set = from.in_sync_set;
    row->fenced = from.fenced;
    row->streaming = local.streaming;
    row->position_known = local.position_known;
    row->in_recovery = local.in_recovery;
    row->term = raw(from.report.term);
    row->timeline = raw(local.position.timeline);
    row->lsn = raw(local.position.lsn);
    row->replayed_lsn = raw(local.replayed);
    row->lag_bytes = from.lag_bytes;
    row->lag_ms = from.lag_ms;
    row->last_heard_ms = from.self ? 0 : milliseconds_of(from.last_heard);
    put(row->reason, from.report.reason);
    put(row->reason_codes, from.reason_codes);
    put(row->zone, from.report.zone);
    fill_verdict(from, row);
    row->is_stalled = from.stalled_for >= std::chrono::seconds(5); // a busy disk or network may pause a stream for less
    if (row->is_stalled)
        put(row->reason_codes, row->reason_codes + std::string(row->reason_codes[0] != '\0' ? "," : "") + "stalled");
    const Outside outside = outside_of(from);
    row->archived_timeline = raw(outside.archived.timeline);
    row->archived_lsn = raw(outside.archived.lsn);
    row->checkpoint_redo = raw(outside.checkpoint_redo);
    row->http_port = outside.http_port;
    row->reserves_transactions = outside.reserves_transactions;
    fill_slots(from, outside.logical_slots, row);
    row->resources = outside.resources.older_by_ms(row->last_heard_ms);
    fill_delay(row);
}

int index_of(const Status &status, NodeId id) {
    for (std::size_t i = 0; i < status.members.size() && i < ha_members_max; i++)
        if (status.members[i].member.id == id)
            return static_cast<int>(i);
    return -1;
}

void fill_links(const Status &status, Snapshot *out) {
    for (int from = 0; from < out->member_count; from++) {
        for (const LinkReport &link : status.members[static_cast<std::size_t>(from)].report.links) {
            const int to = index_of(status, link.peer);
            if (to < 0 || out->link_count >= ha_members_max * ha_members_max)
                continue;
            LinkRow *row = &out->links[out->link_count++];
            row->from = static_cast<int16>(from);
            row->to = static_cast<int16>(to);
            row->rtt_us = link.rtt_us == 0 ? -1 : static_cast<int32>(std::min<std::uint32_t>(link.rtt_us, INT32_MAX));
            row->last_heard_ms = link.last_heard_ms == UINT32_MAX ? -1 : static_cast<int64>(link.last_heard_ms);
            row->missed = static_cast<int32>(std::min<std::uint32_t>(link.missed, INT32_MAX));
        }
    }
}

void fill_primary(const Status &status, Snapshot *out) {
    const Member *primary = status.configuration.find(status.primary);
    if (status.primary_lost || primary == nullptr)
        return;
    put(out->primary_name, primary->name);
    put(out->primary_host, primary->postgres.host);
    out->primary_port = primary->postgres.port;
}

void fill_settings(const Configuration &from, int32 *to) {
    const auto ms = [](Duration time) { return static_cast<int32>(milliseconds_of(time)); };
    std::fill_n(to, static_cast<int>(cluster_settings), setting_not_set);
    if (from.cluster == no_cluster)
        return;
    to[setting_lease_duration] = from.lease_learned ? lease_auto : ms(from.lease);
    to[setting_synchronous] = from.synchronous;
    if (from.heartbeat_interval)
        to[setting_heartbeat_interval] = ms(*from.heartbeat_interval);
    if (from.min_sync_standbys)
        to[setting_min_sync_standbys] = *from.min_sync_standbys;
    to[setting_retention_size] = from.retention_mb.value_or(setting_not_set);
    to[setting_retention_time] = from.retention_s.value_or(setting_not_set);
}

} // namespace

EventRow event_row(const Note &note) {
    EventRow row = {};
    row.length_ms = -1;
    put(row.code, note.code);
    put(row.from_role, to_string(note.from));
    put(row.to_role, to_string(note.to));
    row.term = raw(note.term);
    row.timeline = raw(note.position.timeline);
    row.lsn = raw(note.position.lsn);
    put(row.reason, note.reason);
    put(row.cause, to_string(note.cause));
    return row;
}

void fill_snapshot(const Status &status, Instant now, Snapshot *out) {
    memset(static_cast<void *>(out), 0, sizeof(*out));
    out->valid = true;
    if (status.configuration.cluster != no_cluster)
        put(out->cluster_id, to_string(status.configuration.cluster));
    out->system_identifier = status.configuration.system_identifier;
    put(out->role, to_string(status.role));
    out->term = raw(status.term);
    fill_primary(status, out);
    out->quorum = status.quorum;
    out->synchronous = status.configuration.synchronous;
    fill_settings(status.configuration, out->settings);
    out->paused = status.configuration.paused;
    out->handing_over = status.handing_over;
    out->awaits_successor = status.awaits_successor;
    out->order_holds = status.order.holds;
    put(out->order_ended, status.order.ended);
    if (const Member *ahead = status.configuration.find(status.order.ahead))
        put(out->order_ahead, ahead->name);
    out->failover_possible = status.failover_possible;
    if (const Member *successor = status.configuration.find(status.successor))
        put(out->successor, successor->name);
    out->configuration_in_force = status.configuration_in_force;
    out->config_term = raw(status.configuration.version.term);
    out->config_index = status.configuration.version.index;
    out->voters = static_cast<int32>(status.configuration.voter_count());
    out->write_quorum = status.configuration.sync.quorum;
    out->min_sync_standbys = static_cast<int32>(status.min_sync_standbys);
    out->silence_ms = static_cast<int32>(milliseconds_of(status.silence_tolerated));
    out->failover_ms = status.failover_time ? milliseconds_of(*status.failover_time) : -1;
    out->taken_ns = static_cast<uint64>(now.time_since_epoch().count());
    put(out->failover_reason, status.failover_reason);
    put(out->reason, status.reason);
    for (const MemberStatus &member : status.members) {
        if (out->member_count >= ha_members_max)
            break;
        if (member.self)
            put(out->node_name, member.member.name);
        if (member.is_primary && !member.report.zone.empty())
            out->commit_zones = status.two_zones ? 2 : 1;
        if (member.is_primary)
            put(out->slots_at_risk, outside_of(member).logical_slots.at_risk);
        if (member.self && member.fenced)
            put(out->fence_reason, status.configuration.fences.at(member.member.name));
        fill_member(member, &out->members[out->member_count++]);
    }
    fill_links(status, out);
}

void fill_passive_snapshot(const std::string &node_name, std::uint64_t system_identifier, const std::string &reason,
                           Snapshot *out) {
    memset(static_cast<void *>(out), 0, sizeof(*out));
    out->valid = true;
    put(out->node_name, node_name);
    out->system_identifier = system_identifier;
    put(out->role, to_string(Role::passive));
    put(out->failover_reason, reason);
    put(out->reason, reason);
    put(out->health, health_no_primary);
    put(out->problems, reason);
    fill_settings({}, out->settings);
    out->synchronous = false;
    out->failover_ms = -1;
    out->taken_ns = boot_now_ns();
}

} // namespace pg_ha
