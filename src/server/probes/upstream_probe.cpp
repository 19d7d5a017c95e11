// SPDX-License-Identifier: PostgreSQL
#include "upstream_probe.hpp"

#include "driver/conninfo_value.hpp"
#include "driver/timeline_history.hpp"
#include "member/wal_files.hpp"
#include "os/signals_blocked.hpp"
#include "sockets.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlog.h"
}

#include <algorithm>
#include <libpq-fe.h>
#include <thread>
#include <unistd.h>

namespace pg_ha {

namespace {

using UpstreamConnection = std::unique_ptr<PGconn, void (*)(PGconn *)>;

constexpr const char *upstream_timeouts = "connect_timeout=5 keepalives_idle=5 keepalives_interval=1 ";
constexpr std::chrono::seconds refusal_timeout{1};

// The first row. Empty after an error.
std::vector<std::string> row_of(const UpstreamConnection &server, const std::string &command) {
    const std::unique_ptr<PGresult, void (*)(PGresult *)> result(PQexec(server.get(), command.c_str()), PQclear);
    std::vector<std::string> row;
    for (int i = 0; PQntuples(result.get()) > 0 && i < PQnfields(result.get()); i++)
        row.emplace_back(PQgetvalue(result.get(), 0, i));
    return row;
}

UpstreamAnswer failure_of(const UpstreamConnection &server, UpstreamAnswer::State state) {
    const std::string error = PQerrorMessage(server.get());
    return {.state = state, .error = "failed: " + error.substr(0, error.find('\n'))};
}

bool is_stopped(const Endpoint &server) {
    const ResolvedHost host = resolve_host(server);
    const auto refuses = [](const SocketAddress &address) { return refuses_connection(address, refusal_timeout); };
    return !host.addresses.empty() && std::ranges::all_of(host.addresses, refuses);
}

UpstreamAnswer ask_upstream(const Endpoint &address, const std::string &login, std::uint64_t system_identifier) {
    using State = UpstreamAnswer::State;
    const std::string conninfo = upstream_timeouts + login + " replication=true host=" + quote_conninfo(address.host) +
                                 " port=" + std::to_string(address.port);
    const UpstreamConnection server(PQconnectdb(conninfo.c_str()), PQfinish);
    if (PQstatus(server.get()) != CONNECTION_OK) {
        if (!is_stopped(address) && PQping(conninfo.c_str()) == PQPING_REJECT)
            return failure_of(server, State::changing);
        return is_stopped(address) ? UpstreamAnswer{.state = State::stopped, .error = "is stopped"}
                                   : failure_of(server, State::unknown);
    }
    const std::vector<std::string> system = row_of(server, "IDENTIFY_SYSTEM");
    const bool has_history = system.size() >= 3 && system[1] != "1";
    const std::vector<std::string> history =
        has_history ? row_of(server, "TIMELINE_HISTORY " + system[1]) : std::vector<std::string>(2);
    if (system.size() < 3 || history.size() < 2) // such as a shutdown after the login
        return failure_of(server, State::changing);
    if (system[0] != std::to_string(system_identifier))
        return {.error = "has another system identifier, as after a major upgrade"};
    const char *in_hot_standby = PQparameterStatus(server.get(), "in_hot_standby");
    const bool is_standby = in_hot_standby != nullptr && std::string_view(in_hot_standby) == "on";
    const auto timeline = static_cast<Timeline>(std::strtoul(system[1].c_str(), nullptr, 10));
    return {.state = is_standby ? State::standby : State::primary,
            .wal = {history_in(history[1], timeline), parse_lsn(system[2]).value_or(Lsn::none)}};
}

} // namespace

const UpstreamAnswer &UpstreamProbe::newest() {
    if (pending_.valid() && pending_.wait_for(Duration{0}) == std::future_status::ready) {
        newest_ = pending_.get();
        newest_.asked = asked_;
    }
    return newest_;
}

void UpstreamProbe::ask(const Endpoint &server, const std::string &login, Duration interval, Instant now) {
    if (pending_.valid() || now - interval < asked_)
        return;
    // OpenSSL's own exit handler would free what a thread still uses. PostgreSQL's callbacks have run by then.
    [[maybe_unused]] static const int registered = on_exit([](int status, void *) { _exit(status); }, nullptr);
    std::packaged_task<UpstreamAnswer(Endpoint, std::string, std::uint64_t)> task(ask_upstream);
    pending_ = task.get_future();
    asked_ = now;
    const os::SignalsBlocked blocked;
    std::thread(std::move(task), server, login, GetSystemIdentifier()).detach();
}

} // namespace pg_ha
