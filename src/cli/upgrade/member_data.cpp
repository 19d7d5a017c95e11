// SPDX-License-Identifier: PostgreSQL
#include "member_data.hpp"

#include "cli/backup/scratch.hpp"
#include "cli/host/host_member.hpp"
#include "cli/host/server_control.hpp"
#include "client/failure.hpp"
#include "client/wait.hpp"
#include "debian_move.hpp"
#include "driver/password_file.hpp"
#include "driver/rejoin_journal.hpp"
#include "driver/state_file.hpp"
#include "member/control_data.hpp"
#include "member/flush.hpp"
#include "member/kept_data.hpp"
#include "member/replacement.hpp"
#include "member/shared_relations.hpp"
#include "member/upgrade_marks.hpp"
#include "member/wal_files.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "package.hpp"

#include <filesystem>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds last_replay_timeout{60};

// With the header of a page that it may cross.
constexpr std::uint64_t checkpoint_record_bytes_max = 512;

void set_mark(const LocalServer &server, const char *name) { os::write_file(server.directory + "/" + name, ""); }

void clear_marks(const LocalServer &server, std::initializer_list<const char *> names) {
    for (const char *name : names)
        for (const char *suffix : {"", ".partial"})
            os::remove_tree(server.directory + "/" + name + suffix);
    os::sync_directory(server.directory);
}

// The member keeps its identity and its votes, because its data has every commit that it has confirmed. A new standby
// has the control file of a primary, and must not look like one that was promoted manually.
void bind_state_to_data(const LocalServer &server, std::uint32_t timeline) {
    const std::string directory = server.state_directory();
    os::remove_tree(directory + "/archived"); // a position in the other version's WAL
    StateFile file(directory, server.directory + "/" + echo_file_name);
    if (file.condition() != StateCondition::valid)
        throw Failure("the state in \"" + directory + "\" is not usable: " + describe(file.condition()));
    DurableState state = file.loaded();
    state.configuration.system_identifier =
        read_control_data(server.installation.directory, server.directory).system_identifier;
    state.writes_on = static_cast<Timeline>(timeline);
    state.saves++;
    if (!file.save(state))
        fail("write the state file in", directory);
}

SharedRelations shared_relations_of(const UpgradeHost &host) {
    return parse_shared_relations(os::read_whole_file(host.new_data().path_of(shared_list_name)));
}

void build_new_data(const UpgradeHost &host, bool is_primary) {
    const std::filesystem::path data = host.new_data().place;
    const std::filesystem::path old = host.journal.old_directory;
    if (!is_primary) {
        std::filesystem::create_directories(data / "pg_tblspc");
        for (const auto &[oid, directory] : tablespaces_here(old))
            std::filesystem::create_symlink(directory, data / "pg_tblspc" / oid);
        unpack_package(STDIN_FILENO, data);
    }
    const bool copies = host.journal.plan.copies;
    if (!is_primary || copies)
        for (const auto &[directory, shared] : shared_relations_of(host))
            transfer_relations(shared, old / shared.old_directory, data / directory,
                               copies ? Transfer::copy : Transfer::link);
    os::sync_trees(directories_of(data));
}

// One of the old version's shared files, or empty. A time in the future is from before a correction of the clock.
std::string file_written_after(std::filesystem::file_time_type time, const SharedRelations &shared,
                               const ServerData &old) {
    for (const auto &[directory, relations] : shared)
        for (const auto &file : std::filesystem::directory_iterator(old.path_of(relations.old_directory)))
            if (relations.has(file.path().filename()) && file.last_write_time() > time &&
                file.last_write_time() <= std::filesystem::file_time_type::clock::now())
                return file.path();
    return "";
}

bool needs_old_tables(const UpgradeMemberJournal &journal) {
    return journal.has_admitted && !journal.plan.copies && !journal.has_restored;
}

// pg_upgrade has renamed the primary's control file.
void enable_old_control_file(const LocalServer &server) {
    if (const std::string file = server.directory + "/global/pg_control"; !os::exists(file))
        os::move(file + ".old", file);
}

// The old data accepts only the password of its time. A new primary could not change it before a standby streams.
void restore_old_password(const UpgradeHost &host) {
    const std::string state = host.old_server().state_directory();
    if (const auto old = read_password_file(host.files.directory()); old && read_password_file(state))
        change_password_file(state, [kept = *old](PasswordFile &file) { file = kept; });
}

