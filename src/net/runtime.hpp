// SPDX-License-Identifier: PostgreSQL
//
// The network as its users see it; no Boost type shows.  One thread calls everything here.
//
// Each node dials every peer and sends on the link it dialled, so a pair of nodes has two TCP
// connections.  Only while there is no dialled link, send() answers on the link the peer dialled
// (how a node that is no member yet hears why it was refused).  TLS 1.3, both sides proven by
// certificates or by the cluster secret (external PSK with ECDHE); there is no plaintext mode.  After TLS comes one
// handshake (Hello/Welcome: version range, cluster id, node id, name, system identifier), then
// frames: 4-byte length <= 64 KiB, checked before allocation, then one encoded Message.
#pragma once

#include "credentials.hpp"
#include "member_request.hpp"

#include "driver/ports.hpp"

#include <functional>
#include <memory>

namespace pg_ha {

// The numeric addresses of a host.
struct Lookup {
    std::vector<std::string> addresses;
    std::string error; // empty: found
};
using LookupFunction = std::function<Lookup(const std::string &host)>; // may block

struct NetOptions {
    Credentials credentials;
    std::vector<std::string> listen_addresses; // numeric, "*" or "localhost"; empty: no listener
    std::uint16_t port = 7432;
    std::vector<Endpoint> seeds;
    NodeId self = NodeId::none;
    std::string node_name;
    std::uint64_t system_identifier = 0;
    Duration heartbeat_interval = std::chrono::milliseconds(200); // pacing of reconnects
    LookupFunction lookup;                                        // empty: ask the system
};

enum class NetLogLevel { debug,
                         info,
                         warning };

struct NetCallbacks {
    std::function<void(Message &&)> received;                     // authenticated; from == the handshake's node id
    std::function<void(NodeId, const std::string &name)> link_up; // dialled link passed the handshake
    std::function<void(NodeId)> peer_gone;                        // reset or closed, and reconnect refused
    std::function<void(NetLogLevel, const std::string &)> log;    // one line, rate-limited per peer and cause
    std::function<MemberReply(const MemberRequest &)> requested;  // by pg_hactl; empty: all are refused
};

class Runtime final : public Clock, public Transport {
public:
    explicit Runtime(NetCallbacks callbacks);
    ~Runtime() override;

    // Opens the port and starts dialling.  Throws std::system_error if the port can't be bound.
    // Before this only watch(), arm() and run_one() work.
    void open(const NetOptions &options);
    void close(); // port and links; watches and the timer stay
    bool is_open() const;
    // Of the same cluster.  Links stay, but for those that were proven by what is not accepted any more, or by the secret
    // before there was a certificate.
    void set_credentials(const Credentials &credentials);
    void set_seeds(const std::vector<Endpoint> &seeds);
    // Peers that have proven the secret, where a certificate would do.
    std::vector<std::string> without_certificate() const;
    // Why there is no link although something answers at this address. Empty if there is a link, or no answer.
    std::string refusal_at(const Endpoint &peer) const;
    // The numeric address at which this member has passed the handshake.  Empty without a link, or if its host is no name.
    std::string address_of(const Member &member);
    // Returns the times of the certificate that this peer showed when it was last dialled.
    CertificateTimes certificate_of(NodeId peer) const;
    // Returns the name and the address of a server that keeps claiming another member's name, or an empty string.
    std::string second_server() const;
    // Makes the peers dial again. Meanwhile, their messages take the links that this member has dialled.
    void close_inbound_links();

    // Call `ready` whenever fd is readable.  The fd stays the caller's, but becomes non-blocking.
    void watch(int fd, std::function<void()> ready);
    // Call `expired` once at `when` (CLOCK_BOOTTIME); arming again replaces it.
    void arm(Instant when, std::function<void()> expired);
    // Wait for and run at least one handler.
    void run_one();
    // The same, but it returns after `limit` at the latest.
    void run_one_for(Duration limit);
    // True inside a callback, which must call none of the functions that run handlers.
    bool is_in_handler() const;
    // Run ready handlers for at most `limit`, until all queued frames are handed to the kernel.
    void flush(Duration limit);

    Instant now() override;
    void send(const Message &message) override;
    void set_peers(const std::vector<Member> &members) override;

private:
    struct Impl;
    std::unique_ptr<Impl> impl_;
};

} // namespace pg_ha
