// SPDX-License-Identifier: PostgreSQL
//
// Boost.Beast reads, one request for each connection.  Whoever is slow or silent gives way: to the clock after some
// seconds, and at once to newcomers when there are too many.  So a flood of half-open connections delays no health check,
// which is answered as soon as it is read.  Requests for documents wait in a queue until nothing else is ready, so any
// number of them delays a check by one document at most.
//
// Load balancers ask many times a second, each time on a new connection, of which the kernel's part is most of the cost.
// So a question that has come whole is answered without an event loop.
#include "server.hpp"

#include "tls.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/asio/write.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/empty_body.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/read.hpp>

#include <array>
#include <list>
#include <map>
#include <signal.h>
#include <sys/socket.h>

namespace pg_ha {

namespace asio = boost::asio;
namespace http = boost::beast::http;
using asio::ip::tcp;
using boost::system::error_code;

namespace {

constexpr std::size_t connections_max = 256;
constexpr auto time_max = std::chrono::seconds(5); // for the whole of a connection
constexpr auto look_interval = std::chrono::seconds(1);
constexpr auto accept_again = std::chrono::milliseconds(100);
constexpr auto complain_every = std::chrono::minutes(1);
constexpr std::size_t at_once_bytes_max = 8192;   // of an answer: fits into the buffer of a new socket
constexpr int steps_between_documents_max = 4096; // a flood of checks must not starve /metrics

class Connection {
public:
    virtual ~Connection() = default;
    virtual void start() = 0;
    virtual void respond() = 0; // to the request that it has read
    virtual void close() = 0;
    const std::chrono::steady_clock::time_point since = std::chrono::steady_clock::now();
    asio::ip::address from;
};

// ---- one question and its answer ---------------------------------------------------------------------

HttpReply reply_to(const RequestLine &request, HttpSource &source) {
    try {
        return answer(request.method, request.target, source);
    } catch (const std::exception &) { // whatever it is, others are still to be answered
        return {500, "text/plain", "The request could not be answered.\n"};
    }
}

// False: it takes longer, and nothing has been read yet.
bool answer_at_once(int connection, HttpSource &source) {
    std::array<char, 1024> bytes;
    const ssize_t size = ::recv(connection, bytes.data(), bytes.size(), MSG_PEEK | MSG_DONTWAIT);
    if (size <= 0)
        return false;
    const auto used = static_cast<std::size_t>(size);
    const std::optional<std::string> text = response_to({bytes.data(), used}, source, true);
    if (!text || text->size() > at_once_bytes_max)
        return false;
    (void)::recv(connection, bytes.data(), used, MSG_DONTWAIT); // see Session::finish()
    (void)::send(connection, text->data(), text->size(), MSG_DONTWAIT | MSG_NOSIGNAL);
    return true;
}

// ---- the port ------------------------------------------------------------------------------------

class Port {
public:
    Port(const HttpServer &server, HttpSource &source) : source_(source), certificate_(server.certificate), log_(server.log) {
        for (const int fd : server.listeners) {
            sockaddr address{};
            socklen_t size = sizeof(address);
            ::getsockname(fd, &address, &size);
            acceptors_.emplace_back(io_, address.sa_family == AF_INET6 ? tcp::v6() : tcp::v4(), fd);
        }
        for (tcp::acceptor &acceptor : acceptors_)
            accept(acceptor);
        stop_.async_wait([this](error_code, int) { acceptors_.clear(); });
    }
    void run();

    HttpSource &source() { return source_; }
    void complain(const Connection &connection, const std::string &why);
    void postpone(Connection *connection) { postponed_.push_back(connection); }
    void ended(const Connection *connection) {
        connections_.remove_if([connection](const auto &held) { return held.get() == connection; });
    }

private:
    void accept(tcp::acceptor &acceptor);
    void accept_later(tcp::acceptor &acceptor);
    void admit(tcp::socket socket);
    void close_oldest(const std::string &why);
    void watch_time();

