// SPDX-License-Identifier: PostgreSQL
#include "world.hpp"

#include "os/log.hpp"
#include "process.hpp"

namespace pg_ha::router::sim {

namespace {

// After the last fault, the members return within 4 s. The router then serves the queue that has built up.
constexpr Duration settling_time = 6s;

// It exceeds each wait that is part of the design, such as the 5 s before the reserve opens.
constexpr std::chrono::seconds long_timeout{30};

Network *logging_network = nullptr;

class World {
public:
    World(std::uint64_t seed, bool is_verbose) : network_(seed, is_verbose) {
        logging_network = &network_;
        for (const std::string name : {"a", "b"}) {
            Role &role = database_.roles[name] = {.oid = static_cast<std::uint32_t>(name[0])};
            if (!network_.one_in(3))
                database_.set_password(role, name);
        }
        site_.consistent_ports = {Port::write, Port::split};
        if (options_.read_your_writes)
            site_.consistent_ports.insert(Port::read);
        for (const auto &[workload, login] : plans_)
            applications_.emplace_back(site_, workload, login, is_gentle_);
        tick();
    }

    RunResult run() {
        const Time faults_end = network_.now() + 1s + network_.up_to(4s);
        const Duration interval = network_.one_of<Duration>({300ms, 1s, 3s});
        while (run_until(std::min(faults_end, network_.now() + network_.up_to(2 * interval))) &&
               network_.now() < faults_end)
            is_gentle_ ? change_role_or_options() : inject_fault();
        end_faults();
        if (!network_.one_in(8))
            std::ranges::for_each(applications_, &Application::rest);
        run_for(settling_time);
        for (Application &application : applications_)
            application.expect_service();
        const auto are_finished = [this] { return std::ranges::all_of(applications_, &Application::is_finished); };
        for (const Time end = network_.now() + 2 * long_timeout;
             !are_finished() && network_.now() < end && run_for(100ms);)
            continue;
        network_.require(are_finished(), "once the faults have ended, each client is served");
        check_end();
        // This comes last, so it is reported only if the sessions that have ended for it have harmed no other.
        network_.require(!counters_.sessions_ended.contains("internal_error"), invariants_rule);
        return {network_.violation(), network_.digest(), site_.ledger.acknowledged.size(), std::move(counters_)};
    }

private:
    using Plans = std::vector<std::pair<Workload, Login>>;

    // ---- what a seed draws ----

    Options draw_options() {
        Options options;
        options.split_port = 1;
        options.ssl_mode = SslMode::disable;
        options.connections_max = 1000;
        for (std::uint16_t port = 1; port <= 3; port++)
            if (port == 1 || !network_.one_in(4))
                options.hosts.push_back({port == 2 ? "db2" : "127.0.0.1", port});
        if (!is_gentle_ && network_.one_in(20)) {
            network_.lookup_delay = 5s; // the first name server is down
            options.hosts = {{"db1", 1}, {"db2", 2}, {"db3", 3}};
        } else if (!is_gentle_ && network_.one_in(20)) {
            network_.status_delay = 4s;
        }
        options.reads.lag_bytes_max = 1000;
        options.read_your_writes = network_.one_in(2);
        options.split_asks_primary = network_.one_in(2);
        options.wait_timeout = options.login_timeout = network_.one_in(4) ? 2s : long_timeout;
        options.pools = {.pools_by_default = !network_.one_in(5),
                         .size = 1 + network_.below(3),
                         .min_size = network_.one_in(5) ? 1U : 0U,
                         .reserve = network_.one_in(5) ? 1U : 0U,
                         .queue_timeout = network_.one_in(4) && !is_gentle_ ? 2s : long_timeout,
                         .idle_timeout = network_.one_of({0s, 1s, 600s}),
                         .lifetime = network_.one_of({0s, 2s, 3600s})};
        if (network_.one_in(6))
            options.pools.sizes[{"*", "b"}] = options.pools.pools_by_default ? 0 : 2;
        return options;
    }

