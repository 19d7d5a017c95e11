// SPDX-License-Identifier: PostgreSQL
//
// A following site in the snapshot, from which SQL, HTTP, routers and the retention of WAL learn of it, and in the
// setting pg_ha.following. No row is a primary, so no client is ever sent to the source.
#include "following.hpp"

#include "core/address_text.hpp"
#include "core/short_text.hpp"
#include "driver/following_text.hpp"
#include "os/strings.hpp"

extern "C" {
#include "access/xlog.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

template <std::size_t size> void put_text(char (&to)[size], const std::string &from) {
    strlcpy(to, shortened(from, size - 1).c_str(), size);
}

std::vector<std::string> problems_of(const Follower &follower) {
    if (!follower.is_alive)
        return {"is unreachable"};
    std::vector<std::string> problems = {follower.problem, follower.defect};
    if (follower.problem.empty() && !follower.is_streaming && !follower.upstream.empty())
        problems.front() = "connects to " + follower.upstream;
    std::erase(problems, "");
    return problems;
}

void fill_row(const Follower &from, Lsn source_end, MemberRow *row) {
    const auto lag_of = [&](Lsn own) {
        const bool is_known = from.is_alive && source_end != Lsn::none && own != Lsn::none;
        return is_known ? static_cast<int64>(raw(source_end) - raw(std::min(own, source_end))) : -1;
    };
    row->id = raw(from.id());
    put_text(row->name, from.name);
    put_text(row->kind, "data");
    put_text(row->role, follower_role);
    put_text(row->liveness, to_string(from.is_alive ? Liveness::alive : Liveness::unreachable));
    put_text(row->peer_host, from.peer.host);
    put_text(row->postgres_host, from.postgres.host);
    row->peer_port = from.peer.port;
    row->postgres_port = from.postgres.port;
    row->http_port = from.http_port;
    row->streaming = from.is_streaming;
    row->in_recovery = true;
    row->position_known = from.position != Position{};
    row->timeline = raw(from.position.timeline);
    row->lsn = raw(from.position.lsn);
    row->replayed_lsn = raw(from.replayed);
    row->lag_bytes = lag_of(from.position.lsn);
    row->replay_lag_bytes = lag_of(from.replayed);
    row->lag_ms = row->lag_bytes < 0 ? -1 : from.lag_ms;
    row->promotion_ms = -1;
    row->has_verdict = row->can_serve = from.is_alive;
    row->resources = {};
    put_text(row->reason, from.is_streaming ? "streams from " + from.upstream : from.problem);
    put_text(row->problem, os::join(problems_of(from), "; "));
}

} // namespace

void FollowerNode::publish(Snapshot *out) const {
    SiteReport report = {self_.name, source_hosts_, site()};
    std::vector<std::string> hosts, states;
    for (const SourceHost &host : source_hosts_) {
        hosts.push_back(address_text(host.address));
        states.push_back(hosts.back() + " " + host.state);
    }
    const std::string no_stream = "no WAL arrives from the source's primary: " + os::join(states, "; ");
    out->is_following = true;
    out->site_streams = site_streams();
    out->streams_from_source = self_.streams_from_source;
    out->source_lsn = raw(end_of_source(report.servers));
    if (!out->site_streams)
        report.problems.push_back(no_stream);
    if (!restart_reason_.empty())
        report.problems.push_back(self_.name + " has to be restarted: " + restart_reason_);
    for (const Follower &follower : report.servers) {
        for (const std::string &problem : problems_of(follower))
            report.problems.push_back(follower.name + " " + problem);
        if (out->member_count == ha_members_max)
            continue;
        MemberRow &row = out->members[out->member_count++];
        fill_row(follower, Lsn{out->source_lsn}, &row);
        row.self = follower.name == self_.name;
        const Instant heard = row.self ? runtime_.now() : others_.at(follower.name).heard;
        row.last_heard_ms = heard == long_ago ? -1 : (runtime_.now() - heard) / std::chrono::milliseconds(1);
        if (row.self && !out->site_streams && row.problem[0] == '\0')
            put_text(row.problem, no_stream);
    }
    put_text(out->cluster_id, to_string(credentials_.secret.cluster));
    put_text(out->role, follower_role);
    put_text(out->reason, "this site follows " + os::join(hosts, ", "));
    put_text(out->failover_reason, out->reason);
    put_text(out->health, report.problems.empty() ? health_healthy : health_degraded);
    put_text(out->problems, os::join(report.problems, "\n"));
    static SiteText text;
    strlcpy(text.json, record_text(report).c_str(), sizeof(text.json));
    text.taken_ns = out->taken_ns;
    shared->following.write(text);
}

} // namespace pg_ha