// The rejoin would continue at the old version's start.
void check_no_rejoin(const UpgradeHost &host) {
    if (rejoin_unfinished(read_rejoin_journal(host.new_server().state_directory()).phase))
        throw Failure("it is in the middle of a rewind or re-clone",
                      "Let that finish. Or stop this member, and leave it out with --without.");
}

// Only a start reads the login rules and loads the libraries, which may have changed since the upgrade.
void check_old_version_starts(const UpgradeHost &host) {
    Scratch scratch(host.path("old_version_trial"), host.old_server().installation);
    scratch.clear(); // of a command that was killed
    ServerSettings settings = {{"fsync", "off"}};
    for (const char *name : {"hba_file", "shared_preload_libraries", "dynamic_library_path"})
        settings[name] = host.new_server().setting(name).value_or("");
    scratch.server().run_initdb({"--wal-segsize=1"});
    scratch.server().configure(settings);
    scratch.server().start({"-b"});
    scratch.server().wait_until_ready(
        "the old version would not start",
        "Remove the login rule or the library that the log names, or install that library.");
}

} // namespace

// File sizes cannot show that a standby has stopped too early. Only its checkpoint can.
void stop_old_version(UpgradeHost &host, bool is_primary) {
    const LocalServer server = host.old_server();
    const Position end = {static_cast<Timeline>(host.journal.plan.timeline),
                          static_cast<Lsn>(host.journal.plan.checkpoint)};
    const char *lag = "it has not replayed the primary's last WAL";
    const char *hint = "Let it catch up, or stop it and leave it out with --without.";
    if (!is_primary) {
        Session session = upgrade_session(server);
        wait_for_none(
            [&] {
                return session.value("SELECT pg_last_wal_replay_lsn() > $1", {to_string(end.lsn)}) == "t" ? "" : lag;
            },
            {last_replay_timeout, hint});
    }
    host.enter(UpgradePhase::stopping);
    os::remove_tree(server.directory + "/" + upgrade_sessions_file);
    set_mark(server, upgrade_stop_file);
    stop_server({server, Purpose::step}, NoLock::procedure);
    if (outer_directories(server.directory) != host.journal.outer)
        throw Failure("a tablespace was created or dropped during the upgrade");
    if (!is_primary)
        if (const ControlData data = read_control_data(server.installation.directory, server.directory);
            data.redo != end || data.state != "shut down in recovery")
            throw Failure("it has not stopped cleanly at the primary's last checkpoint", hint);
}

std::string package_file(const UpgradeHost &host) { return host.path("package"); }

void pack_new_version(const UpgradeHost &host, std::filesystem::file_time_type stopped) {
    const std::filesystem::path data = host.new_data().place;
    const std::filesystem::path old = host.journal.old_directory;
    const ControlData control = read_control_data(host.journal.new_bindir, data);
    if (!control.shut_down() || raw(control.redo.timeline) != host.journal.plan.timeline ||
        raw(control.redo.lsn) <= host.journal.plan.checkpoint)
        throw Failure("the new WAL, at " + to_string(control.redo) + ", does not continue the old WAL");
    SharedRelations shared;
    std::vector<std::string> paths = find_shared_relations(data, old, shared);
    // The standbys would lack that change.
    if (const std::string file = file_written_after(stopped, shared, {old}); !file.empty())
        throw Failure("file \"" + file + "\" was written while pg_upgrade ran",
                      "Disable the preloaded library or the program that writes to this table.");
    paths.emplace_back("pg_wal");
    for (const std::string &name : os::entries(old / "pg_wal"))
        if (is_history_file(name) && name <= history_name(control.redo.timeline))
            std::filesystem::copy_file(old / "pg_wal" / name, data / "pg_wal" / name);
    const std::uint64_t first = raw(control.redo.lsn) / control.segment_bytes;
    const std::uint64_t last = (raw(control.redo.lsn) + checkpoint_record_bytes_max) / control.segment_bytes;
    for (const std::string &name : os::entries(data / "pg_wal"))
        if (const auto segment = parse_segment(name, control.segment_bytes);
            !segment || (segment->number >= first && segment->number <= last))
            paths.push_back("pg_wal/" + name);
    os::write_file(data / upgrade_sessions_file, os::read_for_edit(old / upgrade_sessions_file));
    os::write_file(data / shared_list_name, text_of(shared));
    paths.insert(paths.end(), {upgrade_sessions_file, shared_list_name});
    write_package(data, paths, package_file(host));
}

