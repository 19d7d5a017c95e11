// SPDX-License-Identifier: PostgreSQL
#include "router.hpp"

#include "router/client/clients.hpp"
#include "router/options/memory.hpp"
#include "net/notify.hpp"
#include "os/file_watch.hpp"
#include "os/log.hpp"
#include "router/io/system_io.hpp"
#include "succession.hpp"

#include <boost/asio/signal_set.hpp>

#include <sys/resource.h>
#include <sys/wait.h>

namespace pg_ha::router {

namespace {

constexpr std::size_t http_clients_max = 128;
constexpr std::size_t http_request_bytes_max = 8192;
constexpr std::size_t spare_descriptors = 512;
constexpr std::size_t memory_checks_per_limit = 32;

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

Options fitted_to_host(Options options) {
    options.connections_max = fit_descriptor_limit(options.connections_max, options.split_port != 0 ? 3 : 2);
    options.memory_bytes_max = fit_memory_limit(options.memory_bytes_max, options.threads);
    return options;
}

Error shutdown_error() {
    return {"57P01", "terminating connection because pg_ha_router is shutting down", "", "Reconnect."};
}

// Such reads would miss the commits that pass through the other program of an update.
bool reads_own_commits(const Options &options) { return options.read_your_writes || !options.split_asks_primary; }

UsageError needs_single_program() {
    return {"with --read-your-writes or --split-consistency router, reads miss commits while two programs run",
            "Restart the router."};
}

class Router {
public:
    Router(const Options &options, const std::vector<std::string> &arguments)
        : program_(arguments), options_(fitted_to_host(options)) {
        tls_watch_.take_change(tls_files(options_));
        context_.tls = context_for_clients(options_);
        if (const std::optional<Inheritance> inheritance = take_inheritance())
            succeed(*inheritance);
        else
            listeners_.take_options(options_);
    }

    void run() {
        signals_.add(SIGCHLD);
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, nullptr); // a predecessor has blocked them
        wait_for_signal();
        io_.after_input = [this](std::size_t bytes) { note_input(bytes); };
        tick();
        notify_systemd("READY=1");
        io_.run_all();
        // Destroying `signals_` restores the default actions, so a repeated signal would kill the exiting router.
        sigset_t all;
        sigfillset(&all);
        sigprocmask(SIG_BLOCK, &all, nullptr);
    }

private:
    struct HttpClient {
        explicit HttpClient(Loop &io) : timeout(io) {}
        CloseStream stream;
        Timer timeout;
        std::string request;
    };

    void wait_for_signal() {
        signals_.async_wait(io_.locked([this](const boost::system::error_code &, int number) {
            if (number == SIGHUP && !is_replaced_ && !is_stopping_)
                reload();
            else if (number == SIGTERM || number == SIGINT)
                shut_down(number == SIGTERM ? options_.shutdown_timeout : std::chrono::seconds());
            while (waitpid(-1, nullptr, WNOHANG) > 0) // predecessors
                continue;
            wait_for_signal();
        }));
    }

    void tick() {
        tick_timer_.start(Clients::tick_interval, [this] { tick(); });
        clients_.limit_memory();
        clients_.tick();
        if (tls_watch_.take_change(tls_files(options_)))
            renew_certificates();
        if (context_.predecessor && !takes_sessions_ && !is_stopping_ && wants_sessions())
            takes_sessions_ = context_.predecessor->send(Handover::Kind::takes_sessions);
        if (context_.successor != nullptr)
            clients_.for_each([](Client &client) { client.hand_over(); });
        if (is_stopping_)
            end_sessions();
        if ((is_stopping_ || is_replaced_) && clients_.empty() && !context_.predecessor)
            io_.stop();
    }

    // The input between two ticks could exceed a small limit many times.
    void note_input(std::size_t bytes) {
        unchecked_input_ += bytes;
        if (unchecked_input_ < options_.memory_bytes_max / memory_checks_per_limit)
            return;
        unchecked_input_ = 0;
        clients_.limit_memory();
    }

    void accept(std::shared_ptr<Stream> socket, Port port) {
        port == Port::metrics ? accept_http(std::move(socket)) : clients_.accept(std::move(socket), port);
    }

    // ---- reload ----

    void reload() {
        const char *failure = "the options and certificates were not reloaded: ";
        try {
            std::string unused;
            take_options(fitted_to_host(parse_options(program_.arguments(), unused).value_or(options_)));
            write_log(LogLevel::info, "", "the options and certificates were reloaded");
            failure = "the new program was not started: ";
            if (program_.is_replaced())
                io_.without_threads([this] { start_successor(); });
        } catch (const std::runtime_error &error) {
            write_log(LogLevel::warning, "", failure + std::string(error.what()));
        }
    }

