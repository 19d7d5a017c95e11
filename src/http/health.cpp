// SPDX-License-Identifier: PostgreSQL
//
// A table of paths and one function for each question.  Where a member does not know, the answer is what keeps
// clients where they can work: no for the primary, yes for a standby whose lag nobody can tell.
#include "health.hpp"

#include "core/fitness.hpp"
#include "core/tags.hpp"

#include <boost/algorithm/string/split.hpp>

#include <algorithm>

namespace pg_ha {

namespace {

using Query = std::map<std::string, std::string>;

std::string parameter(const Query &query, const char *name) {
    const auto it = query.find(name);
    return it == query.end() ? std::string() : it->second;
}

// This server's last verdict counts even if the node worker has stopped reporting since.  Null: it has none.
const MemberRow *own_verdict(const HttpView &view) {
    const MemberRow *self = view.first(&MemberRow::self);
    return self != nullptr && self->has_verdict ? self : nullptr;
}

bool serves_clients(const MemberRow &member) {
    return member.has_verdict && member.can_serve && !member.fenced;
}

// A verdict must not take the last usable member out of a load balancer. A primary that has a better member resigns.
bool can_serve(const HttpView &view) {
    const MemberRow *verdict = own_verdict(view);
    if (view.leads || verdict == nullptr || verdict->can_serve)
        return true;
    for (const std::string &code : defects_of(*verdict))
        if (const std::optional<Defect> defect = defect_with_code(code); defect && is_down({.defects = bit_of(*defect)}))
            return false;
    return std::ranges::none_of(view.members, [](const MemberRow &other) { return other.in_recovery && serves_clients(other); });
}

bool is_up(const HttpView &view) {
    return view.state == ServerState::running && can_serve(view);
}

// How much WAL of the primary this server has not replayed, or not received.  0 where there is no primary to compare
// with.
std::uint64_t behind(const HttpView &view, bool received) {
    const MemberRow *self = view.first(&MemberRow::self);
    const MemberRow *primary = view.first(&MemberRow::is_primary);
    if (self != nullptr && view.is_following)
        return static_cast<std::uint64_t>(std::max<std::int64_t>(received ? self->lag_bytes : self->replay_lag_bytes, 0));
    if (self == nullptr || primary == nullptr)
        return 0;
    const std::uint64_t here = received ? self->received() : self->replayed_lsn;
    return primary->received() > here ? primary->received() - here : 0;
}

// Tags that the request asks for.
bool tags_match(const Query &query, const Tags &tags) {
    return std::all_of(query.begin(), query.end(), [&tags](const auto &wanted) {
        if (!wanted.first.starts_with("tag_"))
            return true;
        const std::string *value = find_tag(tags, std::string_view(wanted.first).substr(4));
        return value != nullptr && *value == wanted.second;
    });
}

bool is_primary(const Query &, const HttpView &view) {
    return view.leads;
}

// A delayed standby is only for those who ask for one.
bool is_readable(const Query &query, const HttpView &view) {
    return is_up(view) && view.readable && (!has_tag(view.tags, "delayed") || parameter(query, "tag_delayed") == *find_tag(view.tags, "delayed"));
}

bool takes_reads(const Query &query, const HttpView &view) {
    const std::string state = parameter(query, "replication_state");
    const std::optional<std::uint64_t> lag_max = parse_size(parameter(query, "lag"));
    return is_readable(query, view) && view.in_recovery && !has_tag(view.tags, "noloadbalance") &&
           (state.empty() || state == replication_state(view)) &&
           (!lag_max || (view.known && behind(view, false) <= *lag_max)) && tags_match(query, view.tags);
}

bool takes_reads_as(const Query &query, const HttpView &view, SyncKind kind) {
    const MemberRow *self = view.first(&MemberRow::self);
    return self != nullptr && sync_kind(view, *self) == kind && takes_reads(query, view);
}

bool is_sync(const Query &query, const HttpView &view) {
    return takes_reads_as(query, view, SyncKind::every);
}
bool is_quorum(const Query &query, const HttpView &view) {
    return takes_reads_as(query, view, SyncKind::quorum);
}
bool is_async(const Query &query, const HttpView &view) {
    return takes_reads_as(query, view, SyncKind::none);
}

template <bool (*standby)(const Query &, const HttpView &)> bool or_primary(const Query &query, const HttpView &view) {
    if (view.leads)
        return tags_match(query, view.tags);
    const MemberRow *verdict = own_verdict(view);
    const bool has_better_member = verdict != nullptr && !verdict->can_serve && std::ranges::any_of(view.members, serves_clients);
    return !has_better_member && standby(query, view);
}

bool is_standby_leader(const Query &, const HttpView &view) {
    return view.known && view.streams_from_source;
}

bool is_running(const Query &query, const HttpView &view) {
    return is_up(view) && tags_match(query, view.tags);
}

// A failed liveness probe restarts the server.  That ends a hang of the postmaster, but fixes no disk or firewall.
bool lives(const Query &, const HttpView &view) {
    const MemberRow *verdict = own_verdict(view);
    const bool hangs = verdict != nullptr && std::ranges::count(defects_of(*verdict), "postmaster_hangs") > 0;
    return view.paused || (view.lives && !hangs);
}

// A disruption budget counts pods, and so misses a stopped member whose pod no longer exists.
bool lacks_spare_vote(const Query &query, const HttpView &view) {
    if (view.members.size() <= parse_size(parameter(query, "spare_vote_above")).value_or(UINT64_MAX))
        return false;
    const auto votes = std::ranges::count_if(view.members, [](const MemberRow &m) { return m.voter && (m.self || m.has_liveness("alive")); });
    return votes - 1 <= view.voters / 2;
}

bool is_ready(const Query &query, const HttpView &view) {
    if (lacks_spare_vote(query, view))
        return false;
    if (view.leads)
        return true;
    const std::uint64_t lag_max = parse_size(parameter(query, "lag")).value_or(view.lag_max);
    const bool is_current = replication_state(view) == "streaming" || (view.is_following && !view.site_streams);
    return is_readable(query, view) && view.known && is_current &&
           behind(view, parameter(query, "mode") == "write") <= lag_max;
}

struct Question {
    std::string_view path;
    bool (*answer)(const Query &, const HttpView &);
};

constexpr Question questions[] = {
    {"/", is_primary},
    {"/primary", is_primary},
    {"/master", is_primary},
    {"/read-write", is_primary},
    {"/leader", is_primary},
    {"/standby-leader", is_standby_leader},
    {"/standby_leader", is_standby_leader},
    {"/replica", takes_reads},
    {"/read-only", or_primary<takes_reads>},
    {"/sync", is_sync},
    {"/synchronous", is_sync},
    {"/read-only-sync", or_primary<is_sync>},
    {"/read-only-synchronous", or_primary<is_sync>},
    {"/quorum", is_quorum},
    {"/read-only-quorum", or_primary<is_quorum>},
    {"/async", is_async},
    {"/asynchronous", is_async},
    {"/health", is_running},
    {"/healthz", is_running},
    {"/liveness", lives},
    {"/readiness", is_ready},
};

} // namespace

std::vector<std::string> defects_of(const MemberRow &member) {
    std::vector<std::string> codes;
    if (member.defects[0] != '\0')
        boost::split(codes, std::string(member.defects), [](char c) { return c == ','; });
    return codes;
}

SyncKind sync_kind(const HttpView &view, const MemberRow &member) {
    if (!view.synchronous || !member.in_sync_set || member.is_primary)
        return SyncKind::none;
    const auto set =
        std::count_if(view.members.begin(), view.members.end(), [](const MemberRow &m) { return m.in_sync_set; });
    return view.write_quorum >= static_cast<std::uint32_t>(set) ? SyncKind::every : SyncKind::quorum;
}

std::string replication_state(const HttpView &view) {
    const MemberRow *self = view.first(&MemberRow::self);
    if (!view.in_recovery || self == nullptr)
        return "";
    return self->streaming ? "streaming" : view.has_archive ? "in archive recovery"
                                                            : "";
}

std::optional<bool> health(const HttpRequest &request, const HttpView &view) {
    for (const Question &question : questions)
        if (request.path == question.path)
            return question.answer(request.query, view);
    return std::nullopt;
}

} // namespace pg_ha
