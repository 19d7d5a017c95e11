// SPDX-License-Identifier: PostgreSQL
#include "connection_probes.hpp"

#include "core/node_rejoin.hpp"
#include "os/signals_blocked.hpp"

#include <algorithm>
#include <thread>

namespace pg_ha {

namespace {

using ProbeClock = std::chrono::steady_clock;

constexpr std::size_t peers_probed = 2;
static_assert(peers_probed + 1 <= connection_probes_max);

constexpr auto handshake_timeout = std::chrono::milliseconds(1200); // long enough for one retransmission
constexpr auto handshake_interval = std::chrono::milliseconds(1500);
constexpr auto handshake_retry = std::chrono::milliseconds(500);
constexpr auto result_lifetime = std::chrono::seconds(6);
constexpr auto lookup_after_success = std::chrono::seconds(60);
constexpr auto lookup_after_failure = std::chrono::seconds(5);

// Calls `body` until it returns. An exception means that memory is short, so it is tried again.
void start_probe_thread(const std::function<void()> &body) {
    const auto persist = [body] {
        for (;;) {
            try {
                return body();
            } catch (const std::exception &) {
                std::this_thread::sleep_for(std::chrono::seconds(1));
            }
        }
    };
    const os::SignalsBlocked blocked;
    std::thread(persist).detach();
}

// An address that answers moves to the front.
std::optional<bool> any_address_answers(ResolvedHost &host) {
    std::optional<bool> result = host.unknown_name ? std::optional(false) : std::nullopt;
    for (SocketAddress &address : host.addresses) {
        const std::optional<bool> answered = answers_handshake(address, handshake_timeout);
        if (answered.value_or(false)) {
            std::swap(address, host.addresses.front());
            return true;
        }
        if (answered)
            result = false;
    }
    return result;
}

} // namespace

std::vector<ProbeTarget> choose_probe_targets(const std::vector<MemberStatus> &members) {
    std::vector<ProbeTarget> targets;
    const auto self = std::ranges::find_if(members, &MemberStatus::self);
    if (self == members.end())
        return targets;
    const auto first = static_cast<std::size_t>(self - members.begin());
    for (std::size_t i = 0; i < members.size() && targets.size() <= peers_probed; i++) {
        const MemberStatus &row = members[(first + i) % members.size()];
        // A rejoin closes the member's port, and the failed probe would outlast the rejoin.
        const bool should_listen = row.liveness == Liveness::alive && !is_rejoining(row.report.local);
        if (row.member.kind == MemberKind::data && (row.self || should_listen))
            targets.push_back({row.member.id, row.report.incarnation, row.member.postgres});
    }
    return targets;
}

// ---- an advertised address ----

struct AddressProbe::State {
    std::atomic<bool> stop{false};
    std::atomic<bool> answered{false};
    std::atomic<ProbeClock::time_point> valid_until{};
};

AddressProbe::AddressProbe(const Endpoint &address) : state_(std::make_shared<State>()) {
    start_probe_thread([state = state_, address] { run(*state, address); });
}

AddressProbe::~AddressProbe() { state_->stop = true; }

std::optional<bool> AddressProbe::answered() const {
    if (ProbeClock::now() >= state_->valid_until.load())
        return std::nullopt;
    return state_->answered.load();
}

void AddressProbe::run(State &state, const Endpoint &address) {
    ResolvedHost host = resolve_host(address);
    ProbeClock::time_point resolved = ProbeClock::now();
    bool failed_before = false;
    while (!state.stop) {
        const ProbeClock::time_point began = ProbeClock::now();
        const std::optional<bool> answered = any_address_answers(host);
        const bool success = answered.value_or(false);
        const bool failure = answered.has_value() && !success;
        if (success || (failure && failed_before)) {
            state.answered = success;
            state.valid_until = ProbeClock::now() + result_lifetime;
        }
        const bool confirm = failure && !failed_before;
        failed_before = failure;
        if (began - resolved >= (success ? lookup_after_success : lookup_after_failure)) {
            // While the name service is down, the known addresses stay in use.
            if (ResolvedHost fresh = resolve_host(address); !fresh.addresses.empty() || host.addresses.empty())
                host = std::move(fresh);
            resolved = ProbeClock::now();
        }
        std::this_thread::sleep_until(began + (confirm ? handshake_retry : handshake_interval));
    }
}

// ---- the local postmaster ----

struct PostmasterProbe::State {
    std::atomic<bool> stop{false};
    std::atomic<PostmasterHealth> health{PostmasterHealth::normal};
};

PostmasterProbe::PostmasterProbe(pid_t postmaster, const Endpoint &address, const EmptyConnection::Announce &announce)
    : state_(std::make_shared<State>()) {
    start_probe_thread([state = state_, postmaster, address, announce] { run(*state, postmaster, address, announce); });
}

PostmasterProbe::~PostmasterProbe() { state_->stop = true; }

PostmasterHealth PostmasterProbe::health() const { return state_->health; }

void PostmasterProbe::run(State &state, pid_t postmaster, const Endpoint &address,
                          const EmptyConnection::Announce &announce) {
    std::vector<SocketAddress> untried;
    std::optional<EmptyConnection> connection;
    ProbeConnection progress = ProbeConnection::none;
    PostmasterWatch watch;
    while (!state.stop) {
        const ProbeClock::time_point began = ProbeClock::now();
        watch.observe(read_process_state(postmaster), progress);
        state.health = watch.health();
        if (watch.wants_connection() && untried.empty())
            untried = resolve_host(address).addresses;
        if (watch.wants_connection() && !untried.empty())
            connection.emplace(untried.back(), announce);
        if (connection) {
            progress = connection->wait(PostmasterWatch::interval);
            if (connection->failed())
                untried.pop_back();
            if (progress == ProbeConnection::none)
                connection.reset();
        }
        std::this_thread::sleep_until(began + PostmasterWatch::interval);
    }
}

} // namespace pg_ha
