// SPDX-License-Identifier: PostgreSQL
#include "pooling.hpp"

namespace pg_ha::router {

namespace {

constexpr std::size_t admissions_max = 10000;
constexpr std::size_t login_key_bytes_max = std::size_t{4} * 1024 * 1024; // of all admissions

// It bounds what no fingerprint shows, such as a changed interface under "samenet" in pg_hba.conf.
constexpr std::chrono::minutes admission_lasts{10};

constexpr std::chrono::milliseconds pool_report_interval{500};

} // namespace

Pooling::Pooling(Cluster &cluster)
    : cluster_(cluster), context_{cluster.options().pools, [this] { return now(); },
                                  [this](const std::string &database) { return is_paused(database); },
                                  std::bind_front(&Pooling::pinned_clients, this), [this] { schedule_serving(); }} {}

void Pooling::schedule_serving() {
    if (std::exchange(serving_is_scheduled_, true))
        return;
    cluster_.io().defer([this] {
        serving_is_scheduled_ = false;
        for (auto &[server, pools] : servers_)
            pools.serve();
    });
}

void Pooling::for_each_backend(
    const std::function<void(const Server &, const PoolName &, const PooledBackend &)> &visit) const {
    for (const auto &[server, pools] : servers_)
        for (const auto &[name, pool] : pools.pools())
            for (const auto &[key, group] : pool.groups)
                for (const PooledBackend &backend : group->backends)
                    visit(*server, name, backend);
}

std::uint32_t Pooling::random_number() {
    const std::string random = cluster_.io().random_bytes(sizeof(std::uint32_t));
    std::string_view bytes = random;
    std::uint32_t number = 0;
    routing::decode(bytes, number);
    return number;
}

std::uint64_t Pooling::new_cancel_key() {
    return std::uint64_t{routing::virtual_pid_bit | ++clients_ % routing::virtual_pid_bit} << 32 | random_number();
}

// ---- pinned clients ----

void Pooling::change_pin(const PoolName &name, std::uint64_t from, std::uint64_t to) {
    if (to != 0)
        pinned_clients_.emplace(name, to);
    if (from != 0)
        pinned_clients_.erase(pinned_clients_.find({name, from}));
}

std::uint32_t Pooling::pinned_clients(const PoolName &name, std::uint64_t server_start) const {
    return static_cast<std::uint32_t>(pinned_clients_.count({name, server_start}));
}

// ---- admissions ----

// The keys are hashes, so the next entry is a random one.
void Pooling::remember(const Server &server, const std::string &login, std::shared_ptr<Admission> admission) {
    const std::pair key(&server, std::hash<std::string>()(login));
    admissions_.erase(key);
    while (admissions_.size() >= admissions_max || admission_bytes_ > login_key_bytes_max) {
        const auto next = admissions_.upper_bound(key);
        admissions_.erase(next != admissions_.end() ? next : admissions_.begin());
    }
    Remembered &entry = admissions_[key];
    entry.login = login;
    entry.admission = std::move(admission);
    entry.until = now() + admission_lasts;
    entry.bytes.add(admission_bytes_, login.size());
}

std::shared_ptr<Admission> Pooling::admission(const Server &server, const std::string &login) const {
    const auto found = admissions_.find({&server, std::hash<std::string>()(login)});
    const bool is_valid = found != admissions_.end() && found->second.login == login &&
                          !found->second.admission->is_withdrawn && now() < found->second.until;
    return is_valid ? found->second.admission : nullptr;
}

// ---- refused passwords ----

void Pooling::note_refusal(const Server &server, const Identity &session, const Error &error) {
    if (refusals_.size() >= admissions_max)
        refusals_.erase(refusals_.begin());
    refusals_[session.credentials_key()][{server.number, server.term}] = error;
}

void Pooling::forget_refusals(const Identity &client) {
    if (!refusals_.empty())
        refusals_.erase(client.credentials_key());
}

const Error *Pooling::refusal(const Server &server, const Identity &session) const {
    const auto refused = refusals_.empty() ? refusals_.end() : refusals_.find(session.credentials_key());
    if (refused == refusals_.end())
        return nullptr;
    const auto found = refused->second.find({server.number, server.term});
    return found != refused->second.end() ? &found->second : nullptr;
}

// ---- the console's commands ----

void Pooling::pause(const std::string &database) {
    paused_.insert(database);
    tick();
}

void Pooling::resume(const std::string &database) {
    std::erase_if(paused_, [&database](const std::string &each) { return database.empty() || each == database; });
    tick();
}

void Pooling::reconnect(const std::string &database) {
    for (auto &[server, pools] : servers_)
        pools.retire([&database](const PoolName &name, const PooledBackend &) {
            return database.empty() || name.database == database;
        });
}

// ---- changes and time ----

void Pooling::follow_topology() {
    for (auto &entry : servers_)
        entry.second.retire([this, &server = *entry.first](const PoolName &, const PooledBackend &backend) {
            const Advice advice = cluster_.topology().advice(server, backend.group->is_read_only);
            return server.is_stale || advice == Advice::abandon ||
                   (advice == Advice::leave && server.contact != Contact::answers);
        });
}

void Pooling::report_to(const ServerPointer &server, ServerPools &pools) {
    std::string reports;
    const auto report_untracked = [&](const Group &group) {
        for (const PooledBackend &backend : group.backends)
            if (backend.is_untracked)
                put_routing(reports, routing::Untracked{backend.id});
    };
    report_untracked(*pools.unpooled());
    for (const auto &[name, pool] : pools.pools()) {
        for (const auto &[key, group] : pool.groups)
            report_untracked(*group);
        if (const PooledBackend *reporter = pool.reporter()) {
            routing::PoolReport report{reporter->id, pool.figures(now())};
            report.figures.router = router_id_;
            put_routing(reports, report);
        }
    }
    if (!reports.empty())
        cluster_.send_to(server, reports);
}

void Pooling::tick() {
    const bool reports = now() - reported_at_ >= pool_report_interval;
    reported_at_ = reports ? now() : reported_at_;
    for (auto &[server, pools] : servers_) {
        pools.tick({server->is_full, server->at_limit}, server->contact == Contact::answers);
        if (reports)
            report_to(server, pools);
    }
    std::erase_if(servers_, [](const auto &entry) { return entry.second.is_unused(); });
    if (now() - period_began_ < WorkHistory::period)
        return;
    period_began_ = now();
    work_.end_period();
    std::erase_if(admissions_, [this](const auto &entry) { return entry.second.until <= now(); });
}

} // namespace pg_ha::router
