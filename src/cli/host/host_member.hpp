// SPDX-License-Identifier: PostgreSQL
//
// The member on this host as its state directory describes it, for commands that must also work while its server is
// stopped or has lost its data.
#pragma once

#include "local_server.hpp"
#include "client/session.hpp"
#include "core/address_text.hpp"
#include "core/event.hpp"
#include "member/watermark_block.hpp"
#include "net/member_request.hpp"

#include <chrono>

namespace pg_ha::cli {

struct HostMember {
    LocalServer server;
    std::string state_directory;
    DurableState state;

    [[nodiscard]] const std::string &name() const { return state.node_name; }
    [[nodiscard]] const std::vector<Member> &members() const { return state.configuration.members; }
    [[nodiscard]] bool is_only_data_member() const;

    // For the peer port. Throws Failure.
    [[nodiscard]] Credentials credentials() const;

    // The replication role's login, without a host.
    [[nodiscard]] Conninfo login() const;
};

// Nothing unless the state directory has a usable state of a cluster.
std::optional<HostMember> find_host_member(const LocalServer &server);

// A session of the replication role with a primary that holds its lease.
struct ReachedPrimary {
    std::string name;
    Session session;
    std::string schema;
};

// It may be this member. Throws Failure with exit_no_primary.
ReachedPrimary reach_primary(const HostMember &member);

// Throws Failure if the primary needs this member's vote for its lease. `members` are the primary's ha_members.
void check_majority_without(const std::string &name, const Answer &members);

ReachedPrimary reach_other_primary(const HostMember &member); // throws Failure if this member is the primary

// Throws Failure if the server has data, but its configuration file is not where pg_hactl looks. Every setting would
// then appear to be unset. `alternative` is the hint for a server that is not one of Debian's clusters.
void check_configuration_found(const LocalServer &server, const std::string &alternative);

// All zeros if the file is missing or damaged. Throws Failure if it has a later format.
WatermarkBlock read_watermark(const std::string &data_directory);

// Whether the configuration files list pg_ha in shared_preload_libraries.
bool preloads_pg_ha(const LocalServer &server);

// Also true if the data directory is too damaged for pg_ctl.
bool has_postmaster(const LocalServer &server);

// Throws Failure, with a hint if the server refuses that login.
Session superuser_session(const LocalServer &server);
bool refuses_login(const Failure &failure);

// Repeats the request while it is pending, up to `timeout`.
MemberReply complete_request(const Credentials &credentials, const Member &member, RequestKind kind,
                             const std::string &value, std::chrono::seconds timeout = std::chrono::seconds(60));

} // namespace pg_ha::cli