void install_new_version(UpgradeHost &host, bool is_primary) {
    const LocalServer old = host.old_server();
    const LocalServer server = host.new_server();
    build_new_data(host, is_primary);
    host.enter(UpgradePhase::old_leaves);
    host.old_data().set_aside(old.directory);
    host.enter(UpgradePhase::new_arrives);
    set_mark(old, upgrade_hold_file);
    host.new_data().install(old.directory);
    move_entry(upgrade_sessions_file, host.new_data().place, old.directory);
    rename_cluster(old, server);
    bind_state_to_data(server, host.journal.plan.timeline);
    host.enter(UpgradePhase::installed);
    if (is_primary) {
        os::remove_tree(server.directory + "/standby.signal");
        set_mark(server, upgrade_resume_file);
    }
    clear_marks(server, {upgrade_stop_file});
    start_without_delay(server);
}

void admit_clients(UpgradeHost &host) {
    host.journal.has_admitted = true;
    host.store();
    clear_marks(host.new_server(), {upgrade_hold_file, upgrade_notice_file});
    start_server(host.new_server());
}

// A member that has missed the admission still replays the clients' WAL.
bool has_used_new_version(const UpgradeHost &host) {
    if (host.journal.has_admitted || host.journal.phase != UpgradePhase::installed)
        return host.journal.has_admitted;
    const std::string hold = host.new_server().directory + "/" + upgrade_hold_file;
    return !os::exists(hold) ||
           !file_written_after(std::filesystem::last_write_time(hold), shared_relations_of(host), host.old_data())
                .empty();
}

void check_old_version(const UpgradeHost &host) {
    if (host.journal.phase != UpgradePhase::installed)
        return;
    if (host.journal.is_discarding)
        throw Failure(R"("pg_hactl upgrade cleanup" has removed the old data)");
    const auto member = find_host_member(host.new_server());
    if (!member)
        throw Failure("it has left the cluster, or lost its state", "Stop it, and leave it out with --without.");
    if (to_string(member->state.configuration.cluster) != host.journal.plan.cluster)
        throw Failure("the cluster has been restored or re-created since the upgrade",
                      "Restore a backup of the old version instead.");
    for (const auto &[name, directory] : host.journal.outer)
        if (const std::string kept = host.old_data().part_of(directory); !os::exists(kept))
            throw Failure("the old data in \"" + kept + "\" is gone",
                          "Stop this member, and leave it out with --without.");
    const LocalServer old = host.old_server();
    if (!os::exists(old.installation.program("pg_hactl")))
        throw Failure("the old version is no longer in \"" + old.installation.directory + "\"",
                      "Install it again, with pg_ha.");
    read_setting(host.new_server().config_file, "port", old.installation); // throws for a setting that it lacks
    if (!old.debian.empty() && old.exists())
        throw Failure(old.name() + " has been created again", "Rename it with pg_renamecluster, or drop it.");
    if (host.journal.has_admitted) {
        check_no_rejoin(host);
        check_old_version_starts(host);
    }
}

// The old catalogs and WAL are unchanged. A scratch server at the end of the old archive has the tables that fit them.
void restore_old_tables(UpgradeHost &host) {
    // Clients of any member may have changed this member's files.
    host.journal.has_admitted = host.journal.has_admitted || host.journal.phase == UpgradePhase::installed;
    if (!needs_old_tables(host.journal))
        return;
    const UpgradePlan &plan = host.journal.plan;
    const Installation old = host.old_server().installation;
    const std::string place = "--directory=" + host.files.directory();
    const std::string output =
        "\n" + run_hactl(old, host.new_server(),
                         {"restore", "--to=latest", "--timeline=" + std::to_string(plan.timeline), "--json", place});
    const std::filesystem::path copy =
        nlohmann::json::parse(output.substr(output.rfind("\n{"))).at("directory").get<std::string>() + "/data";
    stop_in_directory(old, copy, "fast");
    // A server that archives switches to a new segment for its shutdown checkpoint.
    const ControlData control = read_control_data(old.directory, copy);
    if (!control.shut_down() || raw(control.redo.lsn) / control.segment_bytes < plan.checkpoint / control.segment_bytes)
        throw Failure("the backup repository lacks the old version's last WAL");
    std::vector<std::string> directories;
    for (const auto &[directory, shared] : shared_relations_of(host)) {
        directories.push_back(host.old_data().path_of(shared.old_directory));
        transfer_relations(shared, copy / shared.old_directory, directories.back(), Transfer::link);
    }
    os::sync_trees(directories);
    run_hactl(old, host.new_server(), {"restore", "--remove", place});
    host.journal.has_restored = true;
    host.store();
    check_no_rejoin(host); // the restore can take hours
}

