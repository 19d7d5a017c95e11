// SPDX-License-Identifier: PostgreSQL
#include "cluster.hpp"

#include "core/address_text.hpp"
#include "os/log.hpp"

namespace pg_ha::router {

namespace {

constexpr std::chrono::milliseconds avoid_for{5000};

} // namespace

Cluster::Cluster(Io &io, const Options &options, std::function<void()> changed)
    : dial_settings_{io, options, context_for_servers(options)}, topology_(options), changed_(std::move(changed)),
      update_timer_(io), avoid_timer_(io) {
    schedule_update();
}

void Cluster::take_options(TlsContext tls) {
    dial_settings_.tls = std::move(tls);
    topology_.take_options(dial_settings_.options);
    schedule_update();
}

// Not at once, because an update may remove the watcher that asks for it.
void Cluster::schedule_update() {
    if (!update_timer_.is_running())
        update_timer_.start({}, [this] { update(); });
}

void Cluster::update() {
    const bool advice_changed = topology_.update();
    begin_with_commits_of_primary();
    for (const bool read_only : {false, true}) {
        const Io::Clock::time_point since = outage_since(read_only).value_or(io().now());
        outages_[read_only ? 1 : 0] = topology_.choose(read_only, {}) ? std::nullopt : std::optional(since);
    }
    const std::vector<ServerPointer> &servers = topology_.servers();
    std::erase_if(watchers_, [&servers](const auto &entry) { return std::ranges::count(servers, entry.first) == 0; });
    for (const ServerPointer &server : servers) {
        watchers_.try_emplace(server, dial_settings_, topology_, server, extra_retry_delay_,
                              [this] { schedule_update(); });
        if (server->contact == Contact::answers && server->cluster != topology_.cluster() &&
            foreign_clusters_.size() < servers.size() && foreign_clusters_.insert(server->cluster).second)
            write_log(LogLevel::warning, address_text(server->address),
                      "this server belongs to another cluster, and is not used\nHINT: List only the current members "
                      "in --hosts. After a restore, over half of the entries must answer.");
    }
    const std::string primary = topology_.primary() ? topology_.primary()->name : "";
    if (std::exchange(logged_primary_, primary) != primary)
        write_log(LogLevel::info, "", primary.empty() ? "no primary is known" : "the primary is \"" + primary + "\"");
    log_unmatched_option();
    if (advice_changed)
        changed_();
}

// Such an option has no other sign than reads that go elsewhere.
void Cluster::log_unmatched_option() {
    const std::string_view option = topology_.unmatched_option();
    if (option == logged_option_)
        return;
    logged_option_ = option;
    if (!option.empty())
        write_log(LogLevel::warning, "",
                  "no member matches " + std::string(option) +
                      "\nHINT: Compare it with the members' pg_ha.tags or pg_ha.zone.");
}

// A position means nothing in another cluster, such as one after pg_upgrade.
void Cluster::begin_with_commits_of_primary() {
    if (cluster_of_commit_ == topology_.cluster())
        return;
    const ServerPointer &primary = topology_.primary();
    newest_commit_ = primary ? routing::Position{primary->timeline, 0, primary->visible_lsn} : routing::Position();
    cluster_of_commit_ = primary ? topology_.cluster() : "";
}

std::optional<Address> Cluster::address_of(const ServerPointer &server) const {
    const auto watcher = watchers_.find(server);
    return watcher == watchers_.end() ? std::nullopt : std::optional(watcher->second.address());
}

void Cluster::send_to(const ServerPointer &server, std::string &messages) {
    if (const auto watcher = watchers_.find(server); watcher != watchers_.end())
        watcher->second.send(messages);
}

void Cluster::avoid(const ServerPointer &server) {
    if (std::exchange(server->is_avoided, true))
        return;
    schedule_update();
    avoid_timer_.start(avoid_for, [this] {
        for (const ServerPointer &each : topology_.servers())
            each->is_avoided = false;
        schedule_update();
    });
}

// For a client that may not be authenticated, so it names no address.
std::string Cluster::describe_problems() const {
    const auto answering = std::ranges::count(topology_.servers(), Contact::answers, &Server::contact);
    return std::to_string(answering) + " of " + std::to_string(topology_.servers().size()) +
           " members answer the router, and " + (topology_.primary() ? "one" : "none") + " of them takes writes.";
}

} // namespace pg_ha::router
