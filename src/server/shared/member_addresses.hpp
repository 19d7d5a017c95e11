// SPDX-License-Identifier: PostgreSQL
//
// What a server without the cluster's secret can learn from addresses: which is its own, and whether other members run.
// A backup must not be started at a member's address, where clients that list all hosts would write to it.
#pragma once

#include "core/configuration.hpp"
#include "net/credentials.hpp"

#include <string>

namespace pg_ha {

// In the data directory, so that every base backup contains it.
inline constexpr const char *members_file_name = "pg_ha.members";

// The content of that file: the PostgreSQL and pg_ha addresses of each data member.
std::string members_file_text(const Configuration &configuration);

// In rising order of danger.
enum class OtherMembers {
    none,    // this is not a member's address, or every other member's host refuses the connection
    unknown, // a member's host neither accepts nor refuses the connection
    running, // a member accepts the connection
};

struct MembersFound {
    OtherMembers state = OtherMembers::none;
    char address[300] = ""; // of the member that decided the state
};

// Blocks for name lookups, and for up to two seconds per address of another member.
MembersFound probe_other_members();

// The address of an entry of this pg_ha.peers that is in a cluster, or empty. It blocks likewise, and any thread may
// call it.
std::string find_running_peer(const std::string &peers);

ClusterSecret secret_of_observers();

// Whether a copy of this database runs there with pg_ha.mode = observe. It blocks for some seconds at most.
bool is_observer(const Endpoint &peer);

// For requests at the peer ports of the other members. Throws std::runtime_error.
struct PeerAccess {
    std::vector<Member> members;
    Credentials credentials;
};
PeerAccess read_peers();

std::string advertised_host();
std::string own_host_in_peers(); // empty: none; blocks for name lookups
bool has_peer_on_other_host();   // blocks likewise
bool listens_everywhere();       // the first of pg_ha.listen_addresses names no host

} // namespace pg_ha
