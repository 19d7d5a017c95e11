// SPDX-License-Identifier: PostgreSQL
//
// Takes a step on any member: directly on this host, and through the user's --command on the others. Requests and
// replies are written in hexadecimal digits, which pass through any number of shells unchanged.
#pragma once

#include "cli/command/command_line.hpp"
#include "member_steps.hpp"

namespace pg_ha::cli {

void declare_member_command(CommandLine &line, std::string &command);
void check_member_command(const CommandLine &line, const std::string &command);

class MemberHosts {
public:
    // `directory` is the user's -D, which the default command passes on.
    MemberHosts(LocalServer server, std::string own_name, const std::string &command, const std::string &directory);

    // Throws Failure with the member's name, and with exit_unreachable if the command brings no reply.
    [[nodiscard]] StepReply take(const RestoreMember &member, StepRequest request) const;

private:
    [[nodiscard]] StepReply take_remotely(const RestoreMember &member, const StepRequest &request) const;

    LocalServer server_;
    std::string own_name_;
    std::string command_;
};

} // namespace pg_ha::cli
