// SPDX-License-Identifier: PostgreSQL
#include "pgbackrest.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "cli/output/progress_line.hpp"
#include "client/wait.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <ctime>
#include <iostream>
#include <pwd.h>
#include <sys/wait.h>
#include <unistd.h>
#include <utility>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds ssh_test_timeout{60};
constexpr std::chrono::seconds archive_lock_timeout{60};
constexpr int file_missing_error = 55;
constexpr int file_write_error = 64;
constexpr int crypto_error = 95;
constexpr int no_valid_repository_error = 103;
constexpr std::string_view redacted = "<redacted>";
constexpr const char *host_options_variable = "PG_HA_PGBACKREST_OPTIONS";

std::string find_program(const std::string &name) {
    const char *path = std::getenv("PATH");
    for (std::string directory : os::split(std::string(path != nullptr ? path : "") + ":/usr/local/bin:/usr/bin", ':'))
        if (directory.starts_with('/') && ::access(directory.append("/").append(name).c_str(), X_OK) == 0)
            return directory;
    throw Failure(name + " is not installed on this host", "Install it with the system's package manager.");
}

std::string shell_words(const std::vector<std::string> &words) {
    std::string command;
    for (const std::string &word : words)
        command += (command.empty() ? "" : " ") + shell_word(word);
    return command;
}

std::vector<std::string> ssh_command(const Repository &repository, const std::string &port, const std::string &target) {
    const std::string program = repository.option("cmd-ssh");
    std::vector<std::string> command = {program.empty() ? "ssh" : program, "-o", "BatchMode=yes", "-o",
                                        "LogLevel=error"};
    if (!port.empty())
        command.insert(command.end(), {"-p", port});
    command.push_back(target);
    return command;
}

// The options travel as variables through ssh's standard input, so the repository host stores no passphrase.
os::Command on_repository_host(const Repository &repository, const std::vector<std::string> &words) {
    std::string variables;
    for (const auto &[name, value] : repository.options) {
        if (name.starts_with("repo1-host"))
            continue;
        variables += "PGBACKREST_";
        for (const char c : name)
            variables += c == '-' ? '_' : static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
        variables.append("=").append(value).append("\n");
    }
    variables.pop_back();
    std::vector<std::string> ssh =
        ssh_command(repository, repository.option("repo1-host-port"),
                    repository.option("repo1-host-user") + "@" + repository.option("repo1-host"));
    ssh.push_back(R"(while IFS= read -r line; do export "$line"; done; exec )" + shell_words(words));
    return {{"/bin/sh", "-c", std::string("printenv ") + host_options_variable + " | " + shell_words(ssh)},
            {{host_options_variable, variables}}};
}

std::string run_on_repository_host(const Repository &repository, const std::vector<std::string> &words,
                                   std::chrono::seconds timeout) {
    const os::Ran ran = os::run(on_repository_host(repository, words), os::Echo::off, {}, os::Family::group, timeout);
    if (ran.status != 0)
        throw Failure(pgbackrest_message(ran.output));
    return ran.output;
}

// Reads pgBackRest's log at the level "detail", in which the line of each file has "(SIZE, 12.34%)".
os::Heard hear_copy(ProgressLine &progress, const std::string &line) {
    const std::string_view level = std::string_view(line).substr(0, line.find(':'));
    if (level.ends_with(" WARN")) {
        progress.end();
        std::cerr << "WARNING:  pgBackRest:" << line.substr(level.size() + 1);
    } else if (const std::size_t sign = line.rfind("%)"); level.ends_with(" DETAIL") && sign != std::string::npos) {
        progress.show(std::strtoul(line.c_str() + line.rfind(' ', sign) + 1, nullptr, 10));
    } else if (!level.ends_with(" DETAIL") && !level.ends_with(" INFO")) {
        return os::Heard::a_line;
    }
    return os::Heard::progress;
}