    Plans draw_applications() {
        const std::size_t roles = 1 + network_.below(2);
        const std::size_t groups = 1 + network_.below(3);
        const std::size_t ports = 1 + network_.below(7); // a bit for each
        const auto draw_login = [&](bool writes) {
            std::size_t port = network_.below(3);
            while ((ports >> port & 1) == 0)
                port = network_.below(3);
            const bool is_unfit = writes && static_cast<Port>(port) == Port::read;
            return Login{network_.below(roles) == 0 ? "a" : "b", std::to_string(network_.below(groups)),
                         is_unfit ? Port::write : static_cast<Port>(port)};
        };
        Plans plans;
        for (std::size_t i = network_.below(8); i < 8; i++)
            plans.emplace_back(network_.one_of({Workload::worker, Workload::worker, Workload::idler, Workload::probe}),
                               draw_login(false));
        if (options_.pools.size > 1 && network_.one_in(3))
            plans.emplace_back(Workload::nested, draw_login(true));
        if (network_.one_in(6))
            plans.emplace_back(Workload::asyncpg, draw_login(false));
        if (!is_gentle_ && network_.one_in(5))
            plans.emplace_back(Workload::impatient, draw_login(true));
        if (!is_gentle_ && network_.one_in(6))
            plans.emplace_back(Workload::contender, draw_login(true));
        if (!is_gentle_ && network_.one_in(6))
            plans.insert(plans.end(), 2 + network_.below(3), {Workload::migration, draw_login(true)});
        if (!is_gentle_ && network_.one_in(4))
            plans.emplace_back(Workload::leader, draw_login(true));
        return plans;
    }

    [[nodiscard]] bool has_workload(Workload workload) const {
        return std::ranges::count(plans_, workload, &Plans::value_type::first) > 0;
    }

    // A server that is too small for its clients' direct connections is drawn only if all of them share a pool.
    std::size_t draw_max_connections() {
        const bool all_are_pooled = options_.pools.pools_by_default && options_.pools.sizes.empty();
        if (!all_are_pooled || has_workload(Workload::migration) || is_gentle_ || network_.one_in(2))
            return 100;
        options_.pools.backends_max = network_.one_in(2) ? 3 : 0;
        return 5;
    }

    // ---- faults ----

    void inject_fault() {
        Member &member = network_.one_in(2) && database_.primary != nullptr ? *database_.primary
                                                                            : database_.members[network_.below(3)];
        const std::size_t kind = network_.below(9);
        network_.trace("fault", "kind " + std::to_string(kind) + " on member " + std::to_string(member.port));
        if (kind <= 2 && std::ranges::all_of(database_.members, &Member::is_up))
            database_.stop(member, static_cast<Database::Stop>(kind), network_.up_to(2s));
        else if (kind == 3)
            member.host.unreachable_until =
                std::max(member.host.unreachable_until, network_.now() + network_.up_to(4s));
        else if (kind == 4)
            member.replay_paused_until = network_.now() + network_.up_to(1s);
        else if (kind >= 7)
            change_role_or_options();
        if (member.host.unreachable_until > network_.now() + 1500ms)
            std::ranges::for_each(member.processes, &Process::note_long_partition);
        for (Process &process : member.processes)
            if ((kind == 5 || kind == 6) && process.is_backend() && network_.one_in(2))
                kind == 5 ? process.break_connection() : process.terminate();
    }

    void change_role_or_options() {
        const std::string name = network_.one_in(4) ? "b" : "a";
        Role &role = database_.roles.at(name);
        const std::size_t kind = network_.below(is_gentle_ ? 4 : 6);
        network_.trace("fault", "change " + std::to_string(kind) + " of role " + name);
        if (kind <= 1)
            changed_roles_.insert(name);
        if (kind == 1)
            for (Application &application : applications_)
                for (const auto &[number, driver] : application.connections())
                    if (driver)
                        driver->must_continue = false;
        if (kind <= 1 && is_gentle_ && !has_workload(Workload::nested))
            survival_timer_.start(300ms, [this] { mark_sessions_that_must_continue(); });
        if (kind == 0 && !role.password.empty()) {
            database_.set_password(role, role.password + (network_.one_in(2) ? "" : "2"));
        } else if (kind == 1) {
            role.connection_limit = network_.one_of<std::size_t>({0, 2, SIZE_MAX});
            role.version++;
        } else if (kind == 2) {
            for (Member &member : database_.members) {
                member.reloads++;
                std::ranges::for_each(member.processes, &Process::reload);
            }
        } else if (kind == 3) {
            options_.pools.size = (options_.pools.size > 1 ? 2 : 1) + network_.below(2);
            largest_pool_size_ = std::max(largest_pool_size_, options_.pools.size);
            cluster_.take_options(nullptr);
        } else if (kind == 4) {
            pooling_.is_paused("") ? pooling_.resume("") : pooling_.pause("");
        } else if (kind == 5) {
            pooling_.reconnect("");
        }
    }

