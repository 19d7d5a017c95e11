// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup setup. All tests come first, and then one change of the cluster's configuration switches all members
// to the repository. A refusal or an interruption therefore leaves no member with other settings than the rest.
#include "setup.hpp"

#include "cli/command/command_line.hpp"
#include "cli/command/refusals.hpp"
#include "cli/config/change.hpp"
#include "cli/host/programs.hpp"
#include "cli/output/consent.hpp"
#include "cli/cluster/unlogged_tables.hpp"
#include "cli/restart/rolling_restart.hpp"
#include "client/wait.hpp"
#include "expiry.hpp"
#include "info.hpp"
#include "member/control_data.hpp"
#include "os/files.hpp"
#include "other_archiver.hpp"
#include "pgbackrest.hpp"
#include "probe.hpp"
#include "repository_arguments.hpp"
#include "restore_point.hpp"
#include "second_option.hpp"
#include "staging.hpp"
#include "takeover.hpp"

#include <filesystem>
#include <iostream>

namespace pg_ha::cli {

namespace {

struct BackupSetup : RepositoryArguments {
    std::string directory;
    bool take_over = false;
    bool replace = false;
    bool no_restart = false;
    bool dry_run = false;
    bool yes = false;
    bool attach = false;
    bool detach = false;
    bool off = false;
    SecondOption second;
    SwitchoverOptions switchover;
};

// What the data members are running with.
struct Archiving {
    std::vector<Address> members;
    bool needs_restart = false;
    bool has_timeout = false;
    bool has_library = false;
    std::set<std::string> of_other_tool; // settings
    std::string overrides_retention;     // a member that does
};

constexpr const char *overrides_cluster = "(source = 'command line' OR sourcefile LIKE '%/postgresql.auto.conf')";

Failure own_value(const std::string &member, const std::string &name) {
    return Failure(member + " has its own value for " + name + ", which would override the cluster's",
                   "Run ALTER SYSTEM RESET " + name +
                       " there and reload, or remove it from the server's command line.");
}

// The other tool's command is not shown, because it may contain a password.
void examine_member(Connection &member, bool replace, Archiving &archiving, Refusals &refusals) {
    const Answer settings = member.session.ask(
        std::string("SELECT name, reset_val, ") + overrides_cluster +
        " AS overrides FROM pg_catalog.pg_settings WHERE name IN"
        " ('archive_mode', 'archive_command', 'archive_library', 'archive_timeout', 'restore_command')");
    for (std::size_t row = 0; row < settings.rows(); row++) {
        const std::string name = settings.text(row, "name");
        const std::string value = settings.text(row, "reset_val");
        if (name == "archive_timeout") {
            archiving.has_timeout = archiving.has_timeout || value != "0";
            continue;
        }
        const bool is_mode = name == "archive_mode";
        if ((is_mode && value == "on") || (name == "archive_library" && value.empty()))
            continue;
        archiving.needs_restart = archiving.needs_restart || is_mode;
        archiving.has_library = archiving.has_library || name == "archive_library";
        const bool is_first_of_other_tool =
            !is_mode && !is_our_command(value) && archiving.of_other_tool.insert(name).second;
        if (is_first_of_other_tool && !replace)
            refusals.add(
                Failure("another tool has set " + name + " on " + member.name,
                        "pg_ha also works with that tool; see docs/archiving.md. To stop using it, add --replace."));
        if (settings.is_true(row, "overrides"))
            refusals.add(own_value(member.name, name));
    }
}

Archiving examine_archiving(Cluster &cluster, const BackupSetup &setup, bool needs_all_members) {
    Archiving archiving;
    Refusals refusals;
    Connection primary = cluster.primary();
    const Answer members =
        primary.session.ask("SELECT * FROM " + primary.schema + "ha_members WHERE kind = 'data' ORDER BY name");
    for (std::size_t row = 0; row < members.rows(); row++) {
        const Address &address = archiving.members.emplace_back(address_of(members, row));
        try {
            Connection member = cluster.connect(address);
            if (!setup.second.is_given)
                examine_member(member, setup.replace, archiving, refusals);
            const std::string query =
                std::string("SELECT FROM pg_catalog.pg_settings WHERE name = $1 AND ") + overrides_cluster;
            if (member.session.ask(query, {retention_setting_of(setup.second.which())}).rows() > 0)
                archiving.overrides_retention = member.name;
        } catch (const Failure &failure) {
            if (failure.status() != exit_unreachable)
                throw;
            if (needs_all_members)
                throw Failure("the repository cannot be tested on " + address.name + ": " + failure.what(),
                              "Start that member, or remove it with \"pg_hactl remove\".", exit_unreachable);
        }
    }
    refusals.raise();
    return archiving;
}

// The configuration of a repository that is off or only attached stays on the host, for restores. A setup with
// --repository inherits from it only to continue its stanza, because the user may have forgotten its passphrase.
std::optional<Repository> if_continued(const std::optional<Repository> &former, const BackupSetup &setup) {
    if (!former || (!setup.stanza.empty() && setup.stanza != former->stanza() && !setup.changes.location.empty()))
        return std::nullopt;
    if (setup.changes.location.empty())
        return former;
    const Repository named = {former->state_directory, former->id, changed_options(former->options, setup.changes),
                              true};
    if (!named.has_stanza_of(*former))
        return std::nullopt;
    const Staging staging(named);
    require_reachable(named);
    return std::ranges::count(list_names(named, "archive/" + named.stanza()), "archive.info") > 0 ? former
                                                                                                  : std::nullopt;
}

bool is_own_stanza(const Repository &repository, const LocalServer &server) {
    const RepositoryInfo info = read_info(repository);
    const std::string cluster = cluster_id_of(server);
    return info.has_stanza && read_writer(repository, info).value_or(StanzaWriter{cluster}).cluster == cluster;
}

// The results of backups count for one ID. So a setup keeps the ID only if nothing changes, the cluster is still
// archiving with it, and the storage still has its stanza. A repository with a new ID is staged.
Repository wanted_repository(const BackupSetup &setup, const LocalServer &server, const std::string &current_id) {
    const std::string directory = server.state_directory();
    const Which which = setup.second.which();
    const std::optional<Repository> newest = newest_repository(directory, which);
    const std::optional<Repository> current = read_repository(directory, current_id);
    if (!current && !current_id.empty() && setup.changes.location.empty() && !setup.take_over)
        require_repository(directory, current_id);
    const std::optional<Repository> present = current ? current : setup.attach ? newest : if_continued(newest, setup);
    const RepositoryOptions options = changed_options(present ? present->options : RepositoryOptions{}, setup.changes);
    std::string stanza = setup.stanza;
    if (const std::optional<Repository> &last = current ? current : newest; stanza.empty())
        stanza = last ? last->stanza() : which == Which::second ? host_repository(server).stanza() : "main";
    if (present && present->options == options && present->stanza() == stanza &&
        (setup.attach || (current && is_own_stanza(*current, server))))
        return *present;
    Repository repository = {directory, new_repository_id(stanza, which, newest), options, true};
    const auto resolved = [](const std::string &path) {
        std::error_code error;
        const std::string real = path.starts_with('/') ? std::filesystem::weakly_canonical(path, error).string() : path;
        return (error ? path : real) + "/";
    };
    if (resolved(repository.location()).starts_with(resolved(server.directory)))
        throw Failure("the repository must not be inside the data directory", "", exit_misused);
    return repository;
}

// Each repository host locks the stanza's name on the primary, so one backup would block the other.
void check_is_independent(const Repository &repository, const std::string &other_id) {
    const std::optional<Repository> other = read_repository(repository.state_directory, other_id);
    if (other && other->has_stanza_of(repository))
        throw Failure("the cluster's other repository is the same stanza in " + repository.location(),
                      "Choose another location.");
    if (other && other->stanza() == repository.stanza() && !other->option("repo1-host").empty() &&
        !repository.option("repo1-host").empty())
        throw Failure("two repository hosts need different names for their stanzas", "Choose another with --stanza.");
}

// The second repository inherits no passphrase, and is usually the one that leaves the site.
void check_keeps_encryption(const Repository &second, const std::string &first_id) {
    const std::optional<Repository> first = read_repository(second.state_directory, first_id);
    if (first && !first->option("repo1-cipher-pass").empty() && second.option("repo1-cipher-pass").empty())
        throw Failure("the first repository is encrypted, but the second one would not be",
                      "Give it a cipher-pass with --secrets, or add --no-encryption.");
}

// pgBackRest checks a value only in the commands that use it, and the help for a command counts as one.
void check_option_values(const Repository &repository) {
    try {
        run_pgbackrest(repository, {"help", {"backup"}});
    } catch (const PgBackRestError &error) {
        throw Failure(std::string("an option is not valid: ") + error.what());
    }
}

// Without a connection, pgBackRest reads only the control file, so this also works on a standby.
void create_stanza(const Repository &repository, const LocalServer &server) {
    try {
        run_pgbackrest(repository, {"stanza-create", {"--no-online", "--pg1-path=" + server.directory}});
    } catch (const PgBackRestError &error) {
        throw Failure(error.what(), "A stanza belongs to one cluster, one major version and one passphrase. If \"" +
                                        repository.stanza() +
                                        "\" already exists with another, choose a new name with --stanza.");
    }
}

void change_settings(Cluster &cluster, const std::map<std::string, std::optional<std::string>> &settings) {
    Parameters pairs;
    for (const auto &[name, value] : settings)
        pairs.insert(pairs.end(), {name, value});
    store_config(cluster, "config_set", {text_array(pairs)});
    wait_for_config(cluster);
}

// The server refuses to remove the setting unless it is empty.
bool turn_second_off(Cluster &cluster, Connection &primary) {
    if (repository_id_of(primary.session, Which::second).empty())
        return false;
    change_settings(cluster, {{second_repository_setting, ""}});
    change_settings(cluster, {{second_repository_setting, std::nullopt}});
    return true;
}

void distribute(Cluster &cluster, const Archiving &archiving, const Repository &repository) {
    for (const Address &member : archiving.members)
        if (const std::string problem = archiving_problem(cluster, member, repository.id, true); !problem.empty())
            throw Failure(member.name + " cannot use the repository: " + problem,
                          "No setting has been changed. Fix that, and run the same command again.");
}

void switch_to_repository(Cluster &cluster, const Archiving &archiving, const Repository &repository,
                          std::optional<std::int64_t> retention_seconds) {
    const std::map<std::string, std::string> own = repository.settings();
    std::map<std::string, std::optional<std::string>> settings(own.begin(), own.end());
    if (!archiving.has_timeout && repository.which() == Which::first)
        settings["archive_timeout"] = default_archive_timeout;
    if (retention_seconds)
        settings[retention_setting_of(repository.which())] = interval_setting(*retention_seconds);
    if (archiving.has_library)
        settings["archive_library"] = "";
    change_settings(cluster, settings);
}

void turn_archive_mode_on(const LocalServer &server, const SwitchoverOptions &switchover) {
    std::cout << "restarting the servers one at a time, to turn archive_mode on" << std::endl;
    try {
        restart_pending_servers(server.conninfo(), switchover);
    } catch (const Failure &failure) {
        throw Failure(std::string("backups are set up, but begin only after a restart: ") + failure.what(),
                      failure.hint(), failure.status());
    }
}

// A restored database has the lost cluster's setting, but the file that it names was lost with the hosts.
void end_lost_second_repository(Cluster &cluster) {
    Connection primary = cluster.primary();
    if (turn_second_off(cluster, primary))
        std::cerr << "WARNING:  the former cluster had two repositories, and this one has only one\n"
                     "HINT:  Add another with \"pg_hactl backup setup --second\".\n";
}

void confirm_expiry(const BackupSetup &setup) try {
    Consent{setup.yes, setup.dry_run}.require("That shortens the stanza's retention. Continue?");
} catch (const Failure &failure) {
    throw Failure(std::string("this setup would delete backups that the stanza has kept so far: ") + failure.what(),
                  "To keep them, omit --keep-full. To delete them, add --yes.");
}

void print_encryption(const BackupSetup &setup, const Repository &repository) {
    if (repository.option("repo1-cipher-pass").empty())
        std::cout << "The repository is not encrypted.\n";
    else
        std::cout << "The repository is encrypted"
                  << (setup.changes.secrets.contains("repo1-cipher-pass")
                          ? ""
                          : ", with the passphrase that was given earlier")
                  << ".\nKeep a copy of the passphrase outside the cluster. No backup can be restored without it.\n";
}

int set_up_backups(const BackupSetup &setup, const LocalServer &server) {
    Conninfo conninfo = server.conninfo();
    conninfo.set("dbname", "postgres"); // it has the results of the restore tests
    Cluster cluster(conninfo);
    Connection local = cluster.connect();
    const bool is_second = setup.second.is_given;
    const std::string current_id = repository_id_of(local.session, setup.second.which());
    const std::string other_id = repository_id_of(local.session, is_second ? Which::first : Which::second);
    if (is_second && other_id.empty())
        throw Failure("a second repository needs a first one", "Run the command without --second first.");
    Repository repository = wanted_repository(setup, server, current_id);
    const Staging staging(repository);
    const bool tests_members = repository.is_staged || setup.dry_run;
    Archiving archiving;
    std::optional<std::int64_t> retention_seconds;
    try {
        check_is_independent(repository, other_id);
        if (is_second && current_id.empty() && !setup.changes.no_encryption)
            check_keeps_encryption(repository, other_id);
        require_reachable(repository);
        archiving = examine_archiving(cluster, setup, tests_members);
        if (tests_members) {
            check_option_values(repository);
            std::cout << "testing " << repository.location() << std::endl;
            prove_shared_repository(cluster, archiving.members, repository, server.directory);
        }
        if (repository.is_staged && !setup.dry_run)
            create_stanza(repository, server);
        Takeover takeover(cluster, server, repository, current_id);
        // A stanza that the site's own pgBackRest writes to may still lack the timeline of a recent switchover.
        if (takeover.needs_consent() && !setup.take_over && archiving.of_other_tool.contains("archive_command")) {
            flush_to_other_archiver(cluster);
            takeover = Takeover(cluster, server, repository, current_id);
        }
        if (takeover.needs_consent() && !setup.take_over)
            throw other_writer(repository);
        retention_seconds = takeover.keep_retention(repository, setup.changes, local);
        if (retention_seconds && !archiving.overrides_retention.empty())
            throw own_value(archiving.overrides_retention, retention_setting_of(repository.which()));
        if (takeover.print_expiry(repository))
            confirm_expiry(setup);
        if (!setup.dry_run)
            takeover.record(repository);
    } catch (const Failure &failure) {
        throw Failure(failure.what(), "Nothing has been changed. " + failure.hint(), failure.status());
    }
    if (setup.dry_run) {
        std::cout << "all tests passed" << (archiving.needs_restart ? "; the servers would be restarted" : "") << "\n";
        if (archiving.needs_restart)
            warn_of_unlogged_tables(local.session);
        print_encryption(setup, repository);
        return exit_done;
    }
    cluster.hide_notices();
    if (repository.is_staged)
        distribute(cluster, archiving, repository);
    const auto is_lost = [&](const std::string &id) { return !read_repository(repository.state_directory, id); };
    if (!is_second && is_lost(current_id) && is_lost(other_id) && (setup.take_over || archiving.members.size() == 1))
        end_lost_second_repository(cluster);
    os::remove_tree(repository.state_directory + restored_site_mark); // a later create must not turn these backups off
    switch_to_repository(cluster, archiving, repository, retention_seconds);
    if (archiving.needs_restart && !setup.no_restart)
        turn_archive_mode_on(server, setup.switchover);
    std::cout << (is_second ? "the second repository is" : "backups are") << " set up: " << repository.description()
              << "\n";
    if (archiving.needs_restart && setup.no_restart)
        std::cout << "They begin after a restart. Run: pg_hactl restart --rolling\n";
    print_encryption(setup, repository);
    return exit_done;
}

int attach_repository(const BackupSetup &setup, const LocalServer &server) {
    Repository repository = wanted_repository(setup, server, "");
    const Staging staging(repository);
    require_reachable(repository);
    const RepositoryInfo info = read_named_stanza(repository);
    repository.is_staged = false;
    install_repository(repository, repository.state_directory);
    std::cout << "this host now uses " << repository.description()
              << "; number of backups: " << all_backups(info).size() << "\n";
    if (const Repository own = host_repository(server); own.has_stanza_of(repository)) {
        detach_for_restores(server);
    } else {
        attach_for_restores(server, repository);
        std::cout << "That applies to restores and to \"backup list\", until \"pg_hactl backup setup --detach\".\n"
                  << "The cluster keeps archiving to " << own.description() << ".\n";
    }
    return exit_done;
}

int detach_repository(const LocalServer &server) {
    detach_for_restores(server);
    const Repository own = host_repository(server);
    std::cout << "this host now uses " << own.description() << "\n";
    return exit_done;
}

int turn_backups_off(const LocalServer &server, Which which) {
    Cluster cluster(server.conninfo());
    Connection primary = cluster.primary();
    if (turn_second_off(cluster, primary))
        std::cout << "the second repository is off, and keeps what it has\n";
    else if (which == Which::second)
        std::cout << "nothing changed: no second repository is set up\n";
    if (which == Which::second)
        return exit_done;
    if (repository_id_of(primary.session).empty()) {
        std::cout << "nothing changed: backups are not set up\n";
        return exit_done;
    }
    std::map<std::string, std::optional<std::string>> settings = {{repository_setting, std::nullopt}};
    if (is_our_command(primary.session.value("SELECT coalesce((SELECT pg_catalog.min(cluster_value) FROM " +
                                             primary.schema +
                                             "ha_config c WHERE c.name = s.name), reset_val)"
                                             " FROM pg_catalog.pg_settings s WHERE name = 'archive_command'")))
        settings["archive_command"] = archive_command_when_off;
    if (is_our_command(primary.session.value("SHOW restore_command")))
        settings["restore_command"] = std::nullopt;
    if (primary.session.value("SHOW archive_timeout") == default_archive_timeout)
        settings["archive_timeout"] = std::nullopt;
    change_settings(cluster, settings);
    std::cout << "backups and WAL archiving are off; the repository keeps what it has\n";
    return exit_done;
}

int run_backup_setup(BackupSetup setup) {
    setup.read_secrets();
    const LocalServer server = find_local_server(setup.directory);
    if (setup.detach)
        return detach_repository(server);
    if (setup.off)
        return turn_backups_off(server, setup.second.which());
    return setup.attach ? attach_repository(setup, server) : set_up_backups(setup, server);
}

void wait_for_restored_config(Cluster &cluster) try {
    wait_for_none([&cluster] { return cluster_timeline(cluster) == 0 ? "there is no primary" : ""; },
                  {std::chrono::minutes(1)});
    wait_for_config(cluster, "the configuration is restored, but ");
} catch (const Failure &failure) {
    throw Failure(failure.what(), "Correct a setting with \"pg_hactl config set\", and run the same command again.");
}

void check_setup_arguments(const CommandLine &line, const BackupSetup &setup) {
    const bool is_bare = setup.off || setup.detach;
    const std::string mode = setup.off ? "--off" : setup.detach ? "--detach" : "--attach";
    const char *given = line.given("keep-full") ? "keep-full" : RepositoryArguments::any_given(line);
    if (is_bare && given != nullptr)
        line.misuse(mode + " cannot be combined with --" + given);
    if (setup.off && setup.detach)
        line.misuse("--off cannot be combined with --detach");
    if (is_bare && (setup.attach || setup.changes.no_encryption))
        line.misuse(mode + " cannot be combined with --attach or --no-encryption");
    if ((is_bare || setup.attach) && (setup.dry_run || setup.replace || setup.no_restart || setup.take_over))
        line.misuse(mode + " cannot be combined with --dry-run, --replace, --no-restart or --take-over");
    if (setup.second.is_given && (setup.attach || setup.detach || setup.replace || setup.no_restart))
        line.misuse("--second cannot be combined with --attach, --detach, --replace or --no-restart");
    setup.check(line);
}

} // namespace

void check_can_take_over(const LocalServer &server) {
    const char *hint = "Restore it first, with \"pg_hactl restore --cluster --all-hosts-lost\", or omit --take-over.";
    if (!server.exists() || !newest_repository(server.state_directory()))
        throw Failure(server.name() + " was not restored from a repository that this host knows", hint);
    const Repository repository = host_repository(server);
    require_reachable(repository);
    const RepositoryInfo info = read_stanza(repository);
    if (info.system_identifier != read_control_data(program_directory(), server.directory).system_identifier)
        throw Failure(server.name() + " was not restored from " + repository.description(), hint);
    if (!info.is_last_system())
        throw Failure(repository.description() + " continues with PostgreSQL " + std::to_string(info.continuing_major),
                      "Omit --take-over, and then run \"pg_hactl backup setup\" with a new name for --stanza.");
}

void take_over_backups(const LocalServer &server) {
    Cluster cluster(server.conninfo());
    wait_for_restored_config(cluster);
    BackupSetup setup;
    setup.take_over = true;
    set_up_backups(setup, server);
    archive_restore_point(cluster, host_repository(server));
    std::cout << "The cluster archives its WAL again.\n";
}

void finish_copy_of_site(const LocalServer &server) {
    Cluster cluster(server.conninfo());
    wait_for_restored_config(cluster);
    turn_backups_off(server, Which::first);
    restart_pending_servers(server.conninfo(), {});
}

Action backup_setup_command(CommandLine &line) {
    BackupSetup setup;
    unsigned keep_full = 0;
    line.option("pgdata,D", "DIRECTORY", setup.directory, local_directory_help);
    setup.second.declare(line);
    setup.declare(line);
    line.option("keep-full", "COUNT", keep_full, "keep at least so many full backups, with their WAL (default: 2)");
    line.flag("no-encryption", setup.changes.no_encryption, "use no passphrase, for a new stanza or repository");
    line.flag("replace", setup.replace, "replace another tool's archive_command and restore_command");
    line.flag("take-over", setup.take_over, "write to the stanza of another cluster, which is permanently stopped");
    line.flag("no-restart", setup.no_restart, "leave the rolling restart for archive_mode to you");
    setup.switchover.declare_for_restart(line);
    line.flag("dry-run", setup.dry_run, "only test the members and the repository");
    line.flag("yes,y", setup.yes, "do not prompt if the setup makes backups expire");
    line.flag("attach", setup.attach, "only point this host at an existing repository, to restore from it");
    line.flag("detach", setup.detach, "after --attach on a member: restore from the cluster's repository again");
    line.flag("off", setup.off, "stop backups and WAL archiving");
    line.parse({
        .description = "pg_hactl backup setup makes all members archive WAL and take backups with pgBackRest. It\n"
                       "first proves that they all read and write the same repository. If archive_mode is off, it\n"
                       "ends with a rolling restart. Run it again to change an option; the others stay as they are.",
        .usage = {"[--second] --repository LOCATION [--secrets FILE] [--keep-full COUNT]",
                  "--attach --repository LOCATION [--stanza NAME] [--secrets FILE]", "--detach | [--second] --off"},
        .exit_status = "0 success, 1 refused or not finished, 2 no primary, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    check_setup_arguments(line, setup);
    if (line.given("keep-full"))
        setup.changes.keep_full = keep_full;
    setup.directory = absolute_if_given(setup.directory);
    return with_hints_for(setup.second.which(), [setup] { return run_backup_setup(setup); });
}

} // namespace pg_ha::cli
