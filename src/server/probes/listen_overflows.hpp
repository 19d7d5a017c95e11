// SPDX-License-Identifier: PostgreSQL
//
// When more clients connect than a server accepts, the kernel drops their handshakes, and a probe's too. From outside
// that looks like a firewall. The kernel's count of such drops distinguishes the two.
#pragma once

#include "core/types.hpp"

#include <iosfwd>
#include <optional>

namespace pg_ha {

// The value of TcpExt ListenOverflows in the text of /proc/net/netstat.
std::optional<std::uint64_t> parse_listen_overflows(std::istream &netstat);

class ListenOverflows {
public:
    // Reads the counter, once a second at most. It covers all ports of this network namespace.
    void update(Instant now);

    // True for longer than the members keep the result of a probe.
    bool recent() const { return recent_; }

private:
    std::optional<std::uint64_t> count_;
    Instant read_at_ = long_ago;
    Instant grew_at_ = long_ago;
    bool recent_ = false;
};

} // namespace pg_ha
