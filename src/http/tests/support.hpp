// SPDX-License-Identifier: PostgreSQL
//
// A cluster of three as one of its members tells it.
#pragma once

#include "http/answer.hpp"

namespace pg_ha {

template <std::size_t size> void set_text(char (&field)[size], const std::string &text) {
    field[text.copy(field, size - 1)] = '\0';
}

inline MemberRow member(const std::string &name, std::uint64_t position) {
    MemberRow member = {};
    set_text(member.name, name);
    set_text(member.role, "standby");
    set_text(member.liveness, "alive");
    set_text(member.postgres_host, name + ".example");
    member.postgres_port = 5432;
    member.voter = member.in_sync_set = member.streaming = member.in_recovery = member.position_known = true;
    member.timeline = 3;
    member.lsn = member.replayed_lsn = position;
    member.lag_bytes = member.lag_ms = member.last_heard_ms = member.promotion_ms = member.replay_lag_bytes = -1;
    return member;
}

inline void give_verdict(MemberRow &member, bool can_serve, const std::string &defects = "") {
    member.has_verdict = true;
    member.can_serve = can_serve;
    set_text(member.defects, defects);
}

// As paris sees it: a standby with all that london, the primary, has.
inline HttpView standby_view() {
    HttpView view;
    view.state = ServerState::running;
    view.readable = view.lives = view.known = view.quorum = view.synchronous = view.failover_possible = true;
    view.node_name = "paris";
    view.cluster_id = "c1";
    view.primary_name = "london";
    view.role = "standby";
    view.term = 3;
    view.voters = 3;
    view.write_quorum = 2;
    view.lag_max = 1000;
    view.members = {member("london", 10000), member("paris", 10000), member("rome", 10000)};
    view.members[0].is_primary = true;
    view.members[0].streaming = view.members[0].in_recovery = false;
    view.members[1].self = true;
    return view;
}

inline HttpView primary_view() {
    HttpView view = standby_view();
    view.leads = true;
    view.in_recovery = false;
    view.node_name = "london";
    view.role = "primary";
    view.members[0].self = true;
    view.members[1].self = false;
    return view;
}

class FixedSource final : public HttpSource {
public:
    explicit FixedSource(HttpView view) : view_(std::move(view)) {}
    const HttpView &look() override { return view_; }
    std::vector<HistoryEntry> history() override {
        return {{1, 0x4000060, "no recovery target specified", 0, ""}, {2, 0x5000060, "x", 86400.5, "london"}};
    }
    std::vector<ServerEvent> events(std::size_t) override {
        return {{7, 86400123456, "role", "elected", "standby", "primary", 3, 3, 0x10, "", "", -1}};
    }

private:
    HttpView view_;
};

} // namespace pg_ha
