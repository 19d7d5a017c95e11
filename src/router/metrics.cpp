// SPDX-License-Identifier: PostgreSQL
#include "metrics.hpp"

#include "core/address_text.hpp"

namespace pg_ha::router {

namespace {

std::string label(std::string_view name, std::string_view value) {
    std::string text = std::string(name) + "=\"";
    for (const char c : value)
        text += c == '\n' ? "\\n" : c == '"' || c == '\\' ? std::string{'\\', c} : std::string{c};
    return text + '"';
}

// `samples` are by their labels.
void put_metric(std::string &out, const std::string &name, std::string_view help, const Counters::ByLabel &samples) {
    const std::string full_name = "pg_ha_router_" + name;
    out.append("# HELP ").append(full_name).append(" ").append(help).append("\n# TYPE ").append(full_name);
    out += name.ends_with("_total") ? " counter\n" : " gauge\n";
    for (const auto &[labels, value] : samples)
        out.append(full_name).append(labels.empty() ? " " : "{" + labels + "} ").append(std::to_string(value)) += '\n';
}

Counters::ByLabel labelled(std::string_view name, const Counters::ByLabel &values) {
    Counters::ByLabel samples;
    for (const auto &[value, count] : values)
        samples[label(name, value)] = count;
    return samples;
}

std::string metrics_text(const Topology &topology, const Counters &counters, const ClientCounts &clients) {
    Counters::ByLabel up;
    Counters::ByLabel sessions;
    for (const ServerPointer &server : topology.servers()) {
        const std::string member = label("member", server->name.empty() ? address_text(server->address) : server->name);
        up[member] |= server->contact == Contact::answers && server->cluster == topology.cluster() ? 1 : 0;
        sessions[member + "," + label("port", "write")] += server->write_sessions;
        sessions[member + "," + label("port", "read")] += server->read_sessions;
    }
    std::string out;
    put_metric(out, "primary_known", "1 if a member takes writes.", {{"", topology.primary() ? 1 : 0}});
    put_metric(out, "clients", "Open client connections.",
               labelled("port", {{"write", clients.write}, {"read", clients.read}, {"split", clients.split}}));
    put_metric(out, "waiting_clients", "Clients that wait for a server.", {{"", clients.waiting}});
    put_metric(out, "member_up", "1 if the member answers this router.", up);
    put_metric(out, "member_sessions", "Sessions on the member.", sessions);
    put_metric(out, "sessions_moved_total", "Sessions that continued on a new backend.",
               {{"", counters.sessions_moved}});
    put_metric(out, "sessions_ended_total", "Sessions that could not continue.",
               labelled("reason", counters.sessions_ended));
    put_metric(out, "interrupted_requests_total", "Requests whose backend was lost before it answered.",
               labelled("outcome", counters.interrupted_requests));
    put_metric(out, "split_transactions_total", "Transactions on the split port, by what a standby did with them.",
               labelled("standby", counters.split_transactions));
    put_metric(out, "refused_total", "Clients that the router refused.", labelled("reason", counters.refused));
    return out;
}

} // namespace

std::string http_response(std::string_view request_line, const Topology &topology, const Counters &counters,
                          const ClientCounts &clients) {
    const std::string_view method = request_line.substr(0, request_line.find(' '));
    std::string_view path = request_line.substr(std::min(method.size() + 1, request_line.size()));
    path = path.substr(0, path.find_first_of(" ?"));
    std::string status = "200 OK";
    std::string body;
    if (method != "GET" && method != "HEAD") {
        status = "405 Method Not Allowed";
    } else if (path == "/metrics") {
        body = metrics_text(topology, counters, clients);
    } else if (path != "/health") {
        status = "404 Not Found";
        body = "Try /metrics or /health.\n";
    } else if (!topology.primary()) {
        status = "503 Service Unavailable";
    }
    return "HTTP/1.1 " + status + "\r\nContent-Type: text/plain; version=0.0.4; charset=utf-8\r\nContent-Length: " +
           std::to_string(body.size()) + "\r\nConnection: close\r\n\r\n" + (method == "HEAD" ? "" : body);
}

} // namespace pg_ha::router
