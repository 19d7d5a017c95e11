// SPDX-License-Identifier: PostgreSQL
#include "restored_copy.hpp"

#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/recovery.hpp"
#include "cli/host/host_software.hpp"
#include "cli/host/programs.hpp"
#include "journal.hpp"
#include "member/flush.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "member/control_data.hpp"
#include "member/wal_files.hpp"

#include <algorithm>
#include <cstdlib>
#include <iostream>
#include <thread>

namespace pg_ha::cli {

namespace {

// Failovers that the old cluster may have between the replay and its stop, without making a second replay necessary.
constexpr std::uint32_t spare_timelines = 8;

// Unlike a restore test, this restore ends an outage.
constexpr unsigned restore_processes_max = 4;

// The copy has no archiver, so its checkpoints must keep the WAL of its new timeline.
constexpr const char *unarchived_wal_size = "64MB";

// The other files of the server that replays.
std::string recovery_directory(const LocalServer &server) { return restore_directory(server) + "/recovery"; }

// PostgreSQL names the recovery's target timeline as the parent, even if the replay has stopped on an earlier one. The
// history then lists abandoned WAL, and its LSNs are out of order.
std::string without_unreached_timelines(const std::string &history) {
    const std::vector<TimelineFork> forks = parse_history(history);
    auto parent = forks.end() - 1;
    while (parent != forks.begin() && (parent - 1)->lsn >= forks.back().lsn)
        --parent;
    const auto line_of = [&history](const TimelineFork &fork) {
        return ("\n" + history).find("\n" + std::to_string(fork.parent) + "\t");
    };
    return history.substr(0, history.find('\t', line_of(*parent))) +
           history.substr(history.find('\t', line_of(forks.back())));
}

// The copy was promoted without an archiver. Returns its timeline.
std::uint32_t prepare_for_archiving(const std::string &copy) {
    const Position end = read_control_data(program_directory(), copy).redo;
    const std::string wal = copy + "/pg_wal";
    const auto mark_ready = [&wal](const std::string &name) {
        os::write_file(wal + "/archive_status/" + name + ".ready", "");
    };
    const std::string history = history_file_name(raw(end.timeline));
    os::write_file(wal + "/" + history, without_unreached_timelines(os::read_whole_file(wal + "/" + history)));
    mark_ready(history);
    for (const WalFile &file : wal_files_in(wal))
        if (const auto segment = parse_segment(file.name, file.bytes);
            segment && segment->timeline == end.timeline && segment->number < raw(end.lsn) / file.bytes)
            mark_ready(file.name);
    return raw(end.timeline);
}

// An SQL condition. Names in shared catalogs may have any encoding, so they are compared as bytes.
std::string is_login_role(const std::string &name) {
    std::string bytes;
    for (const unsigned char byte : name)
        bytes += "\\\\" + std::to_string(byte / 64) + std::to_string(byte / 8 % 8) + std::to_string(byte % 8);
    return "rolcanlogin AND namesend(rolname) = E'" + bytes + "'::bytea";
}

// Proves that a restored copy can become the primary of this host's member. Its roles, extension and prepared
// transactions are those of the restored time, but the member's settings are today's.
// `role` is the one with which the members log in, or empty. Throws Failure.
// A stanza can have backups from before the cluster was created.
void check_can_be_member(PrivateServer &copy, const std::string &role) {
    const char *chosen = std::getenv("PGUSER");
    const std::string superuser = chosen != nullptr && *chosen != '\0' ? chosen : system_user_name();
    std::string query = "SELECT 'extension'::name AS name FROM pg_extension WHERE extname = 'pg_ha'";
    query += " UNION SELECT 'update' FROM pg_available_extensions WHERE name = 'pg_ha' AND default_version IN"
             " (SELECT installed_version UNION SELECT target FROM pg_extension_update_paths('pg_ha')"
             " WHERE source = installed_version AND path IS NOT NULL)";
    query += " UNION SELECT 'role' FROM pg_authid WHERE (rolreplication OR rolsuper) AND " + is_login_role(role);
    query += " UNION SELECT 'superuser' FROM pg_authid WHERE rolsuper AND " + is_login_role(superuser);
    const std::vector<std::string> found = copy.query_names(query, "postgres");
    const auto lacks = [&found](const char *name) { return std::ranges::count(found, name) == 0; };
    const char *hint = "Restore a later time, or follow docs/manual-restore.md.";
    if (lacks("extension"))
        throw Failure("the database \"postgres\" had no extension pg_ha at that time", hint);
    if (lacks("update"))
        throw Failure("the extension pg_ha had a version at that time that this release cannot update",
                      "Install the release of pg_ha that ran then, or a later one.");
    if (!role.empty() && lacks("role"))
        throw Failure("the members' role \"" + role + "\" could not log in at that time", hint);
    if (lacks("superuser"))
        throw Failure("the role \"" + superuser + "\" could not log in as a superuser at that time",
                      "Name a superuser of that time in PGUSER, or restore another time.");
}

} // namespace

std::string restored_copy_directory(const LocalServer &server) { return restore_directory(server) + "/copy"; }

RestoredCopy make_restored_copy(const LocalServer &server, const Repository &repository, const RestorePlan &plan,
                                const RestoredCopyOptions &options) {
    if (!options.reuses_copy)
        remove_restored_copy(server);
    const std::string copy = restored_copy_directory(server);
    std::cout << "restore backup " << plan.backup.label << " into " << copy << ", and replay the WAL" << std::endl;
    PrivateServer recovery(recovery_directory(server), copy);
    const Recovered recovered =
        recover(repository, plan, recovery,
                {.is_copy = options.is_beside_member,
                 .settings = {{"wal_keep_size", unarchived_wal_size}, {"fsync", "off"}},
                 .processes = std::clamp(std::thread::hardware_concurrency(), 1U, restore_processes_max),
                 .timeline_floor = options.newest_timeline + spare_timelines,
                 .is_urgent = true,
                 .host = &server});
    if (options.is_beside_member)
        check_can_be_member(recovery, options.role);
    for (const std::string &locale :
         recovery.query_names("SELECT DISTINCT unnest(ARRAY[datcollate, datctype])::name AS name FROM pg_database"))
        if (!has_locale(locale))
            std::cerr << "WARNING:  this host lacks the locale \"" << locale
                      << "\", so a restored database cannot be opened"
                      << "\nHINT:  " << locale_hint << "\n";
    recovery.discard();
    recovery.restore_auto_conf();
    os::sync_trees(directories_of(copy)); // the server has flushed nothing
    return {prepare_for_archiving(copy), recovered.reached_end_of_archive, recovered.summary};
}

std::vector<std::string> disable_subscriptions(const LocalServer &server) {
    PrivateServer copy(recovery_directory(server), restored_copy_directory(server));
    copy.configure({{"wal_keep_size", unarchived_wal_size}});
    const std::vector<std::string> names =
        copy.query_names("SELECT unnest(ARRAY[subname, datname]) AS name FROM pg_subscription"
                         " JOIN pg_database d ON d.oid = subdbid");
    if (!names.empty())
        copy.run_single_user("UPDATE pg_subscription SET subenabled = false");
    copy.discard();
    copy.restore_auto_conf();
    prepare_for_archiving(copy.data_directory());
    std::vector<std::string> warnings;
    for (std::size_t at = 0; at + 1 < names.size(); at += 2)
        warnings.push_back("subscription \"" + names[at] + "\" in database \"" + names[at + 1] +
                           "\" is disabled, because it could skip changes; to resume it, see docs/restore.md");
    if (!os::entries(restored_copy_directory(server) + "/pg_twophase").empty())
        warnings.emplace_back(
            "the restored data has prepared transactions, which keep their locks and hold back VACUUM; find them in "
            "pg_prepared_xacts, and end each with COMMIT PREPARED or ROLLBACK PREPARED");
    return warnings;
}

void remove_restored_copy(const LocalServer &server) {
    if (os::exists(recovery_directory(server)))
        PrivateServer(recovery_directory(server), restored_copy_directory(server)).discard();
    os::remove_tree(restored_copy_directory(server));
    os::remove_tree(recovery_directory(server));
}

std::uint32_t newest_archived_timeline(const Repository &repository) {
    const WalArchive archive = read_archive(repository, read_restorable_info(repository));
    return archive.timelines.empty() ? 1 : archive.timelines.rbegin()->first;
}

void check_fits_settings(const std::string &copy, const LocalServer &server) {
    const std::size_t prepared = os::entries(copy + "/pg_twophase").size();
    if (prepared > 0 && prepared > number(server.setting("max_prepared_transactions").value_or("0")))
        throw Failure("the restored data has more prepared transactions than max_prepared_transactions allows",
                      "Set it to at least " + std::to_string(prepared) + " on all members.");
}

} // namespace pg_ha::cli