    struct Complaint {
        std::chrono::steady_clock::time_point again{};
        std::uint64_t left_out = 0;
    };

    asio::io_context io_{BOOST_ASIO_CONCURRENCY_HINT_UNSAFE}; // one thread: no locks
    asio::signal_set stop_{io_, SIGTERM};
    asio::steady_timer timer_{io_};
    std::list<tcp::acceptor> acceptors_;
    std::list<std::shared_ptr<Connection>> connections_; // the oldest first
    std::list<Connection *> postponed_;                  // those of connections_ that wait for a document
    HttpSource &source_;
    std::shared_ptr<HttpCertificate> certificate_;
    std::function<void(const std::string &)> log_;
    std::map<std::string, Complaint> complaints_; // by cause, not by address: strangers have any number of addresses
};

// ---- one connection --------------------------------------------------------------------------------

template <class Stream> class Session final : public Connection, public std::enable_shared_from_this<Session<Stream>> {
public:
    template <class... More>
    Session(Port &port, tcp::socket socket, More &...more) : port_(port), stream_(std::move(socket), more...) {
        parser_.header_limit(http_head_bytes_max);
        error_code gone;
        from = this->socket().remote_endpoint(gone).address();
    }

    void start() override {
        if constexpr (is_tls)
            stream_.async_handshake(asio::ssl::stream_base::server, step([](Session &self) { self.read(); }));
        else
            read();
    }

    void respond() override { reply(reply_to(request(), port_.source())); }

    void close() override {
        error_code ignored;
        socket().close(ignored);
    }

private:
    static constexpr bool is_tls = !std::is_same_v<Stream, tcp::socket>;

    tcp::socket &socket() {
        if constexpr (is_tls)
            return stream_.next_layer();
        else
            return stream_;
    }

    RequestLine request() const { return {method_named(std::string(parser_.get().method_string())), std::string(parser_.get().target())}; }

    // The next thing to do, unless the connection broke.
    template <class Next> auto step(Next next) {
        return [self = this->shared_from_this(), next](const error_code &error, auto...) {
            if (error && error.category() == asio::error::get_ssl_category())
                self->port_.complain(*self, "the TLS handshake failed");
            if (error)
                self->port_.ended(self.get());
            else
                next(*self);
        };
    }

    void read() {
        http::async_read_header(
            stream_, buffer_, parser_,
            [self = this->shared_from_this()](const error_code &error, std::size_t) { self->on_read(error); });
    }

    void on_read(const error_code &error) {
        if (!socket().is_open()) // the port has closed and forgotten it
            return;
        if (!error && can_wait(request().target))
            port_.postpone(this);
        else if (!error)
            respond();
        else if (error == http::error::header_limit || error == http::error::buffer_overflow)
            refuse({431, "text/plain", "The request is too long.\n"}, "its request is too long");
        else if (error != http::error::end_of_stream &&
                 error.category() == http::make_error_code(http::error::bad_line_ending).category())
            refuse(reply_to_nonsense(), "it sent no HTTP request");
        else
            port_.ended(this);
    }

    void refuse(const HttpReply &made, const std::string &why) {
        port_.complain(*this, why);
        reply(made);
    }

    void reply(HttpReply made) {
        reply_ = std::move(made);
        response_ = response_head(reply_) + reply_.body;
        const std::array<asio::const_buffer, 3> parts = {asio::buffer(response_), asio::buffer(reply_.shared.text), asio::buffer(reply_.end)};
        asio::async_write(stream_, parts, step([](Session &self) { self.finish(); }));
    }

    // A connection closed over unread bytes is reset, and the client might never see the answer.
    void finish() {
        if constexpr (is_tls)
            stream_.async_shutdown([self = this->shared_from_this()](const error_code &) { self->finish_sending(); });
        else
            finish_sending();
    }
    void finish_sending() {
        error_code ignored;
        socket().shutdown(tcp::socket::shutdown_send, ignored);
        drain();
    }
    void drain() {
        socket().async_read_some(asio::buffer(rest_), step([](Session &self) { self.drain(); }));
    }

    Port &port_;
    Stream stream_;
    boost::beast::flat_buffer buffer_{2 * http_head_bytes_max};
    http::request_parser<http::empty_body> parser_;
    HttpReply reply_;
    std::string response_;
    std::array<char, 1024> rest_;
};

void Port::run() {
    while (io_.run_one() > 0)
        while (!postponed_.empty()) {
            for (int steps = 0; steps < steps_between_documents_max && io_.poll_one() > 0;)
                ++steps;
            if (postponed_.empty()) // they were closed meanwhile
                break;
            Connection *next = postponed_.front();
            postponed_.pop_front();
            next->respond();
        }
}

void Port::accept(tcp::acceptor &acceptor) {
    acceptor.async_wait(tcp::acceptor::wait_read, [this, &acceptor](const error_code &error) {
        if (error || acceptors_.empty())
            return;
        const int connection = ::accept4(acceptor.native_handle(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (connection < 0 && (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM))
            return accept_later(acceptor);
        if (connection >= 0 && !certificate_ && answer_at_once(connection, source_))
            ::close(connection);
        else if (connection >= 0)
            admit(tcp::socket(io_, acceptor.local_endpoint().protocol(), connection));
        accept(acceptor);
    });
}

void Port::accept_later(tcp::acceptor &acceptor) {
    auto pause = std::make_shared<asio::steady_timer>(io_, accept_again);
    pause->async_wait([this, &acceptor, pause](const error_code &) {
        if (!acceptors_.empty())
            accept(acceptor);
    });
}

void Port::complain(const Connection &connection, const std::string &why) {
    Complaint &complaint = complaints_[why];
    const auto now = std::chrono::steady_clock::now();
    if (now < complaint.again) {
        ++complaint.left_out;
        return;
    }
    const std::string more = complaint.left_out == 0 ? "" : " (and " + std::to_string(complaint.left_out) + " more since the last such line)";
    log_("refused a connection from " + connection.from.to_string() + ": " + why + more);
    complaint = {now + complain_every, 0};
}

void Port::close_oldest(const std::string &why) {
    complain(*connections_.front(), why);
    connections_.front()->close();
    postponed_.remove(connections_.front().get());
    connections_.pop_front();
}

void Port::admit(tcp::socket socket) {
    if (connections_.size() >= connections_max)
        close_oldest("too many connections are open");
    if (connections_.empty())
        watch_time();
    if (certificate_)
        connections_.push_back(
            std::make_shared<Session<asio::ssl::stream<tcp::socket>>>(*this, std::move(socket), certificate_->context));
    else
        connections_.push_back(std::make_shared<Session<tcp::socket>>(*this, std::move(socket)));
    const std::shared_ptr<Connection> newest = connections_.back();
    newest->start();
}

void Port::watch_time() {
    timer_.expires_after(look_interval);
    timer_.async_wait([this](const error_code &error) {
        if (error)
            return;
        const auto now = std::chrono::steady_clock::now();
        while (!connections_.empty() && connections_.front()->since + time_max < now)
            close_oldest("the client is too slow");
        if (!connections_.empty())
            watch_time();
    });
}

} // namespace

std::optional<std::string> response_to(std::string_view request, HttpSource &source, bool urgent_only) {
    const std::optional<RequestLine> line = parse_request(request);
    if (!line || (urgent_only && can_wait(line->target)))
        return std::nullopt;
    const HttpReply reply = reply_to(*line, source);
    return response_head(reply) + reply.whole_body();
}

void serve_http(const HttpServer &server, HttpSource &source) {
    Port port(server, source);
    sigset_t stop;
    sigemptyset(&stop);
    sigaddset(&stop, SIGTERM);
    ::sigprocmask(SIG_UNBLOCK, &stop, nullptr);
    port.run();
}

} // namespace pg_ha
