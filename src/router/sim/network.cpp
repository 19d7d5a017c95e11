// SPDX-License-Identifier: PostgreSQL
#include "network.hpp"

#include "router/protocol/startup.hpp"

#include <iomanip>
#include <iostream>

namespace pg_ha::router::sim {

namespace {

// The router takes the clock's epoch for "long ago".
constexpr Time start_of_time{1h};

} // namespace

std::string message(char type, std::string_view body) {
    std::string bytes;
    put_message(bytes, type, body);
    return bytes;
}

Network::Network(std::uint64_t seed, bool is_verbose) : random_(seed), is_verbose_(is_verbose) { now_ = start_of_time; }

Io::Operation Network::after(Duration delay, std::function<void()> action) {
    const auto timer = std::make_shared<Timer>(*this);
    timer->start(delay, std::move(action));
    return timer;
}

Io::Operation Network::connect(const Address &address, Connected done) {
    const Host &host = hosts.at(address.port());
    return after(std::max(host.unreachable_until, now()) - now() + latency(), [this, &host, address, done] {
        if (!host.accept)
            return done(nullptr, "Connection refused");
        const auto [near, far] =
            Wire::pair(*this, host, std::to_string(address.port()) + "/" + std::to_string(++connections_));
        host.accept(far);
        done(near, "");
    });
}

Io::Operation Network::resolve(const Endpoint &host, Resolved done) {
    return after(lookup_delay + latency(), [port = host.port, done] {
        done({{boost::asio::ip::address_v4::loopback(), port}}, "");
    });
}

Io::Operation Network::compute(std::function<void()> work, std::function<void()> done) {
    work();
    return after(up_to(3ms), std::move(done));
}

std::string Network::random_bytes(std::size_t count) {
    std::string bytes(count, '\0');
    std::ranges::generate(bytes, [this] { return static_cast<char>(random_()); });
    return bytes;
}

void Network::turn() {
    now_ = std::max(now_, alarms_.begin()->first) + 1ns + up_to(50us);
    ring_due_alarms();
    run_deferred();
}

// ---- the trace ----

void Network::add_to_digest(std::string_view bytes) {
    digest_ = digest_ * 31 + std::hash<std::string_view>()(bytes) +
              static_cast<std::uint64_t>(now().time_since_epoch() / 1ns);
}

void Network::trace(std::string_view actor, std::string_view text) {
    add_to_digest(text);
    if (is_verbose_)
        std::cout << std::fixed << std::setprecision(5) << std::chrono::duration<double>(now() - start_of_time).count()
                  << ' ' << actor << ' ' << text << '\n';
}

void Network::trace_messages(std::string_view sender, std::string_view bytes) {
    // The content has the versions of statements, which continue from one seed to the next.
    add_to_digest(std::to_string(bytes.size()));
    if (!is_verbose_)
        return;
    std::string text;
    if (bytes.starts_with('\0')) // a startup packet
        bytes.remove_prefix(std::min(bytes.size(), parse_startup(bytes).size));
    for_each_message(bytes, [&text](const Piece &piece) {
        const std::string_view body = piece.body();
        text += {piece.type, '('};
        for (const char c : body.substr(0, piece.type == routing::message_type ? 1 : 48))
            text += c >= ' ' && c <= '~' ? c : '.';
        text += ") ";
    });
    const std::uint64_t digest = digest_;
    trace(sender, text);
    digest_ = digest;
}

void Network::require(bool holds, std::string_view rule) {
    if (holds || !violation_.empty())
        return;
    violation_ = rule;
    trace("VIOLATION", rule);
}

// ---- connections ----

std::pair<std::shared_ptr<Wire>, std::shared_ptr<Wire>> Wire::pair(Network &network, const Host &host,
                                                                   const std::string &name) {
    const std::shared_ptr<Wire> near(new Wire(network, host, name + " >"));
    const std::shared_ptr<Wire> far(new Wire(network, host, name + " <"));
    near->peer_ = far.get();
    far->peer_ = near.get();
    return {near, far};
}

void Wire::start(Handlers handlers) {
    handlers_ = std::make_shared<Handlers>(std::move(handlers));
    schedule();
}

void Wire::send(std::string &bytes) {
    if (peer_ != nullptr && !bytes.empty()) {
        network_.trace_messages(name_, bytes);
        while (bytes.size() > 1 && network_.one_in(8)) {
            const std::size_t size = 1 + network_.below(bytes.size() - 1);
            peer_->expect(bytes.substr(0, size));
            bytes.erase(0, size);
        }
        peer_->expect(std::move(bytes));
    }
    bytes.clear();
}

void Wire::finish_sending() {
    if (peer_ != nullptr)
        peer_->expect("");
}

void Wire::set_reading(bool reading) {
    is_reading_ = reading;
    schedule();
}

void Wire::close() {
    handlers_.reset();
    timer_.stop();
    if (peer_ == nullptr)
        return;
    network_.trace(name_, "closes");
    peer_->expect("");
    std::exchange(peer_, nullptr)->peer_ = nullptr;
}

void Wire::reset_peer() {
    if (peer_ == nullptr)
        return;
    peer_->arriving_.clear();
    peer_->was_reset_ = true;
    peer_->expect("");
    std::exchange(peer_, nullptr)->peer_ = nullptr;
}

void Wire::expect(std::string bytes) {
    arriving_.push_back({network_.now() + network_.latency(), std::move(bytes)});
    schedule();
}

void Wire::schedule() {
    if (handlers_ && is_reading_ && !arriving_.empty() && !timer_.is_running())
        timer_.start(std::max({arriving_.front().arrival, host_.unreachable_until, network_.now()}) - network_.now(),
                     [this] { deliver(); });
}

// A handler may destroy the wire.
void Wire::deliver() {
    if (!is_reading_ || network_.now() < host_.unreachable_until)
        return schedule();
    const std::shared_ptr<Handlers> handlers = handlers_;
    const std::string bytes = std::move(arriving_.front().bytes);
    arriving_.pop_front();
    if (!bytes.empty()) {
        schedule();
        return handlers->received(bytes);
    }
    handlers_.reset();
    if (closes_at_end)
        close();
    handlers->closed(was_reset_ ? "Connection reset by peer" : "the connection was closed");
}

} // namespace pg_ha::router::sim
