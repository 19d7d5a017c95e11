// SPDX-License-Identifier: PostgreSQL
#include "metrics.hpp"

#include "core/address_text.hpp"
#include "net/certificate.hpp"
#include "router/client/pooling.hpp"
#include "router/protocol/text.hpp"
#include "web/prometheus.hpp"
#include "web/response.hpp"

namespace pg_ha::router {

namespace {

std::string label(std::string_view name, std::string_view value) { return prometheus_label(name, valid_utf8(value)); }

// `samples` are by their labels.
template <class Samples = Counters::ByLabel>
void put_metric(PrometheusText &out, const std::string &name, std::string_view help, const Samples &samples) {
    out.begin("pg_ha_router_" + name, name.ends_with("_total") ? "counter" : "gauge", help);
    for (const auto &[labels, value] : samples)
        out.add(static_cast<double>(value), labels);
}

Counters::ByLabel labelled(std::string_view name, const Counters::ByLabel &values) {
    Counters::ByLabel samples;
    for (const auto &[value, count] : values)
        samples[label(name, value)] = count;
    return samples;
}

std::string labels_of(const PoolName &name) { return label("database", name.database) + label("role", name.role); }

} // namespace

std::string router_metrics(const Topology &topology, const Counters &counters, const ClientCounts &clients) {
    Counters::ByLabel up;
    Counters::ByLabel sessions;
    for (const ServerPointer &server : topology.servers()) {
        const std::string member = label("member", server->name.empty() ? address_text(server->address) : server->name);
        up[member] |= server->contact == Contact::answers && server->cluster == topology.cluster() ? 1 : 0;
        sessions[member + label("port", "write")] += server->write_sessions;
        sessions[member + label("port", "read")] += server->read_sessions;
    }
    PrometheusText out;
    put_metric(out, "primary_known", "1 if a member takes writes.", {{"", topology.primary() ? 1 : 0}});
    put_metric(out, "clients", "Open client connections, by port: write, read or split.",
               labelled("port", {{"write", clients.write}, {"read", clients.read}, {"split", clients.split}}));
    put_metric(out, "waiting_clients", "Clients that wait for a server.", {{"", clients.waiting}});
    put_metric(out, "member_up", "1 for each member that answers this router.", up);
    put_metric(out, "member_sessions", "Sessions, by member and port.", sessions);
    put_metric(out, "sessions_moved_total", "Sessions that continued on a new backend.",
               {{"", counters.sessions_moved}});
    put_metric(out, "sessions_ended_total", "Sessions that could not continue, by reason.",
               labelled("reason", counters.sessions_ended));
    put_metric(out, "lost_transactions_total",
               "Transactions that were lost with their backend, by outcome: "
               "rolled_back or unknown.",
               labelled("outcome", counters.lost_transactions));
    put_metric(out, "interrupted_requests_total",
               "Requests whose backend was lost before it answered, by outcome: "
               "committed, repeated, replayed or failed.",
               labelled("outcome", counters.interrupted_requests));
    put_metric(out, "replays_total", "Open transactions that ran again on another backend, by outcome.",
               labelled("outcome", counters.replays));
    put_metric(out, "unprotected_transactions_total",
               "Transactions that asked for replay but could not have been "
               "replayed, by reason.",
               labelled("reason", counters.unprotected_transactions));
    put_metric(out, "split_transactions_total",
               "Transactions on the split port, by what the standby did. Unless the "
               "label is answered, the primary ran them.",
               labelled("standby", counters.split_transactions));
    put_metric(out, "unnamed_statements_total", "Unnamed statements that clients have sent in the extended protocol.",
               {{"", counters.unnamed_statements}});
    put_metric(out, "plans_reused_total", "Unnamed statements for which a backend reused a plan.",
               {{"", counters.plans_reused}});
    put_metric(out, "refused_total", "Clients that the router refused, by reason.",
               labelled("reason", counters.refused));
    put_metric(out, "refused_logins_total", "Logins that the router or a server refused, by sqlstate.",
               labelled("sqlstate", counters.refused_logins));
    return out.take();
}

std::string pool_metrics(const Pooling &pooling) {
    Counters::ByLabel waiting;
    Counters::ByLabel transactions;
    std::map<std::string, double> waited;
    std::map<std::string, double> longest;
    for (const auto &[name, work] : pooling.work().pools()) {
        const std::string labels = labels_of(name);
        transactions[labels] = work->transactions;
        waited[labels] = static_cast<double>(work->wait_time) / 1e9;
        waiting[labels] = 0;
        longest[labels] = 0;
    }
    Counters::ByLabel backends;
    for (const auto &[server, pools] : pooling.servers()) {
        for (const auto &[name, pool] : pools.pools()) {
            const std::string labels = labels_of(name);
            const routing::PoolFigures figures = pool.figures(pooling.now());
            waiting[labels] += figures.waiting;
            longest[labels] = std::max(longest[labels], static_cast<double>(figures.longest_wait_us) / 1e6);
            for (const auto &[state, count] :
                 {std::pair("active", figures.active), {"idle", figures.idle}, {"kept", figures.kept}})
                backends[labels + label("member", server->name) + label("state", state)] += count;
        }
    }
    Counters::ByLabel kept;
    pooling.for_each_backend([&kept](const Server &, const PoolName &name, const PooledBackend &backend) {
        if (backend.reason_to_keep != nullptr)
            kept[labels_of(name) + label("reason", backend.reason_to_keep)]++;
    });
    PrometheusText out;
    put_metric(out, "pool_backends", "Backends of the pool, by member and state: active, idle or kept.", backends);
    put_metric(out, "pool_kept_backends", "Backends that a client keeps between transactions, by reason.", kept);
    put_metric(out, "pool_waiting_clients", "Clients in the pool's queue.", waiting);
    put_metric(out, "pool_longest_wait_seconds", "How long the first client in the queue has waited.", longest);
    put_metric(out, "pool_wait_seconds_total", "The time that clients have spent in the queue.", waited);
    put_metric(out, "pool_transactions_total", "Transactions of the pool's clients.", transactions);
    return out.take();
}

std::string certificate_metrics(const TlsContext &for_clients) {
    std::map<std::string, std::int64_t> left;
    if (for_clients)
        left[""] = times_of(SSL_CTX_get0_certificate(for_clients.get())).end - std::time(nullptr);
    PrometheusText out;
    put_metric(out, "certificate_seconds_left", "Time until the certificate that clients get expires.", left);
    return out.take();
}

std::string http_response(std::string_view request, bool knows_primary, const std::function<std::string()> &metrics) {
    return respond_to_first_line(request, [&](const RequestLine &line) -> HttpReply {
        if (line.method != HttpMethod::get && line.method != HttpMethod::head)
            return {.status = 405, .type = {}, .body = {}, .allowed = "GET, HEAD"};
        const std::string path = line.target.substr(0, line.target.find('?'));
        if (path == "/metrics")
            return {200, prometheus_type, metrics()};
        if (path == "/health")
            return {knows_primary ? 200U : 503U, {}, {}};
        return {404, prometheus_type, "Try /metrics or /health.\n"};
    });
}

} // namespace pg_ha::router
