// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl report: the output of the commands that explain an incident, in one file that a user can send to strangers.
// It must never contain a secret, a password or user data. So it has no log, and only settings that cannot be secret.
#include "cli/command/command_line.hpp"
#include "cli/host/account.hpp"
#include "cli/host/config_text.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/output/json.hpp"
#include "client/failure.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"

#include <cstring>
#include <fcntl.h>
#include <iostream>
#include <regex>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::minutes report_command_timeout{5};

// A site's own parameter can hold anything, even as a number.
bool can_be_shown(const std::string &name, const std::string &value) {
    static const std::regex names(".*_(libraries|level|mode|type|method|addresses)|synchronous_.*|.*timezone|lc_.*|"
                                  "datestyle|cluster_name|pg_ha[.](node_name|advertise_address|peers|ignored_checks)");
    static const std::regex plain("on|off|true|false|auto|-?[0-9.]+ ?([kMGT]?B|[um]?s|min|h|d)?");
    const bool is_known = name.find('.') == std::string::npos || name.starts_with("pg_ha.");
    return is_known && (std::regex_match(name, names) || std::regex_match(value, plain));
}

// An error message may quote a command, a connection string or a URL.
std::string without_secrets(std::string text, const Settings &settings) {
    static const std::regex secret(R"(((pass|secret|token|key)\w*=)('[^']*'|"[^"]*"|\S+)|(://)\S+)", std::regex::icase);
    constexpr std::size_t secret_bytes_min = 6;
    for (const auto &[name, value] : settings)
        if (value.size() >= secret_bytes_min && !can_be_shown(name, value) &&
            (!value.starts_with('/') || !os::exists(value)))
            for (std::size_t at = 0; (at = text.find(value, at)) != std::string::npos; at++)
                text.replace(at, value.size(), "...");
    return std::regex_replace(text, secret, "$1$4...");
}

// The notes of doctor quote the server's log, and the values of other members' settings.
std::string findings_in(const std::string &output) {
    const Json all = Json::parse(output.substr(std::min(output.find("{\"checks\""), output.size())), nullptr, false);
    return all.is_object() ? all.at("findings").dump(2) + "\n" : "doctor has failed\n";
}

std::string report_on(const LocalServer &server, const std::string &directory) {
    const std::string place = directory.empty() ? "" : " -D " + shell_word(directory);
    const auto output_of = [](const std::string &command) {
        std::cerr << "running pg_hactl " << command.substr(0, command.find(' ')) << "\n";
        return run_as_caller(shell_word(program_directory() + "/pg_hactl") + " " + command, report_command_timeout)
            .output;
    };
    const Settings settings =
        values_in(configuration_text(server.config_file).value_or(os::read_text(server.config_file)) + "\n" +
                  os::read_text(server.directory + "/postgresql.auto.conf"));
    const int version = server.installation.version();
    std::string text = "== versions\n" + output_of("--version") + "PostgreSQL " + std::to_string(version / 10000) +
                       "." + std::to_string(version % 10000) + "\n" +
                       run_as_caller("pgbackrest version; uname -srm", report_command_timeout).output;
    text += "\n== status\n" + output_of("status -d " + shell_word(server.conninfo().text()));
    text += "\n== doctor\n" + findings_in(output_of("doctor --json" + place));
    text += "\n== events\n" + output_of("events --all" + place) + "\n== settings\n";
    for (const auto &[name, value] : settings)
        text += name + " = " + (can_be_shown(name, value) ? value : "...") + "\n";
    return without_secrets(text, settings);
}

int run_report(const std::string &directory, const std::string &file) {
    const LocalServer server = find_local_server(directory);
    const std::string text = report_on(server, directory);
    const AsRoot root;
    const Fd output(::open(file.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
    if (output.get() < 0 || !write_at(output.get(), text, 0))
        throw Failure("could not write \"" + file + "\": " + std::strerror(errno), "Name another file with --output.");
    std::cout << "The report is in " << file
              << ". It names hosts, roles and databases, so read it before you send it.\n";
    return exit_done;
}

} // namespace

Action report_command(CommandLine &line) {
    std::string directory;
    std::string file = "pg_ha-report-" + std::to_string(std::time(nullptr)) + ".txt";
    line.option("pgdata,D", "DIRECTORY", directory, local_directory_help);
    line.option("output,o", "FILE", file, "a new file (default: pg_ha-report-TIME.txt)");
    line.parse({
        .description = "pg_hactl report writes the versions, the status, the findings of doctor, the events of all\n"
                       "members and this host's settings to one file. It leaves out secrets, passwords, logs and\n"
                       "user data. It also works while the server is down.",
        .usage = {"[-D DIRECTORY] [--output FILE]"},
        .exit_status = "0 success, 1 failure, 4 invalid command line.",
    });
    return [directory = absolute_if_given(directory), file = absolute(file)] { return run_report(directory, file); };
}

} // namespace pg_ha::cli