    // Unlike a reload, this applies no edited option, and starts no new program.
    void renew_certificates() {
        try {
            context_.tls = context_for_clients(options_);
            cluster_.take_options(context_for_servers(options_));
            write_log(LogLevel::info, "", "the changed TLS files were loaded");
        } catch (const std::runtime_error &error) {
            write_log(LogLevel::warning, "", "a changed TLS file was not loaded: " + std::string(error.what()));
        }
    }

    // Either all of them take effect, or none.
    void take_options(Options next) {
        if (next.key_file.empty() != options_.key_file.empty())
            throw UsageError("open sessions could not log in again if --key-file were added or removed",
                             "Restart the router instead.");
        if (next.threads != options_.threads)
            throw UsageError("--threads cannot change while the router runs", "Restart the router instead.");
        if (context_.predecessor && reads_own_commits(next) && !reads_own_commits(options_))
            throw needs_single_program();
        TlsContext for_clients = context_for_clients(next);
        TlsContext for_servers = context_for_servers(next);
        listeners_.take_options(next);
        options_ = std::move(next);
        context_.tls = std::move(for_clients);
        cluster_.take_options(std::move(for_servers));
    }

    // ---- update ----

    // The predecessor may know members that this program has yet to find. But reads here would miss its commits.
    [[nodiscard]] bool wants_sessions() const { return cluster_.topology().primary() || reads_own_commits(options_); }

    void start_successor() {
        if (reads_own_commits(options_))
            throw needs_single_program();
        io_.workers().join();
        const int descriptor = program_.start_successor(io_, listeners_.descriptors());
        is_replaced_ = true;
        listeners_.close();
        write_log(LogLevel::info, "", "the previous program continues as process " + std::to_string(getpid()));
        const auto received = [this](Handover::Kind kind, std::string_view content, Fd & /*socket*/) {
            from_successor(kind, content);
        };
        successor_ = std::make_unique<Handover>(
            io_, descriptor, Handover::Handlers{received, [this] { shut_down(options_.shutdown_timeout); }});
        context_.later_program = successor_.get();
    }

    // The successor sends a cancel request to the servers itself.
    void from_successor(Handover::Kind kind, std::string_view content) {
        std::uint32_t seconds = 0;
        if (kind == Handover::Kind::takes_sessions)
            context_.successor = successor_.get();
        else if (kind == Handover::Kind::shut_down && routing::decode(content, seconds))
            shut_down(std::chrono::seconds(seconds));
        else if (kind == Handover::Kind::lost_guard)
            take_lost_guard(content, context_.predecessor ? &*context_.predecessor : nullptr);
        else if (Relay *relay = kind == Handover::Kind::cancel ? context_.session_to_cancel(content) : nullptr)
            relay->cancel();
    }

    // After two updates, a client can have sessions in three programs.
    void take_lost_guard(std::string_view client_key, Handover *next) {
        if (next != nullptr)
            next->send(Handover::Kind::lost_guard, client_key);
        context_.end_sessions_of(client_key);
    }

    // The predecessor has just applied the same options, so its listeners are the right ones.
    void succeed(const Inheritance &inheritance) {
        for (const auto &[descriptor, port] : inheritance.listeners)
            listeners_.adopt(descriptor, port);
        const auto received = [this](Handover::Kind kind, std::string_view content, Fd &socket) {
            if (kind == Handover::Kind::lost_guard)
                take_lost_guard(content, context_.later_program);
            else if (kind == Handover::Kind::session && socket.get() >= 0)
                clients_.adopt(std::make_shared<Socket>(io_, socket.release()), content);
        };
        context_.predecessor.emplace(io_, inheritance.handover,
                                     Handover::Handlers{received, [this] { context_.predecessor.reset(); }});
        write_log(LogLevel::info, "", "the new program has taken over the ports");
    }

    // ---- shutdown ----

    void shut_down(std::chrono::seconds timeout) {
        stop_at_ = std::min(stop_at_, std::chrono::steady_clock::now() + timeout);
        listeners_.close();
        context_.successor = nullptr;
        if (!std::exchange(is_stopping_, true) && !is_replaced_) {
            write_log(LogLevel::info, "", "shutting down; transactions have " + std::to_string(timeout.count()) + " s");
            const std::chrono::microseconds needed = timeout + std::chrono::seconds(5);
            notify_systemd(("STOPPING=1\nEXTEND_TIMEOUT_USEC=" + std::to_string(needed.count())).c_str());
        }
        tick();
    }

    // It runs at each tick, because a session may still arrive from the predecessor.
    void end_sessions() {
        const auto now = std::chrono::steady_clock::now();
        if (now >= stop_at_ && now < stop_at_ + std::chrono::seconds(2) && stop_work_under_locks())
            return;
        const Error error = shutdown_error();
        bool has_work = false;
        clients_.for_each([&](Client &client) {
            now < stop_at_ ? client.end_between_transactions(error) : client.end_now(error);
            has_work = has_work || (client.relay() != nullptr && !client.relay()->core().is_at_rest());
        });
        if (!has_work)
            end_lock_holders(std::chrono::ceil<std::chrono::seconds>(std::max(stop_at_, now) - now));
        if (now > stop_at_ + std::chrono::seconds(4)) // the predecessor hangs
            io_.stop();
    }