os::Command command_for(const Repository &repository, const PgBackRestCall &call) {
    // pgBackRest runs these only where the repository is.
    const bool is_remote =
        !repository.option("repo1-host").empty() && (call.command == "backup" || call.command == "expire");
    const std::string remote_program = repository.option("repo1-host-cmd");
    const std::string stanza = "--stanza=" + (call.stanza.empty() ? repository.stanza() : call.stanza);
    std::vector<std::string> words = {find_program("pgbackrest"), "--config=" + repository.config_file()};
    if (is_remote)
        words = {remote_program.empty() ? "pgbackrest" : remote_program, "--no-config", stanza};
    else if (!call.command.starts_with("repo-"))
        words.insert(words.end(), {stanza, "--lock-path=" + repository.work_directory() + "/lock"});
    if (!call.progress.empty())
        words.insert(words.end(), {"--log-level-console=detail", "--log-level-stderr=off"});
    else
        words.insert(words.end(), {"--log-level-console=off",
                                   call.returns_warnings ? "--log-level-stderr=warn" : "--log-level-stderr=error"});
    words.insert(words.end(), {"--no-log-timestamp", call.command});
    // With these among the repository's options, a restore would succeed with zeros in place of some databases.
    if (call.command == "restore")
        words.insert(words.end(), {"--reset-db-include", "--reset-db-exclude"});
    words.insert(words.end(), call.arguments.begin(), call.arguments.end());
    if (is_remote)
        words.insert(words.begin(), {"/usr/bin/env", "TZ=" + call.environment.at("TZ").value_or("")});
    os::Command command = is_remote ? on_repository_host(repository, words) : os::Command(words, call.environment);
    command.environment.merge(environment_for(Child::client));
    remove_pgbackrest_variables(command.environment);
    return command;
}

} // namespace

std::string pgbackrest_message(const std::string &output) {
    constexpr std::size_t message_bytes_max = 1500;
    std::string message;
    for (std::string line : os::lines_of(output)) {
        if (const std::size_t ciphertext = line.find("Salted__"); ciphertext != std::string::npos) // OpenSSL's mark
            line.replace(ciphertext, std::string::npos, "(encrypted)");
        const std::string_view text = os::trim_blanks(std::string_view(line).substr(line.starts_with("P00 ") ? 4 : 0));
        if (!text.empty() && message.size() < message_bytes_max)
            message.append(message.empty() ? "" : "\n  ").append(text.substr(0, message_bytes_max));
    }
    return message;
}

// An S3 server quotes the access key when it refuses a request. With the ID, a witness could fetch the credentials.
std::string without_credentials(std::string text, const Repository &repository) {
    const bool has_token = repository.option("repo1-gcs-key-type") == "token"; // otherwise the key is a file's name
    for (const std::string &secret : {repository.option("repo1-s3-key-secret"), repository.option("repo1-cipher-pass"),
                                      repository.option("repo1-s3-key"), repository.option("repo1-azure-key"),
                                      has_token ? repository.option("repo1-gcs-key") : "", repository.id})
        for (std::size_t at = 0; !secret.empty() && (at = text.find(secret, at)) != std::string::npos;
             at += redacted.size())
            text.replace(at, secret.size(), redacted);
    return text;
}

std::string run_pgbackrest(const Repository &repository, const PgBackRestCall &call) {
    ProgressLine progress(call.progress);
    os::Hear hear;
    if (!call.progress.empty())
        hear = [&progress](const std::string &line) { return hear_copy(progress, line); };
    const os::Ran ran = os::run(command_for(repository, call), os::Echo::off, hear, os::Family::group, call.timeout);
    progress.end();
    if (ran.status != 0)
        throw PgBackRestError("pgbackrest " + call.command +
                                  " failed: " + pgbackrest_message(without_credentials(ran.output, repository)),
                              "", WIFEXITED(ran.status) ? WEXITSTATUS(ran.status) : -1);
    return ran.output;
}

// A repository host accepts one archive-push at a time, and PostgreSQL's archiver may be running one. pgBackRest does
// not wait for that lock, and has no exit status of its own for it.
void archive_file(const Repository &repository, const std::vector<std::string> &arguments) {
    const PgBackRestCall call = {"archive-push", arguments};
    bool has_waited = false;
    const auto is_archived = [&] {
        try {
            run_pgbackrest(repository, call);
            return true;
        } catch (const PgBackRestError &error) {
            if (error.code() != no_valid_repository_error)
                throw;
            if (!std::exchange(has_waited, true))
                std::cerr << "the repository host is busy or unreachable; trying again for up to "
                          << archive_lock_timeout.count() << " s\n";
            return false;
        }
    };
    if (repository.option("repo1-host").empty() || !poll_until(archive_lock_timeout, is_archived))
        run_pgbackrest(repository, call);
}

