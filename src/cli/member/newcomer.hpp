// SPDX-License-Identifier: PostgreSQL
//
// A host whose server does not exist yet.  At PostgreSQL's port it says so to whoever connects, as a server that starts does:
// the other new ones can then tell it from a member that is down, and health checks from a dead host.  To checks over HTTP it
// says that it lives, and no to all else.
#pragma once

#include "os/descriptor.hpp"

#include <list>
#include <string>
#include <thread>

namespace pg_ha::cli {

// As a client reads it, of the host that is called so in everybody's list, and of the one that makes the cluster.  Two lists that
// begin differently would make two clusters.
std::string newcomer_says(const std::string &host, const std::string &maker);

class Newcomer {
public:
    // addresses: as in listen_addresses.  Throws Failure.
    Newcomer(const std::string &addresses, const std::string &port, const std::string &text);
    ~Newcomer(); // the port is free again

private:
    void answer_all(const std::stop_token &stop) const;

    std::string text_;
    std::list<Fd> listeners_;
    std::jthread answering_;
};

} // namespace pg_ha::cli
