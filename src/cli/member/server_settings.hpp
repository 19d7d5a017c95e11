// SPDX-License-Identifier: PostgreSQL
//
// The new server's settings: where each comes from, whether it fits the cluster, and how it is written.
// What the user asks for goes into postgresql.auto.conf of the new data directory, which PostgreSQL reads
// last wherever postgresql.conf lies; what is right already is not written a second time.
#pragma once

#include "cli/host/member_settings.hpp"
#include "core/configuration.hpp"
#include "client/session.hpp"

#include <optional>
#include <set>
#include <vector>

namespace pg_ha::cli {

// The text of a configuration file with these settings, each once, and without what pg_ha manages itself.
std::string edit_settings(const std::string &text, const std::map<std::string, std::string> &set);
std::string without_settings(const std::string &text, const std::set<std::string> &names); // in lower case
std::map<std::string, std::string> values_in(const std::string &text);                     // without their quotes, by names in lower case

std::string source_auto_conf(Session &server); // empty if the role may not read it

// The file of the cluster-wide settings, beside postgresql.conf.
inline constexpr const char *cluster_conf_name = "pg_ha.cluster.conf";
// The text of postgresql.conf with the block that includes that file, after these values of the server's own.  Throws Failure.
std::string with_include_block(std::string text, const std::map<std::string, std::string> &own);

// What people say of one server alone, and what holds where they say nothing.
inline const std::map<std::string, std::string> of_one_server = {
    {"pg_ha.failover_priority", "100"}, {"pg_ha.tags", ""}, {"pg_ha.voter", "on"}, {"pg_ha.zone", ""}, {"recovery_min_apply_delay", "0"}};
// A server with a configuration file of its own does not get these from the source.
inline const std::set<std::string> of_one_host = {
    "listen_addresses", "pg_ha.advertise_address", "pg_ha.listen_addresses", "pg_ha.node_name", "pg_ha.peers", "pg_ha.port", "port"};

// What a recovery to a point in time leaves behind.  Each member starts as a standby, and would stop following there.
inline const std::set<std::string> recovery_targets = {"recovery_target", "recovery_target_lsn", "recovery_target_name", "recovery_target_time",
                                                       "recovery_target_xid"};

struct MemberInfo {
    std::string name;
    bool data = true; // else a witness
    bool primary = false, streaming = false;
    bool gone = false; // unreachable: its name and its addresses may be taken over
    Endpoint peer, postgres;
};

// A new member's identity must not be that of another.  Throws Failure.
struct NewNode {
    std::string name;
    Endpoint peer, postgres;
};
void check_identity(const NewNode &node, const std::vector<MemberInfo> &members);

// `wanted`, or `wanted` with a number if an unreachable member at another address has that name. Such a member may
// return, so the cluster lets no other server take its place.
std::string free_name(const std::string &wanted, const Endpoint &peer, const std::vector<MemberInfo> &members);

// The list for pg_ha.peers, if the one that the server would have lacks somebody; else nothing.
std::optional<std::string> peers_to_write(const std::string &present, const NewNode &node,
                                          const std::vector<MemberInfo> &members);

} // namespace pg_ha::cli
