// SPDX-License-Identifier: PostgreSQL
//
// The steps of a restore on one member. The leader takes its own directly, and those of other members through
// "pg_hactl restore step". Each step can be repeated.
#pragma once

#include "cli/procedure/member_hosts.hpp"
#include "member_checks.hpp"

namespace pg_ha::cli {

class RestoreHosts {
public:
    // The arguments and failures are those of MemberHosts.
    RestoreHosts(const LocalServer &server, const std::string &own_name, const std::string &command,
                 const std::string &directory);
    [[nodiscard]] StepReply take(const RestoreMember &member, StepRequest request) const;

private:
    MemberHosts hosts_;
};

// The last step of the leader's and of follow. `copy` is removed afterwards.
void install_member_data(const LocalServer &server, const std::string &copy);

} // namespace pg_ha::cli
