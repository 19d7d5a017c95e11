// SPDX-License-Identifier: PostgreSQL
//
// Takes a step on any member: directly on this host, and through the user's --command on the others. Requests and
// replies are written in hexadecimal digits, which pass through any number of shells unchanged.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "cli/command/command_line.hpp"
#include "cli/host/local_server.hpp"
#include "stored_record.hpp"

namespace pg_ha::cli {

void declare_member_command(CommandLine &line, std::string &command);
void check_member_command(const CommandLine &line, const std::string &command);

// The side of a procedure that runs on a member.
struct StepService {
    using Task = std::function<nlohmann::json(const LocalServer &)>;

    std::string subcommand; // that calls step_command(): "restore step"

    // Reads a request, and throws what read_record() does. The task returns the reply.
    std::function<Task(const nlohmann::json &request)> accept;

    // Finds the member's server by the option -D.
    LocalServer (*locate)(const std::string &directory) = find_local_server;

    // What the default command runs on a host with Debian's layout.
    std::string debian_program = "pg_hactl";
};

template <StoredRecord Request, StoredRecord Reply>
StepService step_service(std::string subcommand, Reply (*take)(const LocalServer &, const Request &)) {
    return {std::move(subcommand), [take](const nlohmann::json &map) -> StepService::Task {
                return [take, request = read_record<Request>(map)](const LocalServer &server) {
                    return write_record(take(server, request));
                };
            }};
}

// The subcommand that serves one request. `description` is for its help.
Action step_command(CommandLine &line, const StepService &service, const char *description);

class MemberHosts {
public:
    // `directory` is the user's -D, which the default command passes on.
    MemberHosts(StepService service, LocalServer server, std::string own_name, const std::string &command,
                const std::string &directory);

    // A request that only_checks() has a timeout, and its output is not shown. Throws Failure with the member's name,
    // and with exit_unreachable if the command brings no reply. `input` becomes the standard input of another host.
    template <StoredRecord Reply, StoredRecord Request>
    [[nodiscard]] Reply take(const Address &member, const Request &request, int input = -1) const {
        Reply reply;
        exchange(member, write_record(request), request.only_checks(), input,
                 [&reply](const nlohmann::json &map) { reply = read_record<Reply>(map); });
        return reply;
    }

private:
    using ReadReply = std::function<void(const nlohmann::json &)>;

    void exchange(const Address &member, const nlohmann::json &request, bool only_checks, int input,
                  const ReadReply &read) const;
    void exchange_remotely(const Address &member, const nlohmann::json &request, bool only_checks, int input,
                           const ReadReply &read) const;

    StepService service_;
    LocalServer server_;
    std::string own_name_;
    std::string command_;
};

} // namespace pg_ha::cli
