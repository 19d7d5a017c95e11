// SPDX-License-Identifier: PostgreSQL
//
// Dialling, the greeting from the dialler's side, and what a loss means; see link.hpp.
#include "link.hpp"

#include "core/address_text.hpp"

#include "certificate.hpp"
#include "network.hpp"

#include <algorithm>

namespace pg_ha {

namespace asio = boost::asio;
using asio::ip::tcp;
using std::chrono::milliseconds;
using std::chrono::seconds;

namespace {

constexpr Duration connect_patience = seconds(1); // then a fresh SYN is likelier to arrive than a retransmitted one
constexpr Duration pace_max = seconds(1);
constexpr Duration pace_min = milliseconds(50);
constexpr Duration pace_refused_max = seconds(10);
constexpr auto short_life = seconds(1);
constexpr unsigned short_lives_max = 3; // then even a loss is followed by a pause
constexpr unsigned hasty_dials_max = 8; // while a dying peer's kernel still accepts, 1 ms to 128 ms apart

} // namespace

Link::Link(Network &network, Endpoint endpoint)
    : network_(network), endpoint_(std::move(endpoint)), resolver_(endpoint_, network.lookup()), socket_(network.io()),
      timer_(network.io()) {}

void Link::drop_channel() {
    if (channel_)
        channel_->close();
    channel_.reset();
}

void Link::close() {
    state_ = State::closed;
    drop_channel();
    boost::system::error_code ignored;
    socket_.close(ignored);
    timer_.cancel();
}

void Link::dial(bool last_address_failed) {
    state_ = State::connecting;
    const tcp::endpoint *target = resolver_.next(last_address_failed);
    if (!resolver_.error().empty())
        network_.log(NetLogLevel::warning, "name/" + address(),
                     "could not resolve host name of peer " + address() + ": " + resolver_.error() +
                         ". Check pg_ha.peers, or use a numeric address.");
    if (target == nullptr) {
        wait_and_dial(pace(), true);
        return;
    }
    if (offer_ == 0) // another proof is for who has refused the one before
        target_ = lost_ && !last_address_failed ? home_ : *target;
    boost::system::error_code error;
    socket_ = tcp::socket(network_.io());
    socket_.open(target_.protocol(), error);
    if (error) {
        connect_failed(error);
        return;
    }
    set_link_options(socket_, network_.heartbeat_interval());
    socket_.async_connect(target_,
                          [self = shared_from_this()](const boost::system::error_code &result) { self->connected(result); });
    timer_.expires_after(connect_patience);
    timer_.async_wait([self = shared_from_this()](const boost::system::error_code &cancelled) {
        if (!cancelled && self->state_ == State::connecting) {
            boost::system::error_code ignored;
            self->socket_.close(ignored); // connected() hears of it
        }
    });
}

void Link::connected(const boost::system::error_code &error) {
    if (state_ != State::connecting)
        return;
    timer_.cancel();
    if (error) {
        connect_failed(error);
        return;
    }
    state_ = State::greeting;
    channel_ = std::make_shared<Channel>(network_.shared(), *this, std::move(socket_), Channel::Side::dialled, offer_);
    const std::shared_ptr<Channel> channel = channel_;
    channel->start();
}

void Link::connect_failed(const boost::system::error_code &error) {
    refusal_.clear();
    const bool refused_by_kernel = error == asio::error::connection_refused;
    network_.log(NetLogLevel::debug, {}, "could not connect to peer " + describe() + ": " + error.message());
    ++failures_;
    wait_and_dial(pace(), true);
    if (refused_by_kernel && lost_ && target_ == home_)
        gone();
}

void Link::on_secured() { channel_->queue(encode(network_.greeting())); }

void Link::on_frame(std::string_view payload) {
    if (state_ == State::greeting)
        greeted(payload);
    else if (!network_.receive(peer_, payload)) // may have closed this link
        if (state_ == State::established)
            refused("it violated the protocol");
}

void Link::greeted(std::string_view payload) {
    const std::optional<HandshakeAnswer> answer = decode_answer(payload);
    if (!answer) {
        refused("its handshake was not understood. Install the same version of pg_ha on both servers.");
        return;
    }
    if (!channel_->still_proven()) {
        prove_anew();
        return;
    }
    const Greeting &mine = network_.greeting();
    HandshakeRefusal refusal = answer->refusal;
    const bool theirs = refusal != HandshakeRefusal::none;
    if (!theirs)
        refusal = network_.judge_peer(answer->from);
    if (refusal == HandshakeRefusal::itself && answer->from.nonce == mine.nonce) {
        found(answer->from);
        rest(State::itself);
        return;
    }
    if (refusal == HandshakeRefusal::none && !network_.expects(*channel_))
        refusal = HandshakeRefusal::certificate;
    if (refusal != HandshakeRefusal::none) {
        const std::string what = theirs ? "it refused this node: " + explain(refusal, mine, answer->from)
                                        : "refused by this node: " + network_.explain_refusal(refusal, answer->from, *channel_);
        refusal == HandshakeRefusal::certificate ? not_taken(what) : refused(what);
        return;
    }
    found(answer->from);
    if (network_.established_link(peer_.id) != nullptr) {
        rest(State::parked);
        return;
    }
    channel_->set_established();
    state_ = State::established;
    established_at_ = SteadyClock::now();
    failures_ = refusals_ = 0;
    network_.forget_log("refused/" + address());
    network_.log(NetLogLevel::info, "up/" + address(), "connected to peer " + describe() + (channel_->certificate() != nullptr ? ", by certificate" : ""));
    if (network_.callbacks().link_up)
        network_.callbacks().link_up(peer_.id, peer_.name);
}

void Link::found(const Greeting &peer) {
    offer_ = 0;
    refusal_.clear();
    peer_ = peer;
    peer_certificate_ = channel_->certificate() != nullptr ? times_of(channel_->certificate()) : CertificateTimes{};
    home_ = target_;
    lost_ = gone_told_ = false;
}

// Nobody here to whom a link is missing.  A name may have other addresses, or soon another one.
void Link::rest(State state) {
    drop_channel();
    state_ = state;
    ++refusals_;
    timer_.expires_after(pace_refused());
    timer_.async_wait([self = shared_from_this(), state](const boost::system::error_code &cancelled) {
        if (cancelled || self->state_ != state)
            return;
        const tcp::endpoint *target = self->resolver_.next(true);
        if (target != nullptr && *target != self->target_)
            self->dial(false);
        else
            self->rest(state);
    });
}

void Link::refused(const std::string &what) {
    network_.log(NetLogLevel::warning, "refused/" + address(), "no link to peer " + describe() + ": " + what);
    drop_channel();
    lost_ = false;
    refusal_ = what;
    ++refusals_;
    wait_and_dial(pace_refused(), true);
}

void Link::on_closed(const Closure &closure) {
    const bool by_peer = closure.cause == Closure::Cause::peer;
    channel_.reset();
    if (state_ == State::established) {
        established_lost(closure);
        return;
    }
    const std::string what = closure.what + (closure.hint.empty() ? "" : ". " + closure.hint);
    if (closure.cause == Closure::Cause::unproven) {
        not_taken(what);
        return;
    }
    if (offer_ != 0) {
        refused(not_taken_because_);
        return;
    }
    if (closure.cause == Closure::Cause::protocol) {
        refused(what);
        return;
    }
    ++failures_;
    // A dying process's kernel may still accept for a moment: ask again until it refuses.
    const bool hasty = lost_ && by_peer && !gone_told_ && failures_ <= hasty_dials_max;
    wait_and_dial(hasty ? Duration(milliseconds(1 << (failures_ - 1))) : pace(), !hasty);
}

// The cluster may be changing its secret, or from that to certificates: is there another proof to offer?
void Link::not_taken(const std::string &refusal) {
    const Tls &tls = network_.shared().tls;
    if (offer_ == 0)
        not_taken_because_ = refusal;
    else if (offer_ == 1 && tls.has_certificate()) // further keys are refused for the same reason as the first
        not_taken_because_ += " Authentication with the secret failed too: " + refusal;
    if (++offer_ >= tls.offers()) {
        refused(not_taken_because_);
        return;
    }
    drop_channel();
    dial(false);
}

void Link::prove_anew() {
    network_.log(NetLogLevel::debug, {}, "link to peer " + describe() + " is closed in order to reconnect");
    drop_channel();
    offer_ = 0;
    dial(false);
}

void Link::established_lost(const Closure &closure) {
    if (SteadyClock::now() - established_at_ < short_life) {
        ++short_lives_;
    } else {
        short_lives_ = 0;
        for (const char *cause : {"up/", "lost/"})
            network_.forget_log(cause + address());
        network_.forget_log("gone/" + peer_.name);
    }
    network_.log(NetLogLevel::info, "lost/" + address(), "lost link to peer " + describe() + ": " + closure.what);
    failures_ = 0;
    lost_ = closure.cause == Closure::Cause::peer;
    if (lost_ && short_lives_ <= short_lives_max)
        dial(false);
    else
        wait_and_dial(pace(), false);
}

void Link::wait_and_dial(Duration delay, bool last_address_failed) {
    state_ = State::waiting;
    offer_ = 0;
    timer_.expires_after(delay);
    timer_.async_wait([self = shared_from_this(), last_address_failed](const boost::system::error_code &cancelled) {
        if (!cancelled && self->state_ == State::waiting)
            self->dial(last_address_failed);
    });
}

void Link::check_deadlines(SteadyClock::time_point now) {
    if (state_ == State::parked && network_.established_link(peer_.id) == nullptr)
        dial(false);
    else if (const std::shared_ptr<Channel> channel = channel_)
        channel->check_deadlines(now);
}

void Link::peer_is_back() {
    if (state_ == State::established)
        return;
    lost_ = gone_told_ = false;
    failures_ = 0;
    if (state_ == State::waiting)
        dial(false);
}

void Link::suspect() {
    switch (state_) {
    case State::established:
        probe();
        break;
    case State::waiting:
        lost_ = true;
        dial(false);
        break;
    case State::connecting:
    case State::greeting:
        lost_ = true;
        break;
    case State::parked:
    case State::itself:
    case State::closed:
        break;
    }
}

// Our link still stands, but the peer's own ended: does anybody accept there?
void Link::probe() {
    auto socket = std::make_shared<tcp::socket>(network_.io());
    socket->async_connect(home_, [self = shared_from_this(), socket](const boost::system::error_code &error) {
        if (self->state_ != State::closed && error == asio::error::connection_refused)
            self->gone();
    });
}

void Link::gone() {
    if (std::exchange(gone_told_, true))
        return;
    network_.peer_gone(peer_.id, peer_.name);
}

// 50 % to 100 % of the heartbeat interval at first, growing to at most one second.
Duration Link::pace() {
    const Duration base = std::clamp<Duration>(network_.heartbeat_interval(), pace_min, pace_max);
    const Duration grown = std::min<Duration>(base * (1 + std::min(failures_, 20U) / 2), pace_max);
    return grown / 2 + grown / 2 * (network_.random() % 1000) / 1000;
}

Duration Link::pace_refused() {
    const Duration grown = std::min<Duration>(seconds(1U << std::min(refusals_, 5U)) / 2, pace_refused_max);
    return grown / 2 + grown / 2 * (network_.random() % 1000) / 1000;
}

std::string Link::address_of_name() {
    const bool answers = state_ == State::established || state_ == State::parked;
    return answers && resolver_.may_resolve_to(home_) ? home_.address().to_string() : "";
}

std::string Link::address() const { return address_text(endpoint_); }

std::string Link::describe() const {
    return peer_.id == NodeId::none ? address() : "\"" + peer_.name + "\" at " + address();
}

} // namespace pg_ha
