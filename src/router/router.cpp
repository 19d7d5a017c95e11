// SPDX-License-Identifier: PostgreSQL
#include "router.hpp"

#include "client.hpp"
#include "router/io/listener.hpp"
#include "metrics.hpp"
#include "net/notify.hpp"
#include "os/log.hpp"

#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>

#include <sys/resource.h>

namespace pg_ha::router {

namespace {

// Clients beyond --max-connections get an error message, or may cancel. Beyond these, they are just disconnected.
constexpr std::size_t spare_clients = 128;
constexpr std::size_t http_clients_max = 32;
constexpr std::size_t http_request_bytes_max = 8192;
constexpr std::size_t spare_descriptors = 512;

std::size_t fit_descriptor_limit(std::size_t connections, std::size_t descriptors_of_session) {
    rlimit limit{};
    getrlimit(RLIMIT_NOFILE, &limit);
    limit.rlim_cur = limit.rlim_max;
    setrlimit(RLIMIT_NOFILE, &limit);
    const std::size_t possible =
        (std::max<rlim_t>(limit.rlim_max, spare_descriptors + descriptors_of_session) - spare_descriptors) /
        descriptors_of_session;
    if (possible < connections)
        write_log(LogLevel::warning, "",
                  "the limit on open files allows only " + std::to_string(possible) +
                      " connections\nHINT: Raise it with \"ulimit -n\" or LimitNOFILE.");
    return std::min(possible, connections);
}

class Router {
public:
    explicit Router(const Options &options)
        : cluster_(io_, options, [this] { follow_topology(); }), context_{.options = options,
                                                                          .cluster = cluster_,
                                                                          .counters = counters_,
                                                                          .tls = context_for_clients(options)} {
        listen(options.port, Port::write);
        listen(options.read_port, Port::read);
        listen(options.split_port, Port::split);
        if (options.read_port != 0 || options.split_port != 0)
            balance();
        if (options.metrics_port != 0)
            listeners_.emplace_back(io_, options.listen, options.metrics_port,
                                    [this](Socket s) { accept_http(std::move(s)); });
    }

    void run() {
        wait_for_signal();
        notify_systemd("READY=1");
        io_.run();
        notify_systemd("STOPPING=1");
    }

private:
    struct HttpClient {
        explicit HttpClient(boost::asio::io_context &io) : timeout(io) {}
        CloseStream stream;
        Timer timeout;
        std::string request;
    };

    void wait_for_signal() {
        signals_.async_wait([this](const boost::system::error_code &, int number) {
            if (number != SIGHUP)
                return io_.stop();
            try {
                context_.tls = context_for_clients(context_.options);
                cluster_.reload_tls();
                write_log(LogLevel::info, "", "the certificates were reloaded");
            } catch (const UsageError &error) {
                write_log(LogLevel::warning, "", std::string("the certificates were not reloaded: ") + error.what());
            }
            wait_for_signal();
        });
    }

    void listen(std::uint16_t number, Port port) {
        if (number != 0)
            listeners_.emplace_back(io_, context_.options.listen, number,
                                    [this, port](Socket socket) { accept(std::move(socket), port); });
    }

    void accept(Socket socket, Port port) {
        const std::size_t limit = context_.options.connections_max;
        if (clients_.size() >= limit + spare_clients) {
            counters_.refused["too_many_clients"]++;
            return;
        }
        const bool beyond_limit = clients_.size() >= limit;
        const auto place = clients_.emplace(clients_.end());
        *place = std::make_unique<Client>(context_, std::move(socket), port, beyond_limit, [this, place] {
            boost::asio::post(io_, [this, place] { clients_.erase(place); });
        });
    }

    void follow_topology() {
        for (const std::unique_ptr<Client> &client : clients_)
            if (Relay *relay = client->relay())
                relay->follow_topology();
    }

    // Sessions last long, so a standby that returns would get few. Each second a tenth of the excess moves.
    void balance() {
        balance_timer_.start(std::chrono::seconds(1), [this] { balance(); });
        const Topology &topology = cluster_.topology();
        if (topology.read_servers().empty())
            return;
        const auto [least, most] = std::ranges::minmax(topology.read_servers(), {}, &Server::read_sessions);
        std::size_t moves = ((most->read_sessions - least->read_sessions) / 2 + 9) / 10;
        for (const std::unique_ptr<Client> &client : clients_) {
            Relay *relay = client->relay();
            const ServerPointer server = relay != nullptr ? relay->read_server() : nullptr;
            if (!server || !relay->session().can_move())
                continue;
            const bool is_excess = moves > 0 && server == most;
            if (is_excess || topology.advice(*server, true) != Advice::stay)
                relay->leave_read_server();
            moves -= is_excess ? 1 : 0;
        }
    }

    ClientCounts count_clients() {
        ClientCounts counts;
        for (const std::unique_ptr<Client> &client : clients_) {
            (client->is_read_only() ? counts.read : client->splits() ? counts.split : counts.write)++;
            counts.waiting += client->relay() != nullptr && client->relay()->session().is_waiting() ? 1 : 0;
        }
        return counts;
    }

    void accept_http(Socket socket) {
        if (http_clients_.size() >= http_clients_max)
            return;
        const auto client = http_clients_.emplace(http_clients_.end(), io_);
        const auto end = [this, client] { http_clients_.erase(client); };
        const auto received = [this, client, end](std::string_view bytes) {
            std::string &request = client->request.append(bytes);
            if (request.find("\r\n\r\n") == std::string::npos && request.find("\n\n") == std::string::npos)
                return request.size() > http_request_bytes_max ? end() : void();
            std::string response = http_response(request.substr(0, request.find_first_of("\r\n")), cluster_.topology(),
                                                 counters_, count_clients());
            client->stream->set_reading(false);
            client->stream->send(response);
            if (client->stream->backlog() == 0)
                end();
        };
        client->timeout.start(std::chrono::seconds(5), end);
        client->stream.reset(std::make_shared<Stream>(std::move(socket)));
        client->stream->start({received, [end](const std::string &) { end(); }, end});
    }

    boost::asio::io_context io_{1};
    boost::asio::signal_set signals_{io_, SIGTERM, SIGINT, SIGHUP};
    Cluster cluster_;
    Counters counters_;
    ClientContext context_;
    std::list<std::unique_ptr<Client>> clients_;
    std::list<HttpClient> http_clients_;
    std::list<Listener> listeners_;
    Timer balance_timer_{io_};
};

} // namespace

void run_router(Options options) {
    options.connections_max = fit_descriptor_limit(options.connections_max, options.split_port != 0 ? 3 : 2);
    Router(options).run();
}

} // namespace pg_ha::router
