// SPDX-License-Identifier: PostgreSQL
#include "member_hosts.hpp"

#include "cli/cluster/rolling.hpp"
#include "cli/host/account.hpp"
#include "cli/host/programs.hpp"
#include "client/failure.hpp"
#include "os/strings.hpp"

#include <charconv>
#include <csignal>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::string_view arguments_placeholder = "{arguments}";
constexpr std::string_view reply_prefix = "pg_hactl-reply:";
constexpr const char *default_member_command = "ssh -o ServerAliveInterval=10 {host} pg_hactl {arguments}";

constexpr const char *same_release_hint = "Install the same release on all members.";

constexpr std::chrono::seconds check_timeout = std::chrono::minutes(5);
constexpr std::chrono::seconds no_step_timeout = std::chrono::hours(24 * 365);

std::string encode_message(const nlohmann::json &message) { return os::to_hex(nlohmann::json::to_cbor(message)); }

// Stops at the first character that is no digit. Throws nlohmann::json::exception.
nlohmann::json decode_message(std::string_view text) {
    std::vector<std::uint8_t> bytes;
    for (std::uint8_t byte = 0; text.size() >= 2; text.remove_prefix(2)) {
        if (std::from_chars(text.data(), text.data() + 2, byte, 16).ptr != text.data() + 2)
            break;
        bytes.push_back(byte);
    }
    return nlohmann::json::from_cbor(bytes);
}

// ssh starts a second shell.
std::string quoted_for_ssh(const std::string &word) { return shell_word(shell_word(word)); }

int send_reply(const nlohmann::json &reply) {
    std::cout << reply_prefix << encode_message(reply) << std::endl;
    return reply.contains("error") ? exit_failed : exit_done;
}

// Every release reads these two keys, whatever its format.
int send_error(const std::string &error, const std::string &hint) {
    return send_reply({{"error", error}, {"hint", hint}});
}

// The step continues if the connection to the coordinating host breaks.
int serve_step(const StepService &service, const std::string &directory, const StepService::Task &task) {
    (void)std::signal(SIGPIPE, [](int) {});
    try {
        return send_reply({{"result", task(service.locate(directory))}});
    } catch (const Failure &failure) {
        return send_error(failure.what(), failure.hint());
    } catch (const std::runtime_error &error) {
        return send_error(error.what(), "");
    }
}

} // namespace

void declare_member_command(CommandLine &line, std::string &command) {
    line.option("command", "COMMAND", command,
                "shell command that runs pg_hactl on another member; {host}, {port}, {name} and {arguments} are "
                "replaced (default: 'ssh {host} pg_hactl {arguments}', with the same -D)");
}

void check_member_command(const CommandLine &line, const std::string &command) {
    if (line.given("command") && command.find(arguments_placeholder) == std::string::npos)
        line.misuse("--command needs {arguments}, as in 'ssh {host} sudo pg_hactl {arguments}'");
}

MemberHosts::MemberHosts(StepService service, LocalServer server, std::string own_name, const std::string &command,
                         const std::string &directory)
    : service_(std::move(service)), server_(std::move(server)), own_name_(std::move(own_name)),
      command_(command.empty() ? default_member_command : command) {
    if (command.empty() && !directory.empty())
        command_ += " -D " + quoted_for_ssh(directory);
    else if (command.empty())
        command_.replace(command_.find("pg_hactl"), std::string_view("pg_hactl").size(),
                         "env PGCLUSTER=" + quoted_for_ssh(server_.debian) + " " + service_.debian_program);
}

void MemberHosts::exchange(const Address &member, const nlohmann::json &request, bool only_checks, int input,
                           const ReadReply &read) const {
    try {
        if (member.name == own_name_)
            read(service_.accept(request)(server_));
        else
            exchange_remotely(member, request, only_checks, input, read);
    } catch (const Failure &failure) {
        throw Failure(member.name + ": " + failure.what(), failure.hint(), failure.status());
    } catch (const std::runtime_error &error) {
        throw Failure(member.name + ": " + error.what());
    }
}

void MemberHosts::exchange_remotely(const Address &member, const nlohmann::json &request, bool only_checks, int input,
                                    const ReadReply &read) const {
    std::string command = fill_in(command_, member.name, member.host, member.port);
    command.replace(command.find(arguments_placeholder), arguments_placeholder.size(),
                    service_.subcommand + " " + encode_message(request));
    std::string encoded;
    const auto hear = [&](const std::string &line) {
        if (line.starts_with(reply_prefix))
            encoded = line.substr(reply_prefix.size());
        else if (!only_checks && !line.empty())
            std::cout << "  " + member.name + ": " + line << std::flush;
        return os::Heard::a_line;
    };
    const os::Ran ran = run_as_caller(command, only_checks ? check_timeout : no_step_timeout, hear, input);
    try {
        const nlohmann::json reply = decode_message(encoded);
        if (reply.contains("error"))
            throw Failure(reply.at("error").get<std::string>(), reply.at("hint").get<std::string>());
        read(reply.at("result"));
    } catch (const FromLaterRelease &unknown) {
        throw Failure(std::string("its reply has ") + unknown.what() + ", which this release cannot read",
                      same_release_hint);
    } catch (const nlohmann::json::exception &) {
        throw Failure("could not run pg_hactl there: " +
                          (ran.output.empty() ? "the command printed nothing" : os::last_lines(ran.output)),
                      "The command is \"" + command_ +
                          "\"; --command changes it. The member needs the same release of pg_ha. If its host is "
                          "lost, add --without " +
                          member.name + ".",
                      exit_unreachable);
    }
}

Action step_command(CommandLine &line, const StepService &service, const char *description) {
    std::string directory;
    std::string encoded;
    line.operand("request", encoded);
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    line.parse({
        .description = description,
        .usage = {"REQUEST [-D DIRECTORY]"},
        .exit_status = "0 success, 1 refused or failed, 4 invalid command line.",
    });
    try {
        const StepService::Task task = service.accept(decode_message(encoded));
        return
            [directory = absolute_if_given(directory), service, task] { return serve_step(service, directory, task); };
    } catch (const FromLaterRelease &unknown) {
        return [what = std::string(unknown.what())] {
            return send_error("the request has " + what + ", which this member's release cannot read",
                              same_release_hint);
        };
    } catch (const nlohmann::json::exception &) {
        line.misuse("the request is not valid, or comes from another release");
    }
}

} // namespace pg_ha::cli