    // A backend runs on after its connection is closed, and could commit when its client's lock is free again.
    // Returns true while such a request is being cancelled. A function can catch that error, so its backend is
    // terminated after a second. Doing so at once would free that session's own locks too early.
    bool stop_work_under_locks() {
        std::multiset<std::string> holders;
        std::vector<Relay *> working;
        clients_.for_each([&](Client &client) {
            Relay *relay = client.relay();
            if (relay == nullptr || relay->core().has_ended() || relay->core().options().read_only)
                return;
            relay->ignore_client(); // a terminated backend frees its locks
            if (relay->core().has_lock())
                holders.insert(relay->core().identity().client_key());
            if (relay->core().has_request())
                working.push_back(relay);
        });
        const auto has_no_other_holder = [&holders](const Relay *relay) {
            return holders.count(relay->core().identity().client_key()) == (relay->core().has_lock() ? 1 : 0);
        };
        if (!context_.predecessor) // its holders are unknown here
            std::erase_if(working, has_no_other_holder);
        if (const auto now = std::chrono::steady_clock::now(); now >= next_cancel_) {
            next_cancel_ = now + std::chrono::milliseconds(500);
            for (Relay *relay : working)
                relay->cancel_for_server(now >= stop_at_ + std::chrono::seconds(1));
        }
        return !working.empty();
    }

    // They end last, because any other session may be working under their locks. After an update, the predecessor has
    // the older holders.
    void end_lock_holders(std::chrono::seconds time_left) {
        if (context_.predecessor) {
            std::string seconds;
            routing::encode(seconds, static_cast<std::uint32_t>(time_left.count()));
            context_.predecessor->send(Handover::Kind::shut_down, seconds);
            return;
        }
        clients_.for_each([](Client &client) {
            if (Relay *relay = client.relay())
                relay->end_now(shutdown_error());
        });
    }

    // ---- the metrics port ----

    [[nodiscard]] std::string metrics() {
        return router_metrics(cluster_.topology(), counters_, clients_.counts()) + pool_metrics(pooling_) +
               certificate_metrics(context_.tls);
    }

    // The oldest connection gives way, so that silent ones cannot fail a load balancer's check.
    void accept_http(std::shared_ptr<Stream> socket) {
        if (http_clients_.size() >= http_clients_max)
            http_clients_.pop_front();
        const auto client = http_clients_.emplace(http_clients_.end(), io_);
        const auto end = [this, client] { http_clients_.erase(client); };
        const auto received = [this, client, end](std::string_view bytes) {
            std::string &request = client->request.append(bytes);
            if (request.find("\r\n\r\n") == std::string::npos && request.find("\n\n") == std::string::npos)
                return request.size() > http_request_bytes_max ? end() : void();
            std::string response =
                http_response(request, cluster_.topology().primary() != nullptr, [this] { return metrics(); });
            client->stream->set_reading(false);
            client->stream->send(response);
            if (client->stream->drain())
                end();
        };
        client->timeout.start(std::chrono::seconds(5), end);
        client->stream.reset(std::move(socket));
        client->stream->start({received, [end](const std::string &) { end(); }, end});
    }

    Program program_;
    Options options_;
    SystemIo io_{options_.threads};
    boost::asio::signal_set signals_{io_, SIGTERM, SIGINT, SIGHUP};
    Cluster cluster_{io_, options_, [this] { clients_.follow_topology(); }};
    Pooling pooling_{cluster_};
    Counters counters_;
    ClientContext context_{options_, cluster_, pooling_, counters_};
    Clients clients_{context_};
    std::list<HttpClient> http_clients_;
    Listeners listeners_{io_, [this](std::shared_ptr<Stream> socket, Port port) { accept(std::move(socket), port); }};
    std::chrono::steady_clock::time_point next_cancel_;
    Timer tick_timer_{io_};
    std::size_t unchecked_input_ = 0;
    os::FileWatch tls_watch_;

    // A replaced router has no ports, and exits with its last session.
    bool is_replaced_ = false;
    std::unique_ptr<Handover> successor_;
    bool takes_sessions_ = false;
    bool is_stopping_ = false;
    std::chrono::steady_clock::time_point stop_at_ = std::chrono::steady_clock::time_point::max();
};

} // namespace

void run_router(const Options &options, const std::vector<std::string> &arguments) {
    if (!options.only_checks)
        return Router(options, arguments).run();
    context_for_clients(options);
    context_for_servers(options);
}

} // namespace pg_ha::router