    // By now, each backend has exited that the router had closed before the change.
    void mark_sessions_that_must_continue() {
        for (Application &application : applications_) {
            for (const auto &[number, driver] : application.connections()) {
                if (!driver || !driver->is_logged_in() || driver->login().port != Port::write)
                    continue;
                const Role &role = database_.roles.at(driver->login().role);
                const auto could_serve = [&own = *driver](const Process &each) {
                    return each.role_name() == own.login().role &&
                           each.could_serve(own.login().options, own.secret_version());
                };
                if (role.connection_limit == 0 || driver->secret_version() != role.secret_version)
                    driver->must_continue |= std::ranges::any_of(database_.primary->processes, could_serve);
            }
        }
    }

    void end_faults() {
        network_.trace("fault", "the faults end");
        for (auto &[name, role] : database_.roles)
            role.version += std::exchange(role.connection_limit, SIZE_MAX) != SIZE_MAX ? 1 : 0;
        std::ranges::for_each(applications_, &Application::restart_if_stuck);
        pooling_.resume("");
        options_.wait_timeout = options_.login_timeout = options_.pools.queue_timeout = long_timeout;
    }

    // ---- running and checking ----

    void tick() {
        tick_timer_.start(Clients::tick_interval, [this] { tick(); });
        clients_.tick();
    }

    // Both return false after a violation.
    bool run_for(Duration time) { return run_until(network_.now() + time); }
    bool run_until(Time end) {
        while (network_.now() < end && network_.violation().empty()) {
            network_.turn();
            check_turn();
        }
        return network_.violation().empty();
    }

    void check_turn() {
        const bool knows_primary = cluster_.topology().primary() != nullptr;
        network_.require(knows_primary || !knew_primary_ || !is_gentle_, "the router keeps a healthy primary");
        knew_primary_ = knows_primary;
        for (; checked_commits_ < database_.confirmed; checked_commits_++)
            for (const std::string &row : database_.wal[checked_commits_].rows)
                network_.require(rows_.insert(row).second, "no row is written twice");
        for (const Member &member : database_.members)
            for (const auto &[name, role] : database_.roles)
                check_pool_size(member, name);
    }

    // Backends that cannot be replaced do not count toward the size.
    void check_pool_size(const Member &member, const std::string &role) {
        const auto busy = std::ranges::count_if(member.processes, [&role](const Process &each) {
            return each.is_busy_and_shared() && each.is_pooled() && each.role_name() == role;
        });
        const std::size_t size = role == "b" && !options_.pools.sizes.empty() ? 2 : largest_pool_size_;
        network_.require(static_cast<std::size_t>(busy) <= size + options_.pools.reserve ||
                             changed_roles_.contains(role),
                         "no more of a pool's processes work at a time than its size allows");
    }

    void check_end() {
        for (Application &application : applications_)
            application.disconnect();
        database_.release_blocked_lock();
        options_.pools.min_size = 0;
        run_for(3s);
        for (const std::string &row : site_.ledger.acknowledged)
            network_.require(rows_.contains(row), "each acknowledged row exists");
        for (const std::string &row : site_.ledger.failed)
            network_.require(!rows_.contains(row), "no row exists whose client was told of a rollback");
        network_.require(clients_.empty(), "the router forgets each client that has disconnected");
        for (const Member &member : database_.members)
            network_.require(std::ranges::none_of(member.processes, &Process::is_backend),
                             "no backend outlives all clients");
        for (const ServerPointer &server : cluster_.topology().servers())
            network_.require(server->read_sessions + server->write_sessions == 0,
                             "no server counts a session that has ended");
    }

    Network network_;

    // In a gentle run, no fault and no client costs a pool a backend.
    bool is_gentle_ = network_.one_in(4);
    Options options_ = draw_options();
    std::size_t largest_pool_size_ = options_.pools.size;
    Plans plans_ = draw_applications();
    Database database_{network_, draw_max_connections()};

    Cluster cluster_{network_, options_, [this] { clients_.follow_topology(); }};
    Pooling pooling_{cluster_};
    Counters counters_;
    ClientContext context_{options_, cluster_, pooling_, counters_};
    Clients clients_{context_};
    Timer tick_timer_{network_};

    Site site_{
        network_, database_, {}, [this](auto socket, Port port) { clients_.accept(std::move(socket), port); }, {}};
    std::list<Application> applications_;
    std::set<std::string> changed_roles_;
    Timer survival_timer_{network_};
    std::set<std::string> rows_;
    std::size_t checked_commits_ = 0;
    bool knew_primary_ = false;
};

} // namespace

RunResult run_seed(std::uint64_t seed, bool is_verbose) { return World(seed, is_verbose).run(); }

} // namespace pg_ha::router::sim

// It takes the place of the function in os/log.cpp, which the linker then leaves out.
void pg_ha::write_log(LogLevel /*level*/, const std::string &source, const std::string &text) {
    router::sim::logging_network->trace("log", source + " " + text);
}
