// SPDX-License-Identifier: PostgreSQL
#include "console_tables.hpp"

#include "router/client/client.hpp"
#include "core/version.hpp"
#include "router/protocol/text.hpp"

namespace pg_ha::router {

namespace {

struct Cell {
    Cell(std::string column, std::string_view value) : name(std::move(column)), text(valid_utf8(value)) {}
    Cell(std::string column, std::integral auto value)
        : name(std::move(column)), text(std::to_string(value)), is_number(true) {}

    std::string name;
    std::string text;
    bool is_number = false;
};

using Row = std::vector<Cell>;

// The first row only gives the columns.
using Table = std::vector<Row>;

constexpr std::uint64_t microseconds_in_second = 1000000;

void put_table(std::string &out, const Table &table) {
    constexpr std::uint32_t bigint_type = 20;
    constexpr std::uint32_t text_type = 25;
    for (const Row &row : table) {
        const bool describes = &row == table.data();
        std::string body;
        routing::encode(body, static_cast<std::uint16_t>(row.size()));
        const auto add = [&body](auto... values) { (routing::encode(body, values), ...); };
        for (const Cell &cell : row) {
            if (!describes) {
                add(std::string_view(cell.text));
                continue;
            }
            body += zero_terminated(cell.name);
            add(std::uint32_t{}, std::uint16_t{}, cell.is_number ? bigint_type : text_type,
                static_cast<std::int16_t>(cell.is_number ? 8 : -1), std::int32_t{-1}, std::uint16_t{});
        }
        put_message(out, describes ? 'T' : 'D', body);
    }
}

// ---- clients and servers ----

struct ListedConnection {
    PoolName name{};
    const char *state = "";
    std::string address{};
    std::uint16_t port = 0;
    std::optional<Address> local{};
    Instant connected{};
    Instant requested{};
    std::uint64_t wait_us = 0;
    bool close_needed = false;
    std::uint64_t id = 0;
    std::uint64_t link = 0;
    std::uint32_t pid = 0;
    std::string_view tls{};
    std::string_view application_name{};
    const char *reason_to_keep = nullptr;
};

std::string time_text(Instant instant) {
    const std::time_t time =
        std::chrono::system_clock::to_time_t(std::chrono::system_clock::now() - (Instant::clock::now() - instant));
    std::tm parts{};
    char text[32];
    return {text, std::strftime(text, sizeof(text), "%F %T UTC", gmtime_r(&time, &parts))};
}

Row row_of(const char *type, const ListedConnection &each) {
    return {{"type", type},
            {"user", each.name.role},
            {"database", each.name.database},
            {"state", each.state},
            {"addr", each.address},
            {"port", each.port},
            {"local_addr", each.local ? each.local->address().to_string() : ""},
            {"local_port", each.local ? each.local->port() : 0},
            {"connect_time", time_text(each.connected)},
            {"request_time", time_text(each.requested)},
            {"wait", each.wait_us / microseconds_in_second},
            {"wait_us", each.wait_us % microseconds_in_second},
            {"close_needed", each.close_needed},
            {"ptr", std::to_string(each.id)},
            {"link", each.link != 0 ? std::to_string(each.link) : ""},
            {"remote_pid", each.pid},
            {"tls", each.tls},
            {"application_name", each.application_name},
            {"id", each.id},
            {"kept_for", each.reason_to_keep != nullptr ? each.reason_to_keep : ""}};
}

Table clients_table(const ClientContext &context) {
    Table table = {row_of("", {})};
    for (const auto &[key, client] : context.by_cancel_key) {
        const Relay *relay = client->relay();
        if (relay == nullptr)
            continue;
        const SessionCore &session = relay->core();
        const Instant now = context.pooling.now();
        routing::ClientFacts facts;
        routing::decode_fields(session.options().client_facts, facts);
        table.push_back(row_of(
            "C", {.name = pool_name_of(session.identity().parameters()),
                  .state = relay->session().is_waiting() ? "waiting" : "active",
                  .address = session.options().client_address,
                  .port = session.options().client_port,
                  .local = client->stream().local(),
                  .connected = client->connected_at(),
                  .requested = relay->last_request_at(),
                  .wait_us = static_cast<std::uint64_t>((now - relay->borrower().queued_since().value_or(now)) /
                                                        std::chrono::microseconds(1)),
                  .id = key >> 32,
                  .link = session.main().is_open() ? session.main().reports().admitted.pid : 0,
                  .tls = facts.tls_version_name,
                  .application_name = find_parameter(session.identity().parameters(), "application_name").value_or(""),
                  .reason_to_keep = session.identity().is_pooled() ? session.reason_to_keep() : "session_mode"}));
    }
    return table;
}

// PgBouncer's names for BackendState. An exiting backend is not listed.
constexpr std::array backend_states{"new", "active", "idle", "tested", "", "being_canceled"};

Table servers_table(const ClientContext &context) {
    Table table = {row_of("", {})};
    context.pooling.for_each_backend(
        [&table](const Server &server, const PoolName &name, const PooledBackend &backend) {
            if (backend.state == BackendState::exiting)
                return;
            const bool has_client = backend.state <= BackendState::active;
            table.push_back(row_of("S", {.name = name,
                                         .state = backend_states.at(static_cast<std::size_t>(backend.state)),
                                         .address = server.address.host,
                                         .port = server.address.port,
                                         .connected = backend.opened,
                                         .requested = backend.since,
                                         .close_needed = backend.is_retired || backend.is_expired,
                                         .id = backend.admitted.pid,
                                         .link = has_client ? backend.client >> 32 : 0,
                                         .pid = backend.admitted.pid,
                                         .reason_to_keep = backend.reason_to_keep}));
        });
    return table;
}

// ---- pools ----

// On all servers.
struct PoolSum {
    std::size_t clients = 0;
    std::size_t waiting = 0;
    std::array<std::size_t, backend_states.size()> by_state{};
    std::uint64_t longest_wait_us = 0;
    std::size_t backends = 0;
    [[nodiscard]] std::size_t in(BackendState state) const { return by_state.at(static_cast<std::size_t>(state)); }
};

// `key_of` decides which pools are added up.
template <class KeyOf> auto sum_pools(const ClientContext &context, KeyOf key_of) {
    std::map<decltype(key_of(PoolName())), PoolSum> sums;
    const Instant now = context.pooling.now();
    for (const auto &[name, work] : context.pooling.work().pools())
        sums[key_of(name)];
    for (const auto &[key, client] : context.by_cancel_key) {
        const Relay *relay = client->relay();
        if (relay == nullptr || !relay->core().identity().is_pooled())
            continue;
        PoolSum &sum = sums[key_of(pool_name_of(relay->core().identity().parameters()))];
        sum.clients++;
        sum.waiting += relay->session().is_waiting() ? 1 : 0;
        const auto waited = (now - relay->borrower().queued_since().value_or(now)) / std::chrono::microseconds(1);
        sum.longest_wait_us = std::max(sum.longest_wait_us, static_cast<std::uint64_t>(waited));
    }
    context.pooling.for_each_backend([&](const Server &, const PoolName &name, const PooledBackend &backend) {
        PoolSum &sum = sums[key_of(name)];
        sum.by_state.at(static_cast<std::size_t>(backend.state))++;
        sum.backends += backend.state != BackendState::exiting ? 1 : 0;
    });
    return sums;
}

template <class Map, class RowOf> Table table_of(const Map &entries, RowOf row) {
    Table table = {row({}, {})};
    for (const auto &[key, value] : entries)
        table.push_back(row(key, value));
    return table;
}

PoolName whole_name(const PoolName &name) { return name; }
std::string database_of(const PoolName &name) { return name.database; }
std::string role_of(const PoolName &name) { return name.role; }

// A database stays after its pools are forgotten, because it can still be paused.
std::map<std::string, PoolSum> sum_databases(const ClientContext &context) {
    std::map<std::string, PoolSum> sums = sum_pools(context, database_of);
    for (const auto &[name, history] : context.pooling.work().databases())
        sums[name];
    return sums;
}

// The router has no states for cancel requests.
Table pools_table(const ClientContext &context) {
    return table_of(sum_pools(context, whole_name), [](const PoolName &name, const PoolSum &sum) -> Row {
        return {{"database", name.database},
                {"user", name.role},
                {"cl_active", sum.clients - sum.waiting},
                {"cl_waiting", sum.waiting},
                {"cl_active_cancel_req", 0},
                {"cl_waiting_cancel_req", 0},
                {"sv_active", sum.in(BackendState::active)},
                {"sv_active_cancel", 0},
                {"sv_being_canceled", sum.in(BackendState::abandoned)},
                {"sv_idle", sum.in(BackendState::idle)},
                {"sv_used", 0},
                {"sv_tested", sum.in(BackendState::checking)},
                {"sv_login", sum.in(BackendState::login)},
                {"maxwait", sum.longest_wait_us / microseconds_in_second},
                {"maxwait_us", sum.longest_wait_us % microseconds_in_second},
                {"pool_mode", "transaction"}};
    });
}

Table databases_table(const ClientContext &context) {
    const ServerPointer &primary = context.cluster.topology().primary();
    const PoolLimits &limits = context.options.pools;
    return table_of(sum_databases(context), [&](const std::string &name, const PoolSum &sum) -> Row {
        return {{"name", name},
                {"host", primary ? primary->address.host : ""},
                {"port", primary ? primary->address.port : 0},
                {"database", name},
                {"force_user", ""},
                {"pool_size", limits.size_for({name, "*"})},
                {"min_pool_size", limits.min_size},
                {"reserve_pool_size", limits.reserve},
                {"server_lifetime", limits.lifetime.count()},
                {"pool_mode", "transaction"},
                {"max_connections", limits.backends_max},
                {"current_connections", sum.backends},
                {"current_client_connections", sum.clients},
                {"paused", context.pooling.is_paused(name)},
                {"disabled", 0}};
    });
}

Table lists_table(const ClientContext &context) {
    const std::map<std::string, std::size_t> counts = {
        {"databases", sum_databases(context).size()},
        {"users", sum_pools(context, role_of).size()},
        {"pools", context.pooling.work().pools().size()},
        {"used_clients", context.by_cancel_key.size()},
        {"free_clients",
         std::max(context.options.connections_max, context.by_cancel_key.size()) - context.by_cancel_key.size()},
        {"used_servers", sum_pools(context, [](const PoolName &) { return 0; })[0].backends}};
    return table_of(counts, [](const std::string &name, std::size_t count) -> Row {
        return {{"list", name}, {"items", count}};
    });
}

// ---- statistics ----

// A time is shown in microseconds, and averaged over the figure `per`. A count is averaged over seconds.
struct Statistic {
    const char *total_name;
    const char *average_name;
    std::uint64_t Work::*figure;
    std::uint64_t Work::*per = nullptr;
};

constexpr Statistic statistics[] = {
    {"server_assignment_count", "server_assignment_count", &Work::assignments},
    {"xact_count", "xact_count", &Work::transactions},
    {"query_count", "query_count", &Work::requests},
    {"received", "recv", &Work::bytes_received},
    {"sent", "sent", &Work::bytes_sent},
    {"xact_time", "xact_time", &Work::transaction_time, &Work::transactions},
    {"query_time", "query_time", &Work::request_time, &Work::requests},
    {"wait_time", "wait_time", &Work::wait_time, &Work::assignments},
};

std::uint64_t shown(const Statistic &each, const Work &work) {
    return work.*each.figure / (each.per != nullptr ? 1000 : 1);
}

Table stats_table(const ClientContext &context) {
    return table_of(context.pooling.work().databases(), [](const std::string &name, const WorkHistory &history) {
        Work recent;
        for (const Statistic &each : statistics)
            recent.*each.figure = history.at_end.*each.figure - history.at_start.*each.figure;
        Row row = {{"database", name}};
        for (const Statistic &each : statistics)
            row.emplace_back(std::string("total_") + each.total_name, shown(each, history.total));
        for (const Statistic &each : statistics)
            row.emplace_back(std::string("avg_") + each.average_name,
                             shown(each, recent) / (each.per != nullptr ? std::max<std::uint64_t>(recent.*each.per, 1)
                                                                        : WorkHistory::period.count()));
        return row;
    });
}

Table stats_totals_table(const ClientContext &context) {
    return table_of(context.pooling.work().databases(), [](const std::string &name, const WorkHistory &history) {
        Row row = {{"database", name}};
        for (const Statistic &each : statistics) {
            const bool is_bytes = each.figure == &Work::bytes_received || each.figure == &Work::bytes_sent;
            row.emplace_back(std::string(is_bytes ? "bytes_" : "") + each.total_name, shown(each, history.total));
        }
        return row;
    });
}

// ---- the router ----

Table config_table(const ClientContext &context) {
    const Options &options = context.options;
    const PoolLimits &limits = options.pools;
    const Row settings = {{"client_login_timeout", options.login_timeout.count()},
                          {"default_pool_size", limits.size},
                          {"listen_port", options.port},
                          {"max_client_conn", options.connections_max},
                          {"max_db_connections", limits.backends_max},
                          {"min_pool_size", limits.min_size},
                          {"pool_mode", limits.pools_by_default ? "transaction" : "session"},
                          {"query_wait_timeout", limits.queue_timeout.count()},
                          {"reserve_pool_size", limits.reserve},
                          {"server_idle_timeout", limits.idle_timeout.count()},
                          {"server_lifetime", limits.lifetime.count()}};
    const auto row = [](const Cell &each) -> Row {
        return {{"key", each.name}, {"value", each.text}, {"changeable", "yes"}};
    };
    Table table = {row(settings[0])};
    std::ranges::transform(settings, std::back_inserter(table), row);
    return table;
}

// Agents choose their columns by the first number.
Table version_table(const ClientContext & /*context*/) {
    return Table(2, {{"version", "PgBouncer 1.24.0 console of pg_ha_router " + std::string(library_version)}});
}

} // namespace

bool put_console_table(std::string &out, const ClientContext &context, const std::string &name) {
    using Maker = Table (*)(const ClientContext &);
    const std::map<std::string, Maker> tables = {{"CLIENTS", clients_table},     {"CONFIG", config_table},
                                                 {"DATABASES", databases_table}, {"LISTS", lists_table},
                                                 {"POOLS", pools_table},         {"SERVERS", servers_table},
                                                 {"STATS", stats_table},         {"STATS_TOTALS", stats_totals_table},
                                                 {"VERSION", version_table}};
    if (name == "HELP")
        put_table(out, table_of(tables, [](const std::string &each, Maker) -> Row {
                      return {{"command", "SHOW " + each}};
                  }));
    else if (tables.contains(name))
        put_table(out, tables.at(name)(context));
    return name == "HELP" || tables.contains(name);
}

} // namespace pg_ha::router
