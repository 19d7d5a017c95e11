// SPDX-License-Identifier: PostgreSQL
#include "container_restore.hpp"

#include "cli/backup/catalog.hpp"
#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/staging.hpp"
#include "cli/host/reach.hpp"
#include "driver/state_file.hpp"
#include "member/control_data.hpp"
#include "cli/host/first_data.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <iostream>
#include <sstream>

namespace pg_ha::cli {

namespace {

constexpr std::size_t restore_request_bytes_max = 4096;
constexpr std::chrono::seconds stale_check_timeout{20};
constexpr const char *restore_variable = "PG_HA_RESTORE_TO (Helm: backups.restoreTo)";

// The file is read at each attempt, because a rolling update never reaches the first pod while the others wait.
std::vector<std::string> read_restore_request() {
    const std::string file = environment("PG_HA_RESTORE_TO_FILE");
    try {
        if (!file.empty())
            return parse_restore_request(os::read_limited(file, restore_request_bytes_max));
        return parse_restore_request(environment("PG_HA_RESTORE_TO"));
    } catch (const std::runtime_error &error) {
        throw Failure(std::string("could not read the time to restore: ") + error.what(),
                      "Check PG_HA_RESTORE_TO and PG_HA_RESTORE_TO_FILE.");
    }
}

Repository staged_from_options(const ContainerBackups &backups, const LocalServer &server) {
    return backups.applied_to({server.state_directory(), "", {}, true});
}

// Any file counts, so that neither another major version, a wrong passphrase nor a damaged index hides the backups.
bool stanza_has_files(const Repository &repository) {
    const Staging staging(repository);
    try {
        require_reachable(repository);
        return !list_names(repository, "backup/" + repository.stanza()).empty() ||
               !list_names(repository, "archive/" + repository.stanza()).empty();
    } catch (const Failure &failure) {
        throw Failure(failure.what(),
                      "The repository may have backups, so no cluster is created until it is readable. " +
                          failure.hint());
    }
}

// A time that has stayed in the configuration since an earlier restore would go back too far.
void warn_of_later_commits(const Repository &repository, const TargetTime &target) {
    const RepositoryInfo info = read_info(repository);
    if (target.is_latest || info.backups.empty() || info.newest_wal.empty())
        return;
    const Catalog catalog = read_catalog(repository, info, BackupUse::restore_now);
    std::optional<WallTime> last;
    for (const auto &[id, timeline] : catalog.archive.timelines)
        last = std::max(last, last_time_in(catalog, timeline.segments, 0, &WalTimes::last_commit));
    if (last && *last > target.instant)
        std::cerr << "WARNING:  this restore leaves out the commits from " << format_instant(target.instant) << " to "
                  << format_instant(*last) << "\nHINT:  To get them, empty all volumes, and set " << restore_variable
                  << " to \"latest\".\n";
}

void restore_into_volume(const ContainerBackups &backups, const LocalServer &server,
                         const std::vector<std::string> &request) {
    const TargetTime target = parse_target_time(request.front(), current_instant());
    std::vector<std::string> attach = backups.setup_command(server, {"--attach"});
    if (backups.arguments.stanza.empty())
        attach.emplace_back("--stanza=main"); // not that of an earlier attempt
    if (const os::Ran ran = os::run(attach, os::Echo::off); ran.status != 0)
        throw Failure(os::last_lines(ran.output));
    const Repository repository = host_repository(server);
    warn_of_later_commits(repository, target);
    std::vector<std::string> command = {server.installation.program("pg_hactl"), "restore", "-D", server.directory};
    command.insert(command.end(), {"--cluster", "--all-hosts-lost", "--confirm", repository.stanza(), "--to"});
    command.insert(command.end(), request.begin(), request.end());
    if (os::run(command).status != 0 || !os::exists(server.directory + "/PG_VERSION"))
        throw std::runtime_error(std::string("nothing was restored, so no cluster is created\nHINT:  In ") +
                                 restore_variable + ", options of pg_hactl restore can follow the time.");
    if (!environment("POSTGRES_INITDB_WALDIR").empty())
        std::cerr << "WARNING:  a restore ignores POSTGRES_INITDB_WALDIR, so this server's WAL is on its data volume\n"
                     "HINT:  Once the status is healthy, switch over. Then stop this container, and empty its "
                     "volumes, so that it joins as a standby.\n";
    std::cerr << "This container now creates the cluster itself.\n";
}

// Only a host without a data directory attaches the stanza, and a restore gives the directory its name last.
bool has_attached(const LocalServer &server, const Repository &repository) {
    const std::optional<Repository> attached = newest_repository(server.directory + ".pg_ha");
    return attached && attached->has_stanza_of(repository);
}

// Returns 0 if it is unknown, because an outage of the repository must not keep a cluster from starting.
std::uint64_t archived_timeline_of(const ContainerBackups &backups, const LocalServer &server) {
    try {
        const Repository repository = staged_from_options(backups, server);
        const Staging staging(repository);
        const RepositoryInfo info = parse_info(run_pgbackrest(
            repository, {.command = "info", .arguments = {"--output=json"}, .timeout = stale_check_timeout}));
        if (info.system_identifier != read_control_data(program_directory(), server.directory).system_identifier)
            return 0;
        return std::strtoull(info.newest_wal.substr(0, timeline_digits).c_str(), nullptr, 16);
    } catch (const std::runtime_error &error) {
        std::cerr << "WARNING:  could not check whether the backups are newer than this volume: " << error.what()
                  << "\n";
        return 0;
    }
}

} // namespace

std::vector<std::string> parse_restore_request(const std::string &text) {
    std::string joined;
    for (const std::string &line : os::text_lines(text, restore_request_bytes_max))
        joined.append(" ").append(line);
    if (os::trim_blanks(joined).empty())
        return {};
    const std::size_t end = std::min(joined.find(" --"), joined.size());
    std::vector<std::string> words = {std::string(os::trim_blanks(joined.substr(0, end)))};
    std::istringstream options(joined.substr(end));
    for (std::string word; options >> word;)
        words.push_back(word);
    return words;
}

void restore_before_creation(const std::optional<ContainerBackups> &backups, const LocalServer &server) {
    const std::vector<std::string> request = read_restore_request();
    const std::string variable = restore_variable;
    if (!backups && !request.empty())
        throw Failure("a restore is requested, but this container has no repository",
                      "End its arguments with \"-- --repository LOCATION\", or remove " + variable + ".");
    if (!backups)
        return;
    const Repository repository = staged_from_options(*backups, server);
    const std::string stanza = "stanza \"" + repository.stanza() + "\" in " + repository.location();
    const bool has_database = os::exists(server.directory + "/PG_VERSION");
    if (has_database && has_attached(server, repository))
        return;
    backups->require_mounted();
    if (!stanza_has_files(repository)) {
        if (request.empty())
            return;
        throw Failure("a restore is requested, but there is no " + stanza,
                      "Check --repository and --stanza. To start without a restore, remove " + variable + ".");
    }
    if (has_database)
        throw Failure("both \"" + server.directory + "\" and " + stanza + " have data",
                      "To keep the database, choose a new name with --stanza. To restore the backups instead, empty "
                      "the volume, and set " +
                          variable + ".");
    if (request.empty())
        throw Failure("all volumes are empty, but " + stanza + " has data of an earlier cluster",
                      "To restore it, set " + variable +
                          " to \"latest\" or a time. To start with an empty database, "
                          "choose a new name with --stanza. Or bring the old volumes back.");
    restore_into_volume(*backups, server, request);
}

void wait_while_volume_is_stale(const ContainerBackups &backups, const LocalServer &server) {
    const StateView view = read_state(server.state_directory());
    const auto has_company = [&view] {
        return std::ranges::any_of(view.state.configuration.members, [&view](const Member &member) {
            return member.name != view.state.node_name && why_unreachable(member.peer).empty();
        });
    };
    // A server that is not a member yet takes part in no election.
    if (view.condition != StateCondition::valid || view.state.configuration.members.empty() || has_company())
        return;
    const std::uint64_t archived = archived_timeline_of(backups, server);
    if (archived <= raw(view.state.term))
        return;
    std::cerr << "waiting: the backups have timeline " << archived
              << ", which is newer than this volume, and no other member runs\n"
              << "HINT:  Start the other members. If all volumes are old copies, empty them, and set "
              << restore_variable << ". To continue from the old data, choose a new name with --stanza.\n";
    while (!has_company())
        os::wait_a_second();
}

} // namespace pg_ha::cli