// The free space shows neither a quota nor another host's disk. A backup may also end because its WAL did not fit.
bool is_repository_full(const Repository &repository, const PgBackRestError &error) {
    constexpr std::uint64_t segment_bytes = 16 << 20;
    const std::string location = repository.location();
    return error.code() == file_write_error ||
           (location.starts_with('/') && os::exists(location) && os::free_bytes(location) < segment_bytes);
}

std::vector<std::string> list_names(const Repository &repository, const std::string &directory) {
    return os::lines_of(run_pgbackrest(repository, {"repo-ls", {directory}}));
}

FileSizes list_files(const Repository &repository, const std::string &directory) {
    const std::string listing = run_pgbackrest(repository, {"repo-ls", {"--recurse", "--output=json", directory}});
    const nlohmann::json entries = nlohmann::json::parse(listing); // Json would insert each key in linear time
    FileSizes files;
    for (const auto &[path, entry] : entries.items())
        if (entry.contains("size"))
            files.emplace(path, entry.at("size"));
    return files;
}

std::optional<std::string> read_repository_file(const Repository &repository, const std::string &path) {
    try {
        return run_pgbackrest(repository, {"repo-get", {path}});
    } catch (const PgBackRestError &error) {
        if (error.code() != file_missing_error && error.code() != crypto_error)
            throw;
        return std::nullopt;
    }
}

void remove_repository_directory(const Repository &repository, const std::string &directory) {
    const std::string path = repository.option("repo1-path") + "/" + directory;
    if (!repository.option("repo1-host").empty())
        run_on_repository_host(repository, {"rm", "-rf", "--", path}, std::chrono::hours(1));
    else
        os::remove_tree(path);
}

bool pgbackrest_has_option(const std::string &command, const std::string &option) {
    return os::run({find_program("pgbackrest"), "--no-config", "help", command, option}, os::Echo::off).status == 0;
}

std::string pgbackrest_version() { return os::query({find_program("pgbackrest"), "version"}).output; }

std::string system_user_name() {
    const passwd *user = ::getpwuid(::geteuid());
    return user != nullptr ? user->pw_name : std::to_string(::geteuid());
}

std::string version_from_repository_host(const Repository &repository, const std::string &host) {
    const std::string user = repository.option("pg1-host-user");
    std::vector<std::string> words = ssh_command(repository, repository.option("pg1-host-port"),
                                                 (user.empty() ? system_user_name() : user) + "@" + host);
    words.emplace_back("pgbackrest version");
    return run_on_repository_host(repository, words, ssh_test_timeout);
}

std::string version_problem(const std::string &version_output, int postgres_major) {
    using Version = std::array<unsigned long, 3>;
    const std::size_t begin = version_output.find_first_of("0123456789");
    if (!version_output.starts_with("pgBackRest ") || begin == std::string::npos)
        return "pgBackRest is not installed";
    const std::string number = version_output.substr(begin, version_output.find('\n') - begin);
    Version found{};
    const std::vector<std::string> parts = os::split(number, '.');
    for (std::size_t i = 0; i < std::min(found.size(), parts.size()); i++)
        found.at(i) = std::strtoul(parts[i].c_str(), nullptr, 10);
    const Version needed = postgres_major <= 15   ? Version{2, 41, 0}
                           : postgres_major == 16 ? Version{2, 46, 0}
                           : postgres_major == 17 ? Version{2, 53, 1}
                           : postgres_major == 18 ? Version{2, 55, 0}
                                                  : Version{2, 60, 0};
    if (found >= needed)
        return "";
    return "pgBackRest " + number + " is too old: PostgreSQL " + std::to_string(postgres_major) + " needs 2." +
           std::to_string(needed[1]) + (needed[2] == 0 ? "" : "." + std::to_string(needed[2])) + " or later";
}

std::string label_zone(const std::vector<std::string> &labels, std::int64_t now) {
    constexpr std::int64_t offset_max = 86'400; // POSIX's limit
    std::int64_t offset = 0;
    for (const std::string &label : labels) {
        std::tm time{};
        if (::strptime(label.c_str() + (label.find('_') + 1), "%Y%m%d-%H%M%S", &time) != nullptr)
            offset = std::clamp<std::int64_t>(::timegm(&time) - now, offset, offset_max);
    }
    if (offset == 0)
        return "UTC";
    offset++;
    return "UTC-" + std::to_string(offset / 3600) + ":" + std::to_string(offset / 60 % 60) + ":" +
           std::to_string(offset % 60);
}

} // namespace pg_ha::cli