// A killed pg_upgrade may have left either of its servers running.
void stop_new_version(UpgradeHost &host) {
    using enum UpgradePhase;
    const UpgradePhase phase = host.journal.phase;
    if (phase < stopping || phase >= returned)
        return;
    if (needs_old_tables(host.journal))
        throw Failure("the new version has changed the old version's tables");
    if (phase == installed) {
        // Tablespaces may have been created since.
        host.journal.outer.merge(tablespaces_here(host.new_server().directory));
        host.enter(new_leaves);
    }
    for (const LocalServer &server : {host.new_server(), host.old_server()}) {
        if (!os::exists(server.directory))
            continue;
        set_mark(server, upgrade_stop_file);
        if (!server.unit().empty())
            stop_server({server, Purpose::step}, NoLock::procedure);
        stop_in_directory(server.installation, server.directory, "fast");
    }
    stop_in_directory({host.journal.new_bindir}, host.new_data().place, "immediate");
}

void return_to_old_version(UpgradeHost &host) {
    using enum UpgradePhase;
    const LocalServer server = host.old_server();
    const UpgradePhase &phase = host.journal.phase;
    if (phase == new_arrives || phase == new_leaves) {
        rename_cluster(host.new_server(), server);
        host.new_data().set_aside(server.directory);
        host.enter(old_returns);
    } else if (phase == old_leaves) {
        host.old_data().set_aside(server.directory);
        host.enter(old_returns);
    }
    if (phase == old_returns)
        host.old_data().install(server.directory);
    if (phase == old_returns || phase == stopping) {
        enable_old_control_file(server);
        if (phase == old_returns) {
            bind_state_to_data(server, host.journal.plan.timeline);
            restore_old_password(host);
        }
        // Even a sole voter needs a new timeline, because the new version may have archived WAL of this one.
        set_mark(server, "standby.signal");
        clear_marks(server, {upgrade_hold_file, upgrade_resume_file, upgrade_sessions_file});
        host.enter(returned);
    }
    if (phase == installed)
        throw Failure("the new version has not been stopped");
    clear_marks(server, {upgrade_stop_file});
    start_server(server);
}

// Commits of clients are in the new version's data, so that stays until a cleanup.
void finish_rollback(UpgradeHost &host) {
    clear_marks(host.server(), {upgrade_notice_file});
    if (host.journal.has_admitted)
        host.enter(UpgradePhase::rolled_back);
    else
        discard_unused_version(host);
}

ServerData unused_version(const UpgradeHost &host) {
    return host.journal.phase == UpgradePhase::installed ? host.old_data() : host.new_data();
}

// The member's journal goes last, so that a repetition finds the rest.
void discard_unused_version(UpgradeHost &host) {
    host.journal.is_discarding = true;
    host.store();
    // A journal may be outdated: the member can have been restored or re-cloned with the other version since.
    const ServerData unused = unused_version(host);
    if (host.journal.phase != UpgradePhase::installed && !host.journal.has_admitted)
        for (const auto &[name, directory] : unused.outer) // pg_upgrade builds inside the tablespaces
            remove_directories_of_version(directory, unused.major);
    unused.remove();
    const std::string directory = host.files.directory();
    for (const std::string &name : os::entries(directory))
        if (name != "member")
            os::remove_tree(host.path(name));
    os::sync_directory(directory);
    remove_kept_directory(directory);
    os::sync_directory(os::existing_part_of(directory));
}

} // namespace pg_ha::cli
