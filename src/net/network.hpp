// SPDX-License-Identifier: PostgreSQL
//
// Everything that exists while the port is open: the dialled links, the listener with its inbound
// links, and what they share.  Decides which link a message takes, which peers are dialled, and
// looks at all deadlines with one coarse timer.
#pragma once

#include "channel.hpp"
#include "handshake.hpp"
#include "log_limiter.hpp"
#include "tls.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <map>
#include <random>

namespace pg_ha {

class Link;
class Listener;

// What a peer that has dialled in has of the member with its name. The member is the process at the member's address.
enum class Claim {
    none,      // no member has this name
    name_only, // it has another identity, so the core does not take it for the member
    identity,
    address, // this process has answered there
};

class Network : public std::enable_shared_from_this<Network> {
public:
    Network(boost::asio::io_context &io, const NetCallbacks &callbacks, const NetOptions &options);
    ~Network();
    Network(const Network &) = delete;
    Network &operator=(const Network &) = delete;

    void start(); // begin to dial
    void send(const Message &message);
    void set_peers(const std::vector<Member> &members);
    void set_seeds(const std::vector<Endpoint> &seeds);
    void set_credentials(const Credentials &credentials);
    std::vector<std::string> without_certificate() const;
    std::string refusal_at(const Endpoint &peer) const;
    std::string address_of(const Member &member);
    CertificateTimes certificate_of(NodeId peer) const;
    std::string second_server() const;
    void close_inbound_links();
    void flush_dirty();
    bool has_unsent() const;

    // For the links:
    boost::asio::io_context &io() { return shared_.io; }
    ChannelShared &shared() { return shared_; }
    const NetCallbacks &callbacks() const { return callbacks_; }
    const Greeting &greeting() const { return greeting_; }
    const LookupFunction &lookup() const { return options_.lookup; }
    Duration heartbeat_interval() const { return options_.heartbeat_interval; }
    void log(NetLogLevel level, const std::string &key, const std::string &line) { log_.log(level, key, line); }
    // About a connection that has not proven the secret: a scan from many addresses makes a few lines, too.
    void log_stranger(NetLogLevel level, const std::string &key, const std::string &line) { strangers_log_.log(level, key, line); }
    void forget_log(const std::string &key) { log_.forget(key); }
    std::uint32_t random() { return random_(); }
    // May this peer have a link, as far as its greeting and its earlier messages show?
    HandshakeRefusal judge_peer(const Greeting &peer) const;
    HandshakeAnswer answer_to(const Greeting &peer, HandshakeRefusal refusal) const;
    // A frame from an established channel whose handshake named `peer`.  False: it broke the rules; close it.
    bool receive(const Greeting &peer, std::string_view payload);
    const Link *established_link(NodeId peer) const;
    Claim claim_of(const Greeting &peer) const;
    // This peer dialled us and passed the handshake: it is there, so dial it too.
    void inbound_up(NodeId peer, const boost::asio::ip::address &from);
    // An inbound link from this peer was closed by the peer's kernel.
    void inbound_lost(NodeId peer);
    void peer_gone(NodeId peer, const std::string &name);
    // Is the peer's certificate for a host that a member advertises, or that pg_ha.peers lists?  True also without one.
    bool expects(const Channel &channel) const;
    std::string explain_refusal(HandshakeRefusal refusal, const Greeting &theirs, const Channel &channel) const; // of theirs, by us

private:
    void start_tick();
    void dial_wanted();
    std::shared_ptr<Channel> route(NodeId peer);
    // Returns the release of this process of a peer if that is too old, and otherwise an empty string.
    std::string old_release_of(const Greeting &peer) const;
    bool refuses_release(const Greeting &peer, std::string_view payload);

    // The process of a peer that has proven to be older than 1.6. After an update, the peer has another nonce.
    struct OldProcess {
        std::uint64_t nonce = 0;
        std::string release;
    };

    const NetCallbacks &callbacks_;
    const NetOptions options_;
    Tls tls_;
    ChannelShared shared_;
    const Greeting greeting_;
    LogLimiter log_, strangers_log_;
    std::mt19937 random_;
    std::vector<std::shared_ptr<Channel>> spare_; // memory for flush_dirty
    std::vector<Member> members_;
    std::vector<Endpoint> seeds_;
    std::map<NodeId, OldProcess> old_processes_;
    std::vector<std::shared_ptr<Link>> links_;
    std::shared_ptr<Listener> listener_;
    boost::asio::steady_timer tick_;
};

// On every connection: no delay, and half-open links end.
void set_link_options(boost::asio::ip::tcp::socket &socket, Duration heartbeat_interval);

} // namespace pg_ha
