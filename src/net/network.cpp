// SPDX-License-Identifier: PostgreSQL
//
// Links, listener and what is common to both; see network.hpp.
#include "network.hpp"

#include "certificate.hpp"
#include "inbound.hpp"
#include "link.hpp"

#include "core/release.hpp"
#include "driver/codec.hpp"

#include <fcntl.h>
#include <netinet/tcp.h>

#include <algorithm>

namespace pg_ha {

namespace asio = boost::asio;

namespace {

constexpr auto tick_interval = std::chrono::milliseconds(500); // deadlines of 2 s end within 2.5 s

Greeting make_greeting(const NetOptions &options, std::uint64_t nonce) {
    Greeting greeting;
    greeting.cluster = options.credentials.secret.cluster;
    greeting.id = options.self;
    greeting.name = options.node_name;
    greeting.system_identifier = options.system_identifier;
    greeting.nonce = nonce;
    return greeting;
}

std::uint64_t random_nonce() { return make_secret().cluster.low; }

} // namespace

Network::Network(asio::io_context &io, const NetCallbacks &callbacks, const NetOptions &options)
    : callbacks_(callbacks), options_(options), tls_(options.credentials), shared_{io, tls_, {}, {}, 0},
      greeting_(make_greeting(options, random_nonce())), log_(callbacks.log, 256), strangers_log_(callbacks.log, 8),
      random_(static_cast<std::uint32_t>(random_nonce())), tick_(io) {
    if (!options.listen_addresses.empty()) {
        listener_ = std::make_shared<Listener>(*this);
        try {
            listener_->open(listen_endpoints(options.listen_addresses, options.port));
        } catch (...) {
            listener_->close();
            throw;
        }
    }
}

void Network::start() {
    set_seeds(options_.seeds);
    start_tick();
}

Network::~Network() {
    tick_.cancel();
    for (const std::shared_ptr<Link> &link : links_)
        link->close();
    if (listener_)
        listener_->close();
}

void Network::start_tick() {
    tick_.expires_after(tick_interval);
    tick_.async_wait([weak = weak_from_this()](const boost::system::error_code &cancelled) {
        const std::shared_ptr<Network> self = weak.lock();
        if (cancelled || !self)
            return;
        self->start_tick();
        const auto now = SteadyClock::now();
        const std::vector<std::shared_ptr<Link>> links = self->links_;
        for (const std::shared_ptr<Link> &link : links)
            link->check_deadlines(now);
        if (self->listener_)
            self->listener_->check_deadlines(now);
    });
}

// ---- peers ---------------------------------------------------------------------------------------

void Network::set_peers(const std::vector<Member> &members) {
    members_ = members;
    dial_wanted();
}

void Network::set_seeds(const std::vector<Endpoint> &seeds) {
    seeds_ = seeds;
    dial_wanted();
}

void Network::dial_wanted() {
    std::vector<Endpoint> wanted;
    const auto want = [&wanted](const Endpoint &endpoint) {
        if (!endpoint.host.empty() && endpoint.port != 0 &&
            std::find(wanted.begin(), wanted.end(), endpoint) == wanted.end())
            wanted.push_back(endpoint);
    };
    for (const Member &member : members_)
        if (member.id != options_.self)
            want(member.peer);
    for (const Endpoint &seed : seeds_)
        want(seed);
    std::erase_if(links_, [&wanted](const std::shared_ptr<Link> &link) {
        if (std::find(wanted.begin(), wanted.end(), link->endpoint()) != wanted.end())
            return false;
        link->close();
        return true;
    });
    for (const Endpoint &endpoint : wanted) {
        const auto same = [&endpoint](const std::shared_ptr<Link> &link) { return link->endpoint() == endpoint; };
        if (std::any_of(links_.begin(), links_.end(), same))
            continue;
        links_.push_back(std::make_shared<Link>(*this, endpoint));
        const std::shared_ptr<Link> link = links_.back();
        link->start();
    }
}

// With its first certificate a member proves itself anew to everybody, so that one sees who takes it before the secret goes.
void Network::set_credentials(const Credentials &credentials) {
    const bool first = credentials.certificate && !tls_.has_certificate();
    tls_.set_credentials(credentials);
    const auto ends = [first](const Channel &channel) { return !channel.still_proven() || (first && channel.certificate() == nullptr); };
    if (listener_)
        listener_->close_those(ends);
    const std::vector<std::shared_ptr<Link>> links = links_;
    for (const std::shared_ptr<Link> &link : links)
        if (link->established() && ends(*link->channel()))
            link->prove_anew();
}

bool Network::expects(const Channel &channel) const {
    const X509 *certificate = channel.certificate();
    return certificate == nullptr ||
           std::any_of(members_.begin(), members_.end(), [&](const Member &member) { return names_host(certificate, member.peer.host); }) ||
           std::any_of(seeds_.begin(), seeds_.end(), [&](const Endpoint &seed) { return names_host(certificate, seed.host); });
}

std::string Network::explain_refusal(HandshakeRefusal refusal, const Greeting &theirs, const Channel &channel) const {
    if (const std::string release = old_release_of(theirs); !release.empty())
        return too_old(theirs.name, release) + ". " + too_old_hint;
    const std::string hosts = refusal == HandshakeRefusal::certificate ? " It is for " + hosts_of(channel.certificate()) + "." : "";
    return explain(refusal, greeting_, theirs) + hosts;
}

std::vector<std::string> Network::without_certificate() const {
    std::vector<std::string> names;
    for (const std::shared_ptr<Link> &link : links_)
        if (tls_.has_certificate() && link->established() && link->channel()->certificate() == nullptr)
            names.push_back(link->peer_greeting().name);
    return names;
}

std::string Network::refusal_at(const Endpoint &peer) const {
    for (const std::shared_ptr<Link> &link : links_)
        if (link->endpoint() == peer)
            return link->refusal();
    return "";
}

std::string Network::address_of(const Member &member) {
    for (const std::shared_ptr<Link> &link : links_)
        if (link->endpoint() == member.peer && link->peer() == member.id)
            return link->address_of_name();
    return "";
}

// Several addresses may lead to one peer, and only the established link is current.
CertificateTimes Network::certificate_of(NodeId peer) const {
    CertificateTimes times;
    for (const std::shared_ptr<Link> &link : links_) {
        if (link->peer() == peer && link->established())
            return link->peer_certificate();
        if (link->peer() == peer && link->peer_certificate().end > times.end)
            times = link->peer_certificate();
    }
    return times;
}

void Network::close_inbound_links() {
    if (listener_)
        listener_->close_those([](const Channel &) { return true; });
}

const Link *Network::established_link(NodeId peer) const {
    for (const std::shared_ptr<Link> &link : links_)
        if (link->established() && link->peer() == peer)
            return link.get();
    return nullptr;
}

// The link to the member's address is parked if another one leads to the same process.
Claim Network::claim_of(const Greeting &peer) const {
    const auto member = std::ranges::find(members_, peer.name, &Member::name);
    if (member == members_.end())
        return Claim::none;
    const auto at_address = std::ranges::find(links_, member->peer, &Link::endpoint);
    const Link *link = at_address == links_.end() ? nullptr : established_link((*at_address)->peer());
    if (link != nullptr && link->peer_greeting().nonce == peer.nonce)
        return Claim::address;
    return peer.id == member->id ? Claim::identity : Claim::name_only;
}

std::string Network::second_server() const { return listener_ ? listener_->second_server() : ""; }

void Network::inbound_up(NodeId peer, const boost::asio::ip::address &from) {
    const auto member = std::ranges::find(members_, peer, &Member::id);
    for (const std::shared_ptr<Link> &link : links_)
        if (member != members_.end() && link->endpoint() == member->peer)
            link->suggest(from);
    const std::vector<std::shared_ptr<Link>> links = links_;
    for (const std::shared_ptr<Link> &link : links)
        if (link->peer() == peer)
            link->peer_is_back();
}

void Network::inbound_lost(NodeId peer) {
    const std::vector<std::shared_ptr<Link>> links = links_;
    for (const std::shared_ptr<Link> &link : links)
        if (link->peer() == peer)
            link->suspect();
}

void Network::peer_gone(NodeId peer, const std::string &name) {
    log_.log(NetLogLevel::info, "gone/" + name, "peer \"" + name + "\" is gone: its host refuses connections");
    if (callbacks_.peer_gone)
        callbacks_.peer_gone(peer);
}

// ---- releases before 1.6 -------------------------------------------------------------------------

std::string Network::old_release_of(const Greeting &peer) const {
    const auto old = old_processes_.find(peer.id);
    return old != old_processes_.end() && old->second.nonce == peer.nonce ? old->second.release : "";
}

HandshakeRefusal Network::judge_peer(const Greeting &peer) const {
    return old_release_of(peer).empty() ? judge(greeting_, peer) : HandshakeRefusal::version;
}

// An old release logs the two ranges of versions as the reason, so they must not overlap.
HandshakeAnswer Network::answer_to(const Greeting &peer, HandshakeRefusal refusal) const {
    HandshakeAnswer answer{refusal, greeting_};
    if (!old_release_of(peer).empty())
        answer.from.version_min = protocol_version_max;
    return answer;
}

// Only a heartbeat shows the release. The core never gets that one, and the links end: to the protocol, that is a partition.
bool Network::refuses_release(const Greeting &peer, std::string_view payload) {
    if (peer.version_max >= protocol_version_max)
        return false;
    if (std::string release = release_before_1_6(payload, peer.system_identifier != 0); !release.empty())
        old_processes_[peer.id] = {peer.nonce, std::move(release)};
    if (old_release_of(peer).empty())
        return false;
    const std::vector<std::shared_ptr<Link>> links = links_;
    for (const std::shared_ptr<Link> &link : links)
        if (link->established() && link->peer_greeting().nonce == peer.nonce)
            link->refused("refused by this node: " + explain_refusal(HandshakeRefusal::version, peer, *link->channel()));
    return true;
}

// ---- messages ------------------------------------------------------------------------------------

std::shared_ptr<Channel> Network::route(NodeId peer) {
    if (const Link *link = established_link(peer))
        return link->channel();
    return listener_ ? listener_->channel_of(peer) : nullptr;
}

void Network::send(const Message &message) {
    const std::shared_ptr<Channel> channel = route(message.to);
    if (!channel)
        return;
    // The receiver would close the link over these.
    if (message.from != greeting_.id || message.cluster != greeting_.cluster) {
        log_.log(NetLogLevel::debug, {}, "message not sent: the handshake under the new identity is not complete yet");
        return;
    }
    const std::string bytes = encode(message);
    if (bytes.size() > frame_bytes_max) {
        log_.log(NetLogLevel::warning, "large", "message of " + std::to_string(bytes.size()) + " bytes not sent: it is too large. This is a bug in pg_ha.");
        return;
    }
    if (!channel->queue(bytes))
        log_.log(NetLogLevel::debug, {}, "message dropped: the send queue to its receiver is full (" + std::to_string(shared_.frames_dropped) + " so far)");
}

bool Network::receive(const Greeting &peer, std::string_view payload) {
    if (refuses_release(peer, payload))
        return false;
    std::optional<Message> message = decode_message(payload);
    if (!message) {
        log_.log(NetLogLevel::debug, {}, "message from peer \"" + peer.name + "\" not understood");
        return true; // perhaps of a later version
    }
    if (message->from != peer.id || message->to != greeting_.id || message->cluster != greeting_.cluster) {
        log_.log(NetLogLevel::warning, "forged/" + peer.name,
                 "closed the link with peer \"" + peer.name +
                     "\": it sent a message with another sender, receiver or cluster than its handshake named. Check that server.");
        return false;
    }
    if (callbacks_.received)
        callbacks_.received(std::move(*message));
    return true;
}

void Network::flush_dirty() {
    while (!shared_.dirty.empty()) {
        std::vector<std::shared_ptr<Channel>> batch = std::move(spare_);
        batch.swap(shared_.dirty);
        for (const std::shared_ptr<Channel> &channel : batch)
            channel->flush();
        batch.clear();
        spare_ = std::move(batch);
    }
}

bool Network::has_unsent() const {
    return (listener_ && listener_->has_unsent()) ||
           std::any_of(links_.begin(), links_.end(), [](const std::shared_ptr<Link> &link) {
               return link->established() && link->channel()->has_unsent();
           });
}

void set_link_options(asio::ip::tcp::socket &socket, Duration heartbeat_interval) {
    const Duration timeout = std::clamp<Duration>(15 * heartbeat_interval, std::chrono::seconds(2), std::chrono::seconds(15));
    boost::system::error_code ignored; // each is an improvement, none a condition
    socket.native_non_blocking(true, ignored);
    socket.set_option(asio::ip::tcp::no_delay(true), ignored);
    socket.set_option(asio::socket_base::keep_alive(true), ignored);
    const int fd = socket.native_handle();
    const auto set = [fd](int option, int value) { ::setsockopt(fd, IPPROTO_TCP, option, &value, sizeof(value)); };
    const auto timeout_ms = static_cast<int>(std::chrono::duration_cast<std::chrono::milliseconds>(timeout).count());
    set(TCP_USER_TIMEOUT, timeout_ms);
    // After a cut heartbeats do not wait for TCP: for 1.6 s what was lost is sent again every 0.2 s.  BBR would not do so.
    ::setsockopt(fd, IPPROTO_TCP, TCP_CONGESTION, "reno", 4);
    set(TCP_THIN_LINEAR_TIMEOUTS, 1);
    set(TCP_KEEPIDLE, 2);
    set(TCP_KEEPINTVL, 1);
    set(TCP_KEEPCNT, 3);
    ::fcntl(fd, F_SETFD, FD_CLOEXEC);
}

} // namespace pg_ha
