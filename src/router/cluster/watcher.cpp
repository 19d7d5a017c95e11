// SPDX-License-Identifier: PostgreSQL
#include "watcher.hpp"

#include "core/address_text.hpp"
#include "os/log.hpp"

namespace pg_ha::router {

namespace {

constexpr std::chrono::milliseconds silence_timeout{3000};
constexpr std::chrono::milliseconds extra_delay_max{3000};
constexpr std::chrono::milliseconds queued_timeout{9000};

// As PostgreSQL's default authentication_timeout.
constexpr std::chrono::seconds renewal_timeout{60};

// When a planned outage ends, the waiting sessions still have to log in.
constexpr std::chrono::seconds logins_after_outage{10};

// A server that restarts is back soon. One that stays away should not have its log filled.
std::chrono::milliseconds retry_delay(int failures) {
    constexpr int quick_retries = 200;
    return std::chrono::milliseconds(failures < quick_retries ? 50 : 1000);
}

} // namespace

Watcher::Watcher(const DialSettings &settings, const Topology &topology, ServerPointer server,
                 std::chrono::milliseconds &extra_delay, std::function<void()> changed)
    : settings_(settings), topology_(topology), server_(std::move(server)), changed_(std::move(changed)),
      timer_(settings.io), extra_delay_(extra_delay) {
    timer_.start(extra_delay_, [this] { look_up(); });
}

// A server that already counts as silent gets more time, or one whose logins are slow would never be found. That must
// not delay the change to long_silent.
bool Watcher::may_be_queued() const {
    const auto now = settings_.io.now();
    const bool is_connected = stream_ || (dialer_ && dialer_->is_connected());
    const bool is_overdue = now - silent_since_ >= settings_.options.wait_timeout;
    return is_connected && now - dialed_at_ < queued_timeout &&
           server_->contact >= (is_overdue ? Contact::long_silent : Contact::silent);
}

void Watcher::expect_answer() {
    timer_.start(silence_timeout, [this] {
        if (may_be_queued() || (settings_.io.now() < renews_until_ && topology_.is_confirmed_primary(*server_)))
            return expect_answer();
        fail("it has not answered for 3 s", Contact::silent);
    });
}

// The new connection queues behind all logins, so its delay is no sign of a failure. Another attempt would only return
// to the end of that queue.
void Watcher::renew() {
    renews_until_ = settings_.io.now() + renewal_timeout;
    dial(address_);
}

// The last good address is tried too, so that a failure of DNS loses no member. A lookup outlasts the attempt
// that has begun it, because each lookup takes 5 s while the first name server is down.
void Watcher::look_up() {
    boost::system::error_code not_numeric;
    const auto numeric = boost::asio::ip::make_address(server_->address.host, not_numeric);
    if (!not_numeric)
        return dial({numeric, server_->address.port});
    if (address_.port() != 0)
        untried_ = {address_};
    expect_answer();
    if (lookup_)
        return;
    lookup_ = settings_.io.resolve(server_->address, [this](std::vector<Address> found, const std::string &failure) {
        lookup_.reset();
        if (dialer_) // the last good address is being tried
            return untried_.assign(found.begin(), found.end());
        if (found.empty())
            return fail("its name could not be resolved: " + failure, Contact::none);
        untried_.assign(std::next(found.begin()), found.end());
        dial(found.front());
    });
}

void Watcher::dial(const Address &address) {
    statuses_ = 0;
    dialed_at_ = settings_.io.now();
    expect_answer();
    dialer_.emplace(settings_, address, server_->address.host, [this, address](Dialer::Result result) {
        if (!result.stream)
            return fail(result.failure, Contact::none);
        begin(address, std::move(result));
    });
}

void Watcher::begin(const Address &address, Dialer::Result result) {
    address_ = address;
    channel_ = std::move(result.channel);
    frames_ = {};
    cluster_.clear();
    stream_.reset(std::move(result.stream));
    stream_->start({.received = [this](std::string_view bytes) { receive(bytes); },
                    .closed =
                        [this](const std::string &reason) {
                            // The server ends it at authentication_timeout and at a reload, which changes nothing.
                            if (statuses_ > 1)
                                return renew();
                            fail(statuses_ == 0 ? reason : "it is starting or stopping", Contact::none);
                        }});
    std::string hello = greeting("", {.purpose = routing::Purpose::status}, channel_);
    stream_->send(hello);
}

void Watcher::send(std::string &messages) {
    if (stream_ && statuses_ > 0 && stream_->backlog() == 0)
        stream_->send(messages);
}

void Watcher::receive(std::string_view bytes) {
    while (const std::optional<Piece> piece = frames_.next(bytes)) {
        routing::Status status;
        if (!piece->whole())
            break;
        if (cluster_.empty()) {
            const Welcomed welcomed = read_welcome(*piece, channel_);
            if (const std::optional<Error> &error = welcomed.error)
                return fail(error->message + (error->detail.empty() ? "" : ". " + error->detail) +
                                (error->hint.empty() ? "" : "\nHINT: " + error->hint),
                            Contact::none);
            cluster_ = welcomed.cluster;
        } else if (is_unreadable_report(*piece)) {
            return fail("it has sent a message that this release cannot read\n"
                        "HINT: Install the server's release of pg_ha_router.",
                        Contact::none);
        } else if (piece->type == routing::message_type && routing::decode_message(piece->body(), status)) {
            topology_.take_status(*server_, cluster_, status);
            // The delay must leave a waiting client time to reach a server that has returned.
            extra_delay_ = std::chrono::milliseconds(status.retry_delay_ms) % extra_delay_max;
            if (statuses_ = std::min(statuses_ + 1, 2); statuses_ > 1) {
                failures_ = 0;
                renews_until_ = {};
                untried_.clear();
                lookup_.reset();
                if (!std::exchange(problem_, "").empty())
                    write_log(LogLevel::info, address_text(server_->address),
                              "member \"" + server_->name + "\" answers");
            }
            const auto now = settings_.io.now();
            server_->outage_until = status.outage_seconds > 0
                                        ? now + std::chrono::seconds(status.outage_seconds)
                                        : std::min(server_->outage_until, now + logins_after_outage);
            expect_answer();
            changed_();
        }
    }
    if (frames_.broken() || frames_.inside_message())
        fail("it has sent an invalid message", Contact::none);
}

void Watcher::fail(const std::string &reason, Contact contact) {
    stream_.reset();
    dialer_.reset();
    renews_until_ = {};
    server_->has_failed = true;
    // A host that was silent stays so until it answers, even if its network now reports it as unreachable.
    if (server_->contact < Contact::silent) {
        server_->contact = contact;
        // The last answer is older if the router itself was suspended, which says nothing about the server.
        silent_since_ = settings_.io.now() - silence_timeout;
    }
    if (server_->contact == Contact::silent && settings_.io.now() - silent_since_ >= settings_.options.wait_timeout)
        server_->contact = Contact::long_silent;
    if (!untried_.empty()) {
        const Address next = untried_.front();
        untried_.erase(untried_.begin());
        dial(next);
    } else {
        if (std::exchange(problem_, reason) != reason)
            write_log(LogLevel::warning, address_text(server_->address), "not available: " + reason);
        failures_ = std::min(failures_ + 1, 1000);
        timer_.start(retry_delay(failures_) + extra_delay_, [this] { look_up(); });
    }
    changed_();
}

} // namespace pg_ha::router
