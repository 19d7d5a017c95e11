// SPDX-License-Identifier: PostgreSQL
#include "container_backups.hpp"

#include "cli/backup/writer.hpp"
#include "client/wait.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <csignal>
#include <iostream>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::array backup_setup_flags = {"--accept-unlogged-loss",
                                           "--attach",
                                           "--dry-run",
                                           "--no-restart",
                                           "--replace",
                                           "--second",
                                           "--take-over",
                                           "--yes",
                                           "-y"};

bool has_setup_flag(const ContainerBackups &backups, const char *flag) {
    return std::ranges::count(backups.flags, flag) > 0;
}

// Returns this host's repository, if the options would not change it. That needs no other host, and no storage.
std::optional<Repository> unchanged_repository(const ContainerBackups &backups, const LocalServer &server) {
    try {
        Repository present =
            host_repository(server, has_setup_flag(backups, "--second") ? Which::second : Which::first);
        const Repository wanted = backups.applied_to(present);
        if (wanted.options == present.options && wanted.stanza() == present.stanza())
            return present;
        return std::nullopt;
    } catch (const Failure &) {
        return std::nullopt; // the host has no repository, or the setup will report the same error
    }
}

// True after a restore, and in an old cluster that returns after the take-over.
bool awaits_take_over(const ContainerBackups &backups, const LocalServer &server, const Repository &repository) {
    if (has_setup_flag(backups, "--take-over"))
        return false;
    const RepositoryInfo info = read_info(repository);
    const std::optional<StanzaWriter> writer = info.has_stanza ? read_writer(repository, info) : std::nullopt;
    return writer && writer->cluster != cluster_id_of(server);
}

void ask_for_take_over(const ContainerBackups &backups, const LocalServer &server, const Repository &repository) {
    std::string command;
    for (const std::string &word : backups.setup_command(server, backups.flags))
        command += shell_argument(word) + " ";
    std::cerr << "WARNING:  this cluster takes no backups: " + std::string(other_writer(repository).what()) +
                     "\nHINT:  Only if that cluster is permanently stopped, run in this container: " + command +
                     "--take-over\n";
}

// The setup tests only the present members, and its rolling restart needs three voters.
void require_formed_cluster(const LocalServer &server, std::size_t host_count) {
    Session session(server.conninfo());
    const std::string voters = session.value("SELECT voters FROM " + session.required_schema() + "ha_cluster");
    if (host_count >= 3 && number(voters) < 3)
        throw Failure("the cluster does not have three voters yet");
    const std::string servers =
        session.value("SELECT count(*) FROM " + session.required_schema() + "ha_members WHERE kind = 'data'");
    if (host_count == 2 && number(servers) < 2)
        throw Failure("the second server has not joined yet");
}

void attempt_backup_setup(const ContainerBackups &backups, const LocalServer &server, std::size_t host_count) {
    const std::optional<Repository> present = unchanged_repository(backups, server);
    if (present && awaits_take_over(backups, server, *present))
        return ask_for_take_over(backups, server, *present);
    backups.require_mounted();
    require_formed_cluster(server, host_count);
    const os::Ran ran = os::run(backups.setup_command(server, backups.flags), os::Echo::off);
    if (ran.status != 0)
        throw Failure(ran.output.substr(0, ran.output.find_last_not_of('\n') + 1));
    std::cerr << ran.output;
}

// As process 1, PostgreSQL inherits this process, and would take most other exit statuses for a crash.
[[noreturn]] void repeat_backup_setup(const ContainerBackups &backups, const LocalServer &server,
                                      std::size_t host_count, pid_t postmaster) {
    ::close_range(STDERR_FILENO + 1, ~0U, 0); // one of them locks the volume
    try {
        os::wait_a_second(); // or each start would log that the server does not answer yet
        repeat_until_done(std::chrono::seconds::zero(), [&] {
            if (::kill(postmaster, 0) != 0)
                return;
            try {
                attempt_backup_setup(backups, server, host_count);
                os::remove_tree(pending_setup_file(server));
            } catch (const Failure &failure) {
                throw Failure(std::string("backup setup: ") + failure.what(), failure.hint());
            } catch (const std::exception &error) {
                throw Failure(std::string("backup setup: ") + error.what());
            }
        });
    } catch (const os::Stopped &) {
        ::_exit(exit_failed);
    }
    ::_exit(exit_done);
}

} // namespace

Repository ContainerBackups::applied_to(Repository present) const {
    RepositoryArguments given = arguments;
    try {
        given.read_secrets();
    } catch (const std::system_error &error) {
        throw Failure(error.what(), "--secrets names that file. Mount it into the container.");
    }
    present.options = changed_options(present.options, given.changes);
    if (present.id.empty() || !given.stanza.empty())
        present.id = new_repository_id(given.stanza.empty() ? "main" : given.stanza, Which::first, std::nullopt);
    return present;
}

void ContainerBackups::require_mounted() const {
    if (const std::string &place = arguments.changes.location; place.starts_with('/') && !os::exists(place))
        throw Failure("the backup repository " + place + " does not exist",
                      "Mount its storage. For a new repository, create the directory.");
}

std::vector<std::string> ContainerBackups::setup_command(const LocalServer &server,
                                                         const std::vector<std::string> &more) const {
    std::vector<std::string> words = {server.installation.program("pg_hactl"), "backup", "setup", "-D",
                                      server.directory};
    words.insert(words.end(), options.begin(), options.end());
    words.insert(words.end(), more.begin(), more.end());
    return words;
}

ContainerBackups parse_container_backups(const std::vector<std::string> &words) {
    ContainerBackups backups;
    for (const std::string &word : words)
        (std::ranges::count(backup_setup_flags, word) > 0 ? backups.flags : backups.options).push_back(word);
    CommandLine line("run", backups.options);
    unsigned keep_full = 0;
    backups.arguments.declare(line);
    line.option("keep-full", "COUNT", keep_full, "");
    line.flag("no-encryption", backups.arguments.changes.no_encryption, "");
    line.parse({});
    backups.arguments.check(line);
    if (line.given("keep-full"))
        backups.arguments.changes.keep_full = keep_full;
    if (!line.given("repository"))
        line.misuse("the options after -- need --repository");
    if (backups.arguments.secrets_file == "-")
        line.misuse("in a container, --secrets must name a file");
    return backups;
}

std::string pending_setup_file(const LocalServer &server) { return server.directory + ".backup_setup"; }

// The process is no child of PostgreSQL, which would restart if a signal ended it.
void start_backup_setup(const ContainerBackups &backups, const LocalServer &server, std::size_t host_count) {
    if (!unchanged_repository(backups, server))
        os::write_file(pending_setup_file(server), "");
    std::cout.flush();
    const pid_t postmaster = ::getpid();
    const pid_t child = ::fork();
    if (child == 0) {
        const pid_t grandchild = ::fork();
        if (grandchild == 0)
            repeat_backup_setup(backups, server, host_count, postmaster);
        ::_exit(grandchild < 0 ? exit_failed : exit_done);
    }
    if (int status = 0; child < 0 || ::waitpid(child, &status, 0) < 0 || status != 0)
        throw Failure("could not start a process for the backup setup");
}

} // namespace pg_ha::cli
