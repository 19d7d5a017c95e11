// SPDX-License-Identifier: PostgreSQL
#include "host_check.hpp"

#include "cli/backup/info.hpp"
#include "cli/backup/pgbackrest.hpp"
#include "cli/host/libraries.hpp"
#include "cli/host/trial.hpp"
#include "cli/member/setup.hpp"
#include "cli/output/table.hpp"
#include "collations.hpp"
#include "core/version.hpp"
#include "debian_move.hpp"
#include "losses.hpp"
#include "member/kept_data.hpp"
#include "member/replacement.hpp"
#include "new_cluster.hpp"
#include "os/files.hpp"
#include "os/room.hpp"
#include "package.hpp"
#include "schema_comparison.hpp"
#include "statistics.hpp"

#include <filesystem>

namespace pg_ha::cli {

namespace {

constexpr const char *manual_upgrade_hint = R"(See "Upgrading manually" in docs/major-upgrade.md.)";
constexpr std::uint64_t upgrade_wal_bytes = std::uint64_t{64} << 20;
constexpr unsigned first_major_with_origin_limit = 18;
constexpr std::uint64_t default_origin_limit = 10;
constexpr unsigned first_major_with_smaller_lock_table = 19;

// The new catalogs, their WAL or dump, and the package for the standbys.
constexpr std::uint64_t catalog_copies = 3;

// PostgreSQL loads these only when they are needed, so the trial server starts without them.
constexpr std::array library_settings = {"session_preload_libraries", "local_preload_libraries", "archive_library"};

// What all databases need of an installation.
struct DatabaseNeeds {
    std::set<std::string> extensions;
    std::map<std::string, std::string> libraries; // each with one of its users
    std::uint64_t catalog_bytes = 0;
};

void add_libraries_of_settings(const LocalServer &server, DatabaseNeeds &needs) {
    Session session = upgrade_session(server);
    for (const std::string setting : library_settings) {
        const auto add = [&](const std::string &list, const std::string &owner) {
            for (const std::string &name : path_entries(list)) {
                const bool is_plugin = setting == "local_preload_libraries" && name.find('/') == std::string::npos;
                needs.libraries[(is_plugin ? "$libdir/plugins/" : "") + name] = setting + owner;
            }
        };
        add(server.setting(setting).value_or(""), "");
        const Answer stored = session.ask(
            "SELECT substr(s, length($1) + 2) AS list, concat(' of role ' || nullif(setrole, 0)::regrole,"
            " ' in database ' || quote_ident(datname), CASE WHEN (setrole, setdatabase) = (0, 0) THEN ' of all roles' "
            "END)"
            " AS owner FROM pg_db_role_setting LEFT JOIN pg_database d ON d.oid = setdatabase, unnest(setconfig) s"
            " WHERE starts_with(s, $1 || '=')",
            {setting});
        for (std::size_t row = 0; row < stored.rows(); row++)
            add(stored.text(row, "list"), stored.text(row, "owner"));
    }
}

DatabaseNeeds database_needs(const LocalServer &server) {
    DatabaseNeeds needs;
    for (const std::string &database : database_names(server)) {
        Session session = upgrade_session(server, database);
        for (const std::string &name : first_column(session, "SELECT extname FROM pg_extension"))
            needs.extensions.insert(name);
        for (const std::string &name :
             first_column(session, "SELECT DISTINCT probin FROM pg_proc WHERE oid >= 16384 AND probin IS NOT NULL"))
            needs.libraries[name] = "a function in database \"" + database + "\"";
        needs.catalog_bytes +=
            number(session.value("SELECT sum(pg_total_relation_size(oid)) FROM pg_class"
                                 " WHERE oid < 16384 AND relkind = 'r' AND relname <> 'pg_largeobject'"));
    }
    add_libraries_of_settings(server, needs);
    return needs;
}

void check_installation(const Installation &installation, unsigned major) {
    const std::string version = std::to_string(major);
    const std::string hint = "Install PostgreSQL " + version + " with pg_ha " + library_version +
                             " on this host (postgresql-" + version + "-pg-ha)";
    for (const char *name : {"/postgres", "/pg_upgrade", "/pg_hactl"})
        if (!os::exists(installation.directory + name))
            throw Failure("\"" + installation.directory + name + "\" does not exist",
                          hint + ", or check --new-bindir.");
    if (static_cast<unsigned>(installation.version() / 10000) != major)
        throw Failure("\"" + installation.directory + "\" does not have PostgreSQL " + version,
                      "Check --to and --new-bindir.");
    if (!run_or_fail({installation.program("pg_hactl"), "--version"}, "pg_hactl does not run")
             .ends_with(std::string(" ") + library_version + "\n"))
        throw Failure("\"" + installation.directory + "\" has another release of pg_ha", hint + ".");
}

void check_running_server(const LocalServer &server, bool is_primary, Refusals &obstacles) {
    obstacles.check([&] { CheckedHost(server, Purpose::upgrade, {.container_hint = manual_upgrade_hint}); });
    Session session = upgrade_session(server);
    if (session.value("SELECT current_setting('pg_ha.replaced_files', true) = '' AND NOT bool_or(" +
                      awaits_restart(session) + ") FROM pg_settings") != "t")
        obstacles.add("the server needs a restart, for updated programs or a changed setting",
                      R"(Run "pg_hactl restart --rolling" first. For updated programs, add )"
                      "--command 'ssh {host} systemctl restart UNIT'.");
    if (!is_primary &&
        session.value("SELECT current_setting('recovery_min_apply_delay') <> '0' OR pg_is_wal_replay_paused()") == "t")
        obstacles.add("its WAL replay is delayed or paused",
                      "Let it catch up first, or stop it and leave it out with --without.");
    if (is_primary && !server.conninfo().get("host").starts_with('/'))
        obstacles.add("the server has no Unix socket, which pg_upgrade needs", "Set unix_socket_directories.");
}

// It throws for a lack of space, which the trial would make worse.
void check_directories(const UpgradeHost &host, std::uint64_t catalog_bytes, Refusals &obstacles) {
    const std::string data = os::real_path(host.journal.old_directory);
    if (const std::string path = find_inner_mount_point(data); !path.empty())
        obstacles.add("\"" + path + "\" is a mount point, so its old data cannot be set aside", manual_upgrade_hint);
    for (const auto &link : std::filesystem::directory_iterator(data + "/pg_tblspc"))
        if (!os::link_target(link.path()).starts_with('/') || os::real_path(link.path()).starts_with(data + "/"))
            obstacles.add("tablespace \"" + link.path().string() +
                              "\" is inside the data directory, or has a relative link",
                          "Give it an absolute location outside the data directory.");
    const bool copies = host.journal.plan.copies;
    os::RoomNeeded room;
    room.add(data, catalog_copies * catalog_bytes + upgrade_wal_bytes + (copies ? os::tree_bytes(data + "/base") : 0));
    for (const auto &[name, directory] : host.journal.outer) {
        for (const std::string &kept : {host.old_data().part_of(directory), host.new_data().part_of(directory)})
            if (os::exists(kept))
                obstacles.add("\"" + kept + "\" exists", "Move it away.");
        if (!directories_of_version(directory, host.journal.plan.to).empty())
            obstacles.add("tablespace \"" + directory + "\" already has a directory of the new version",
                          "Move that directory away.");
        room.add(directory,
                 name == "pg_wal" ? upgrade_wal_bytes : catalog_bytes + (copies ? os::tree_bytes(directory) : 0));
    }
    if (const auto shortage = room.shortage(5))
        throw Failure("not enough space in \"" + shortage->place + "\": " + format_bytes(shortage->needed) +
                          " needed, " + format_bytes(shortage->free) + " free",
                      "Free disk space there.");
}

void check_new_settings(const LocalServer &server, const Installation &installation) try {
    try_all_settings({server.directory, server.config_file,
                      os::read_for_edit(server.directory + "/postgresql.auto.conf"), installation},
                     server.setting("shared_preload_libraries").value_or(""));
} catch (const Failure &failure) {
    throw Failure(std::string("in the new version, ") + failure.what(),
                  R"(Remove the setting from that file, or with "pg_hactl config reset".)");
}

// Returns the libraries that are missing.
std::set<std::string> check_software(const NewCluster &trial, const DatabaseNeeds &needs, Refusals &obstacles) {
    const char *hint = "Install its package for the new version on this host, or drop what uses it.";
    Session session(trial.conninfo("postgres"));
    const std::vector<std::string> available = first_column(session, "SELECT name FROM pg_available_extensions");
    for (const std::string &name : needs.extensions)
        if (std::ranges::count(available, name) == 0)
            obstacles.add("the new version lacks extension \"" + name + "\"", hint);
    // A transform needs the libraries of its type and its language, whose names are shorter.
    std::vector<std::pair<std::string, std::string>> libraries(needs.libraries.begin(), needs.libraries.end());
    std::ranges::stable_sort(libraries, {}, [](const auto &library) { return library.first.size(); });
    std::set<std::string> missing;
    for (const auto &[name, user] : libraries)
        try {
            session.ask(session.value("SELECT format('LOAD %L', $1::text)", {name}));
        } catch (const Failure &failure) {
            obstacles.add("the new version cannot load a library for " + user + ": " + server_message(session, failure),
                          hint);
            missing.insert(name);
        }
    return missing;
}

void note_changed_defaults(const LocalServer &server, const NewCluster &trial, std::vector<std::string> &notes) {
    const std::string old_defaults = upgrade_session(server).value(
        "SELECT json_object_agg(name, boot_val) FROM pg_settings WHERE source = 'default' AND context <> 'internal'");
    const std::string changes =
        Session(trial.conninfo("postgres"))
            .value("SELECT coalesce(string_agg(format('%s (%L to %L)', name, value, boot_val), ', ' ORDER BY name), '')"
                   " FROM pg_settings JOIN json_each_text($1) ON key = name WHERE value <> boot_val",
                   {old_defaults});
    if (!changes.empty())
        notes.push_back("these settings get the new version's default: " + changes);
}

// In the old version, max_replication_slots is that limit. The new setting cannot be added, because both versions read
// the same configuration files, and the old one would not start after a rollback.
void check_origin_limit(const LocalServer &server, const UpgradePlan &plan) {
    if (plan.from >= first_major_with_origin_limit || plan.to < first_major_with_origin_limit)
        return;
    const std::string origins = upgrade_session(server).value("SELECT count(*) FROM pg_replication_origin");
    if (number(origins) > default_origin_limit)
        throw Failure("the cluster has " + origins + " replication origins, but the new version would allow only " +
                          std::to_string(default_origin_limit),
                      std::string("Upgrade manually, and raise max_active_replication_origins in the new version. ") +
                          manual_upgrade_hint);
}

// The default has doubled for that reason, but a configured value stays.
void note_smaller_lock_table(const LocalServer &server, const UpgradePlan &plan, std::vector<std::string> &notes) {
    if (plan.from >= first_major_with_smaller_lock_table || plan.to < first_major_with_smaller_lock_table)
        return;
    Session session = upgrade_session(server);
    const char *doubled_setting =
        "SELECT 2 * setting::int FROM pg_settings WHERE name = 'max_locks_per_transaction' AND source <> 'default'";
    for (const std::string &doubled : first_column(session, doubled_setting))
        notes.push_back("the new version needs max_locks_per_transaction = " + doubled + " for as many locks as now");
}

void note_ending_sessions(const LocalServer &server, std::vector<std::string> &notes) {
    Session session = upgrade_session(server);
    const Answer ending = session.ask("WITH routed AS (TABLE " + session.required_schema() + "ha_routed_sessions)" +
                                      " SELECT count(*) + (SELECT count(*) FROM routed WHERE pid = 0) AS count"
                                      " FROM pg_stat_activity WHERE backend_type = 'client backend'"
                                      " AND application_name !~ '^pg_ha'"
                                      " AND pid NOT IN (SELECT pid FROM routed WHERE can_move)");
    if (ending.text(0, "count") != "0")
        notes.push_back("sessions that no router can move will end (now: " + ending.text(0, "count") + ")");
}

// The export of the statistics stands for their import.
void time_remaining_work(const LocalServer &server, const std::string &trial_directory, TrialTimes &times) {
    for (const std::string &database : database_names(server))
        times.statistics.push_back(seconds_of([&] { export_statistics(server, database); }));
    times.packing = seconds_of([&] {
        std::vector<std::string> paths;
        for (const auto &entry : std::filesystem::recursive_directory_iterator(trial_directory + "/base"))
            paths.push_back(entry.path().string().substr(trial_directory.size() + 1));
        write_package(trial_directory, paths, trial_directory + "/package");
    });
}

// The standbys will get the primary's new catalogs, so only those are compared.
void rehearse(const UpgradeHost &host, const std::string &directory, const DatabaseNeeds &needs, bool is_primary,
              UpgradeReply &reply, Refusals &obstacles) {
    const LocalServer server = host.old_server();
    const auto start = std::chrono::steady_clock::now();
    NewCluster trial(host, directory);
    TrialTimes times = {.initdb = std::chrono::duration<double>(std::chrono::steady_clock::now() - start).count()};
    std::filesystem::create_hard_link(server.directory + "/base/" + os::entries(server.directory + "/base").at(0) +
                                          "/PG_VERSION",
                                      directory + "/link");
    trial.start();
    const std::set<std::string> missing_libraries = check_software(trial, needs, obstacles);
    note_changed_defaults(server, trial, reply.notes);
    std::optional<SchemaComparison> comparison;
    if (is_primary)
        comparison.emplace(server, trial);
    trial.stop();
    const std::string hba_option = "--hba_file=" + server.setting("hba_file").value_or("");
    times.restart = seconds_of([&] {
        obstacles.check([&] { trial.start({hba_option}); });
        trial.stop();
    });
    if (is_primary)
        obstacles.check([&] { times.check = seconds_of([&] { trial.check(); }); });
    trial.start({"--client_min_messages=error"}); // PostgreSQL would warn each session of a changed collation
    const RestoredSchema restored = restore_trial_schema(server, trial, missing_libraries, obstacles, times);
    if (comparison)
        reply.schema_changes = comparison->differences(restored);
    for (const auto &[database, omitted] : restored.databases)
        check_collations(server, trial.conninfo(database), database, reply, obstacles);
    if (is_primary) {
        trial.stop();
        time_remaining_work(server, directory, times);
        reply.rehearsal_seconds = times.expected_downtime(upgrade_jobs());
    }
}

void check_new_version(const UpgradeHost &host, bool is_primary, UpgradeReply &reply, Refusals &obstacles) {
    const LocalServer server = host.old_server();
    const Installation installation = host.new_server().installation;
    const DatabaseNeeds needs = database_needs(server);
    const bool has_space = obstacles.check([&] { check_directories(host, needs.catalog_bytes, obstacles); });
    if (const std::string bindir = "/usr/lib/postgresql/" + std::to_string(host.journal.plan.to) + "/bin";
        !server.debian.empty() && installation.directory != bindir && !os::exists(bindir + "/pg_ctl"))
        obstacles.add("Debian starts the new version only from \"" + bindir + "\"", "Install it there, with pg_ha.");
    check_installation(installation, host.journal.plan.to);
    obstacles.check([&] { check_new_settings(server, installation); });
    obstacles.check([&] {
        if (check_can_rename(server, host.new_server()))
            reply.notes.push_back(host.new_server().name() + " has no tables, and will be dropped");
    });
    if (!has_space)
        return;
    const JournalFiles scratch = {host.files.data_directory, "upgrade_check", ""};
    const Fd lock = scratch.lock_command();
    const std::string directory = scratch.directory() + "/data";
    stop_in_directory(installation, directory, "immediate"); // of a command that was killed
    os::remove_tree(directory);
    const auto clear = [&] {
        stop_in_directory(installation, directory, "immediate");
        remove_kept_directory(scratch.directory());
        os::sync_directory(os::existing_part_of(scratch.directory()));
    };
    try {
        rehearse(host, directory, needs, is_primary, reply, obstacles);
        clear();
    } catch (const std::exception &) {
        clear();
        throw;
    } catch (const os::Stopped &) {
        remove_kept_directory(scratch.directory()); // a server ends within a minute once its lock file is gone
        throw;
    }
}

void check_backup_program(const LocalServer &server, const UpgradePlan &plan, Refusals &obstacles) {
    if (const std::string problem = version_problem(pgbackrest_version(), static_cast<int>(plan.to)); !problem.empty())
        obstacles.add(problem, "Update pgBackRest on all hosts.");
    read_stanza(host_repository(server)); // in a late rollback, each host restores its own tables
}

} // namespace

UpgradeReply check_upgrade_host(const UpgradeHost &host, bool is_primary, Refusals &obstacles) {
    const UpgradePlan &plan = host.journal.plan;
    const LocalServer server = host.old_server();
    UpgradeReply reply;
    if (server.pgdg != 0) {
        obstacles.add("the upgrade cannot replace the unit " + server.unit(), manual_upgrade_hint);
        return reply;
    }
    obstacles.check([&] { check_installation(server.installation, plan.from); });
    obstacles.check([&] { check_running_server(server, is_primary, obstacles); });
    obstacles.check([&] { check_origin_limit(server, plan); });
    if (plan.has_repository)
        obstacles.check([&] { check_backup_program(server, plan, obstacles); });
    obstacles.check([&] {
        reply.losses = find_losses(host, is_primary);
        note_ending_sessions(server, reply.notes);
        note_smaller_lock_table(server, plan, reply.notes);
    });
    if (host.new_server().directory != server.directory)
        for (const std::string &suffix : kept_suffixes(server.directory, ".before_"))
            reply.notes.push_back("\"" + kept_directory(server.directory, suffix) +
                                  "\" has old data, which you must remove yourself after the upgrade");
    obstacles.check([&] { check_new_version(host, is_primary, reply, obstacles); });
    return reply;
}

} // namespace pg_ha::cli
