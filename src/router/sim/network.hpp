// SPDX-License-Identifier: PostgreSQL
//
// Virtual time, chance, and connections in memory. All that happens in a seed is a Timer of one Network, so the same
// seed gives the same run.
#pragma once

#include "router/io/io.hpp"
#include "router/protocol/wire.hpp"

#include <random>

namespace pg_ha::router::sim {

using namespace std::chrono_literals;
using Time = Io::Clock::time_point;
using Duration = Io::Clock::duration;

std::string message(char type, std::string_view body = "");

// While a host is unreachable, all that it sends or receives is delayed, as TCP retransmits it.
struct Host {
    Time unreachable_until;

    // It is empty while nothing listens.
    std::function<void(std::shared_ptr<class Wire>)> accept;
};

class Network final : public Io {
public:
    Network(std::uint64_t seed, bool is_verbose);

    Operation connect(const Address &address, Connected done) override;
    Operation resolve(const Endpoint &host, Resolved done) override;
    Operation compute(std::function<void()> work, std::function<void()> done) override;
    std::string random_bytes(std::size_t count) override;

    // Runs the handlers that are due next, and what they defer, as one turn of the router's loop does.
    void turn();

    std::size_t below(std::size_t bound) { return random_() % bound; }
    bool one_in(std::size_t count) { return below(count) == 0; }
    Duration up_to(Duration longest) { return Duration(below(static_cast<std::size_t>(longest.count()) + 1)); }
    template <class T> T one_of(std::initializer_list<T> values) { return values.begin()[below(values.size())]; }
    Duration latency() { return 20us + up_to(one_in(50) ? 10 * latency_max_ : latency_max_); }

    // Adds a line to the trace. The digest covers the whole trace, and tells whether two runs were the same.
    void trace(std::string_view actor, std::string_view text);
    void trace_messages(std::string_view sender, std::string_view bytes);
    [[nodiscard]] std::uint64_t digest() const { return digest_; }

    // Records the first violation of a rule.
    void require(bool holds, std::string_view rule);
    [[nodiscard]] const std::string &violation() const { return violation_; }

    Duration lookup_delay{};
    Duration status_delay{}; // of each status connection's first report

    // By port.
    std::map<std::uint16_t, Host> hosts;

private:
    Operation after(Duration delay, std::function<void()> action);
    void add_to_digest(std::string_view bytes);

    std::mt19937_64 random_;
    bool is_verbose_;
    Duration latency_max_ = one_of<Duration>({100us, 1ms, 3ms});
    std::size_t connections_ = 0;
    std::uint64_t digest_ = 0;
    std::string violation_;
};

// One end of a connection.
class Wire final : public Stream {
public:
    // Returns the ends of the side that connects and of the side that accepts.
    static std::pair<std::shared_ptr<Wire>, std::shared_ptr<Wire>> pair(Network &network, const Host &host,
                                                                        const std::string &name);
    ~Wire() override { close(); }

    void start(Handlers handlers) override;
    SSL *start_tls(const TlsContext & /*context*/) override { return nullptr; }
    [[nodiscard]] SSL *tls() const override { return nullptr; }
    void send(std::string &bytes) override;
    [[nodiscard]] std::size_t backlog() const override { return 0; }
    bool drain() override { return true; }
    void finish_sending() override;
    [[nodiscard]] bool peer_has_closed() const override { return !was_reset_; }
    void set_reading(bool reading) override;
    void close() override;
    bool give_away(const std::function<bool(int)> & /*give*/) override { return false; }
    [[nodiscard]] Address peer() const override { return {boost::asio::ip::address_v4::loopback(), 1}; }
    [[nodiscard]] Address local() const override { return peer(); }

    // The peer gets an error instead of the bytes that are still on their way. This end hears nothing more.
    void reset_peer();

    // True if writing would fail.
    [[nodiscard]] bool is_broken() const { return peer_ == nullptr; }
    [[nodiscard]] const std::string &name() const { return name_; }

    // Unlike the router, a server process can still write after it has read the end of its input.
    bool closes_at_end = true;

private:
    // Empty bytes stand for the end of the stream.
    struct Packet {
        Time arrival;
        std::string bytes;
    };

    Wire(Network &network, const Host &host, std::string name)
        : network_(network), host_(host), name_(std::move(name)), timer_(network) {}
    void expect(std::string bytes);
    void schedule();
    void deliver();

    Network &network_;
    const Host &host_;
    std::string name_;
    Wire *peer_ = nullptr;
    std::shared_ptr<Handlers> handlers_;
    std::deque<Packet> arriving_;
    Timer timer_;
    bool is_reading_ = true;
    bool was_reset_ = false;
};

} // namespace pg_ha::router::sim
