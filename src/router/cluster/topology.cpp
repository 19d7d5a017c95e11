// SPDX-License-Identifier: PostgreSQL
#include "topology.hpp"

#include <algorithm>
#include <utility>

namespace pg_ha::router {

namespace {

constexpr std::size_t peers_max = 64;
constexpr std::size_t discovered_servers_max = 256;

std::int64_t lag_reported_by(const Server &reporter, const Server &standby) {
    const auto entry = reporter.peers.find(standby.name);
    return entry == reporter.peers.end() ? -1 : entry->second.lag_bytes;
}

bool is_alive_for(const Server &reporter, const Server &other) {
    const auto entry = reporter.peers.find(other.name);
    return entry != reporter.peers.end() && entry->second.alive;
}

// A delayed standby never reports that it takes reads. It lists its tag "delayed" only while it can serve them.
bool wants_delay(const ReadPolicy &policy) {
    const auto tag = policy.tags.find("delayed");
    return tag != policy.tags.end() && tag->second != "false";
}

} // namespace

void Topology::take_options(const Options &options) {
    policy_ = options.reads;
    reads_need_commits_ = options.read_your_writes;
    for (const Endpoint &address : options.hosts)
        if (std::ranges::count(servers_, address, &Server::address) == 0)
            servers_.push_back(std::make_shared<Server>(Server{address, ++servers_added_}));
    for (const ServerPointer &server : servers_)
        server->is_listed = std::ranges::count(options.hosts, server->address) > 0;
}

routing::TlsRules Topology::tls_rules() const {
    routing::TlsRules rules;
    for (const ServerPointer &server : servers_)
        if (primary_ ? server == primary_ : server->cluster == cluster_)
            routing::decode_fields(server->tls_rules, rules);
    return rules;
}

void Topology::take_status(Server &server, std::string_view cluster, const routing::Status &status) const {
    std::size_t matching_tags = 0;
    std::string_view rest = status.tags;
    for (routing::NamedValue tag; routing::decode(rest, tag);)
        if (const auto wanted = policy_.tags.find(tag.name);
            wanted != policy_.tags.end() && wanted->second == tag.value)
            matching_tags++;
    server.contact = Contact::answers;
    server.cluster = cluster;
    server.name = status.name;
    server.term = status.term;
    server.takes_writes = status.takes_writes;
    server.has_tags = matching_tags == policy_.tags.size();
    server.takes_reads = (status.takes_reads || wants_delay(policy_)) && server.has_tags;
    server.in_own_zone = !policy_.zone.empty() && status.zone == policy_.zone;
    server.is_full = status.is_full;
    server.at_limit = status.at_limit;
    server.timeline = status.timeline;
    server.flushed_lsn = status.flushed_lsn;
    server.visible_lsn = std::max(status.flushed_lsn, status.newest_commit);
    server.tls_rules.clear();
    routing::encode_fields(server.tls_rules, status.tls);
    server.peers.clear();
    rest = status.members;
    for (routing::ListedMember each; server.peers.size() < peers_max && routing::decode(rest, each);)
        server.peers.emplace(each.name, Server::Peer{{std::string(each.host), each.port}, each.alive, each.lag_bytes});
}

// A wrong entry in --hosts must not lead clients into another cluster. The cluster changes only if most entries do, as
// after a restore.
void Topology::choose_cluster() {
    std::map<std::string, std::size_t> votes;
    for (const ServerPointer &server : servers_)
        if (server->is_listed && server->contact == Contact::answers)
            votes[server->cluster]++;
    const auto listed = static_cast<std::size_t>(std::ranges::count(servers_, true, &Server::is_listed));
    for (const auto &[cluster, count] : votes) {
        if (cluster != cluster_ && (cluster_.empty() || 2 * count > listed)) {
            cluster_ = cluster;
            primary_term_ = 0;
        }
    }
}

// An address in --hosts is preferred, since the one that a member advertises may not be reachable from here.
void Topology::discover() {
    const Server *newest = nullptr;
    for (const ServerPointer &server : servers_)
        if (counts(*server) && !server->peers.empty() &&
            (newest == nullptr ||
             std::pair(server->term, server->takes_writes) > std::pair(newest->term, newest->takes_writes)))
            newest = server.get();
    if (newest == nullptr)
        return;
    std::vector<Endpoint> wanted;
    for (const auto &peer : newest->peers) {
        const auto is_this_member = [this, &peer](const ServerPointer &server) {
            return server->is_listed &&
                   (server->address == peer.second.address || (server->name == peer.first && counts(*server)));
        };
        if (std::ranges::none_of(servers_, is_this_member) && peer.second.address.port != 0)
            wanted.push_back(peer.second.address);
    }
    std::erase_if(servers_, [&wanted](const ServerPointer &server) {
        server->is_stale = !server->is_listed && std::erase(wanted, server->address) == 0;
        const bool is_unused = server->is_stale && server->write_sessions + server->read_sessions == 0;
        if (is_unused)
            server->contact = Contact::none;
        return is_unused;
    });
    for (const Endpoint &address : wanted)
        if (servers_.size() < discovered_servers_max)
            servers_.push_back(std::make_shared<Server>(Server{address, ++servers_added_}));
}

// A standby that is cut off knows no lag, so the primary's report counts too. One that lags returns at half the limit.
std::vector<ServerPointer> Topology::fit_standbys() {
    std::vector<ServerPointer> fit;
    for (const ServerPointer &server : servers_) {
        const std::int64_t lag =
            std::max(lag_reported_by(*server, *server), primary_ ? lag_reported_by(*primary_, *server) : -1);
        server->lags = !wants_delay(policy_) && lag > policy_.lag_bytes_max / (server->lags ? 2 : 1);
        if (counts(*server) && server->takes_reads && !server->lags && !server->is_avoided && !server->is_stale &&
            (!primary_ || is_alive_for(*primary_, *server)))
            fit.push_back(server);
    }
    if (std::ranges::any_of(fit, &Server::in_own_zone))
        std::erase_if(fit, [](const ServerPointer &server) { return !server->in_own_zone; });
    return fit;
}

std::string_view Topology::unmatched_option() const {
    if (!std::ranges::all_of(servers_, [this](const ServerPointer &server) { return counts(*server); }))
        return "";
    if (std::ranges::none_of(servers_, &Server::has_tags))
        return "--tag";
    return !policy_.zone.empty() && std::ranges::none_of(servers_, &Server::in_own_zone) ? "--zone" : "";
}

bool Topology::expects_first_primary() const {
    const auto is_untried = [](const ServerPointer &server) { return server->name.empty() && !server->has_failed; };
    return !primary_ && primary_term_ == 0 && std::ranges::any_of(servers_, is_untried);
}

// A short silence may be this router's own overload.
bool Topology::is_dead(const Server &server) const {
    if (server.contact == Contact::long_silent)
        return true;
    return server.contact == Contact::silent && std::ranges::any_of(servers_, [&](const ServerPointer &other) {
               return counts(*other) && !is_alive_for(*other, server);
           });
}

bool Topology::is_confirmed_primary(const Server &server) const {
    const auto confirms = [&](const ServerPointer &other) {
        return counts(*other) && other->name != server.name && other->term == server.term &&
               is_alive_for(*other, server);
    };
    return primary_ && server.name == primary_->name && std::ranges::any_of(servers_, confirms);
}

// A member that only this router cannot reach may be that primary.
bool Topology::may_have_new_primary(const Server *former, std::uint32_t term) const {
    const auto is_hidden = [&](const ServerPointer &server) {
        const auto misses = [&](const ServerPointer &other) {
            return counts(*other) && !is_alive_for(*other, *server);
        };
        return server.get() != former && server->contact != Contact::answers && std::ranges::none_of(servers_, misses);
    };
    return (primary_ && primary_->term != term) || std::ranges::any_of(servers_, is_hidden);
}

bool Topology::update() {
    choose_cluster();
    discover();
    ServerPointer primary;
    for (const ServerPointer &server : servers_) {
        // Two entries may lead to one member, and the first then stays the primary.
        if (counts(*server) && !server->is_stale && server->takes_writes && server->term >= primary_term_ &&
            (!primary || server->term > primary->term || server == primary_)) {
            primary = server;
            primary_term_ = server->term;
        }
    }
    bool changed = std::exchange(primary_, primary) != primary;
    std::vector<ServerPointer> readers = fit_standbys();
    // A router that has just started learns the newest commit from the primary.
    if (reads_need_commits_ && expects_first_primary())
        readers.clear();
    if (readers.empty() && primary_)
        readers.push_back(primary_);
    std::map<const Server *, Contact> dead;
    for (const ServerPointer &server : servers_)
        if (is_dead(*server))
            dead.emplace(server.get(), server->contact);
    changed = changed || readers != read_servers_ || dead != dead_;
    read_servers_ = std::move(readers);
    dead_ = std::move(dead);
    return changed;
}

bool Topology::has_planned_outage(std::chrono::steady_clock::time_point now) const {
    return std::ranges::any_of(servers_, [&](const ServerPointer &server) {
        return server->cluster == cluster_ && now < server->outage_until;
    });
}

ServerPointer Topology::choose(bool read_only, const std::set<const Server *> &refused) const {
    const auto load = [](const Server &server) { return std::pair(server.is_full, server.read_sessions); };
    ServerPointer best;
    if (read_only)
        for (const ServerPointer &server : read_servers_)
            if (!refused.contains(server.get()) && (!best || load(*server) < load(*best)))
                best = server;
    return best || refused.contains(primary_.get()) ? best : primary_;
}

Advice Topology::advice(const Server &server, bool read_only) const {
    if (server.contact == Contact::long_silent)
        return Advice::abandon;
    if (!read_only)
        return primary_ && primary_->name != server.name ? Advice::abandon : Advice::stay;
    if (dead_.contains(&server))
        return Advice::abandon;
    const bool is_wanted = std::ranges::count(read_servers_, &server, &ServerPointer::get) > 0;
    return is_wanted || read_servers_.empty() ? Advice::stay : Advice::leave;
}

} // namespace pg_ha::router
