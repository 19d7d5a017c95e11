// SPDX-License-Identifier: PostgreSQL
//
// The copy is made inside the data directory, so that it lies on the same file system wherever that is
// mounted.  Then the old directories are hidden as for a rewind, old and new change names, and the new
// ones come to the light: pg_wal last, as always.
#include "clone.hpp"

#include "clone_origin.hpp"
#include "member/configuration_file.hpp"
#include "member/control_data.hpp"
#include "member/kept_data.hpp"
#include "member/user_data.hpp"
#include "client/tool_conninfo.hpp"
#include "os/files.hpp"
#include "member/replacement.hpp"
#include "member/wal_files.hpp"
#include "os/descriptor.hpp"
#include "increment.hpp"
#include "os/process.hpp"
#include "os/progress.hpp"
#include "os/room.hpp"
#include "source.hpp"

#include <algorithm>
#include <optional>
#include <set>
#include <stdexcept>

namespace pg_ha::rejoin {

namespace {

std::string notes_directory(const RejoinJournal &j) { return j.data_directory + "/pg_ha.places"; }
std::string manifest(const RejoinJournal &j) { return j.data_directory + "/pg_ha.manifest"; }

// Where swap_clone() leaves the old server. In a join, it moves the WAL of a separate pg_wal to `old_wal` in there.
std::string old_directory(const RejoinJournal &j) { return j.data_directory + "/pg_ha.old"; }
constexpr const char *old_wal = "/pg_wal.kept";

// The links in pg_ha.places lead to the outer directories in which a copy may have parts.
OuterDirectories noted_places(const RejoinJournal &journal) {
    OuterDirectories places;
    if (os::exists(notes_directory(journal)))
        for (const std::string &name : os::entries(notes_directory(journal)))
            places[name] = os::link_target(notes_directory(journal) + "/" + name);
    return places;
}

ServerData staged(const RejoinJournal &journal, const std::string &suffix) {
    return {journal.data_directory + "/pg_ha" + suffix, suffix, major_version_of(journal.data_directory), noted_places(journal), true};
}

constexpr std::uint64_t room_for_wal = 64 << 20; // that is written meanwhile, on a disk of its own

// Where only replication is allowed nobody tells of the primary's tablespaces: they lie there as they lie here.
std::vector<Tablespace> known_tablespaces(const RejoinJournal &journal, const CloneSource &source) {
    std::vector<Tablespace> tablespaces = source.tablespaces;
    if (tablespaces.empty())
        for (const auto &[oid, place] : tablespaces_here(journal.data_directory))
            tablespaces.push_back({oid, place, {}});
    return tablespaces;
}

// What the primary does not tell is taken to be as big there as it is here.
void require_room(const RejoinJournal &journal, const std::vector<Tablespace> &tablespaces, const OuterDirectories &places) {
    os::RoomNeeded room;
    room.add(journal.data_directory, bytes_in_use(journal.data_directory));
    if (places.contains("pg_wal"))
        room.add(places.at("pg_wal"), room_for_wal);
    for (const Tablespace &tablespace : tablespaces) {
        const std::string &place = places.at(tablespace.oid);
        std::uint64_t own_bytes = 0;
        for (const std::string &version : directories_of_version(place, major_version_of(journal.data_directory)))
            own_bytes += os::tree_bytes(place + "/" + version);
        room.add(place, tablespace.bytes.value_or(own_bytes));
    }
    if (const auto shortage = room.shortage(10))
        throw os::NoRoom("not enough disk space for a second copy: " + std::to_string(shortage->needed >> 20) + " MB needed in \"" +
                             shortage->place + "\", " + std::to_string(shortage->free >> 20) + " MB free",
                         *shortage);
}

// What one attempt needs to know.
struct Plan {
    CloneSource source;
    std::vector<Tablespace> tablespaces;
    ServerData copy;
};

// The WAL always goes to the copy's part, because pg_combinebackup leaves a link out.
void take_backup(const RejoinJournal &journal, const Plan &plan, const ServerData &target, const std::vector<std::string> &options = {}) {
    BaseBackup backup = {journal.program_directory, for_command_line("-d", plan.source.conninfo)};
    backup.options = options;
    backup.options.push_back("--label=" + clone_label(plan.source.name));
    target.stage(backup, plan.tablespaces);
    if (plan.copy.outer.contains("pg_wal"))
        backup.wal_directory = plan.copy.part_of(plan.copy.outer.at("pg_wal"));
    os::Progress progress(tell_primary(journal, plan.source.conninfo, true));
    const os::Ran ran = take_base_backup(backup, os::Echo::on, [&progress](const std::string &line) { return progress.hear(line); });
    if (ran.status != 0)
        throw CopyFailed("pg_basebackup failed: " + os::last_lines(ran.output));
}

void remove_copies(const RejoinJournal &journal) {
    for (const char *suffix : {".clone", ".changes"})
        staged(journal, suffix).remove();
    os::remove_tree(links_for_old_copy(journal));
    os::remove_tree(manifest(journal));
}

// False: everything has to be copied.
bool copy_changes(const RejoinJournal &journal, const Plan &plan) {
    const std::optional<OldCopy> old = find_old_copy(journal);
    if (!old)
        return false;
    const ServerData changes = staged(journal, ".changes");
    try {
        const auto shortened = [&](Lsn to) { return shortened_relations(plan.source.conninfo, old->begin.lsn, to); };
        const std::set<std::string> whole = shortened(static_cast<Lsn>(~0ull));
        os::write_file(manifest(journal), manifest_of(journal.data_directory, journal.system_identifier, *old, whole));
        take_backup(journal, plan, changes, {"--incremental=" + manifest(journal)});
        if (!std::ranges::includes(whole, shortened(begin_of_backup(changes.place))))
            throw std::runtime_error("a table was truncated during the copy");
        os::say("copied " + std::to_string(os::tree_bytes(changes.place) >> 20) + " MB that have changed since " + to_string(old->begin));
        combine(journal, *old, changes, plan.copy);
        changes.remove();
        os::remove_tree(manifest(journal));
        return true;
    } catch (const std::runtime_error &error) {
        os::say(std::string("taking a full copy instead of an incremental one: ") + error.what());
        remove_copies(journal);
        return false;
    }
}

// A voter that still runs writes to the renamed file, which no start reads.
void give_up_identity(const std::string &data, const std::string &state_directory) {
    os::say("the copy is not known to come from an elected primary: this server gets a new identity");
    if (os::exists(state_directory + "/state"))
        os::move(state_directory + "/state", state_directory + "/state.before_clone");
    os::remove_tree(data + "/pg_ha.echo");
}

// A link leaves `old` only after its files have gone, so a repetition cannot remove the copy's files.
void empty_outer_directories(const std::string &old, const ServerData &copy, bool keeps_wal) {
    for (const auto &[oid, directory] : tablespaces_here(old))
        remove_directories_of_version(directory, copy.major);
    os::remove_tree(old + "/pg_tblspc");
    os::sync_directory(old);
    const auto wal = copy.outer.find("pg_wal");
    if (wal == copy.outer.end() || !os::exists(copy.part_of(wal->second)) || !os::exists(old + "/pg_wal"))
        return;
    if (keeps_wal)
        os::make_directory(old + old_wal, 0700);
    for (const std::string &file : os::entries(wal->second))
        if (is_made_in_pg_wal(file))
            keeps_wal ? move_entry(file, wal->second, old + old_wal) : os::remove_tree(wal->second + "/" + file);
    os::sync_directory(wal->second);
    os::move(old + "/pg_wal", copy.place + "/pg_wal"); // the link as it was
}

} // namespace

OuterDirectories find_clone_places(const std::string &data, const std::vector<Tablespace> &tablespaces) {
    OuterDirectories here = outer_directories(data), places;
    if (auto wal = here.extract("pg_wal"))
        places.insert(std::move(wal));
    std::set<std::string> of_primary, own;
    for (const Tablespace &tablespace : tablespaces)
        of_primary.insert(tablespace.location);
    for (const auto &[oid, place] : here)
        own.insert(place);
    for (const Tablespace &tablespace : tablespaces) {
        std::string place = here[tablespace.oid];
        if (place.empty() || (place != tablespace.location && of_primary.contains(place)))
            place = tablespace.location; // made since, or after the histories parted
        if (!own.contains(place) && !directories_of_version(place, major_version_of(data)).empty())
            throw std::runtime_error("directory \"" + place + "\", where a tablespace of the primary would go, is in use");
        places[tablespace.oid] = place;
    }
    return places;
}

void make_clone(const RejoinJournal &journal) {
    remove_clone_leftovers(journal);
    Plan plan{find_clone_source(journal), {}, {}};
    plan.tablespaces = known_tablespaces(journal, plan.source);
    const OuterDirectories places = find_clone_places(journal.data_directory, plan.tablespaces);
    require_room(journal, plan.tablespaces, places);
    os::make_directory(notes_directory(journal), 0700);
    for (const auto &[name, place] : places) {
        os::make_directory(place, 0700);
        os::make_link(place, notes_directory(journal) + "/" + name);
    }
    plan.copy = staged(journal, ".clone");
    if (!copy_changes(journal, plan))
        take_backup(journal, plan, plan.copy);
    check_source_intact(journal, plan.source.name, plan.source.conninfo);
}

void swap_clone(const RejoinJournal &journal, const std::string &state_directory) {
    const std::string data = journal.data_directory, hidden = hidden_directory(data);
    ServerData copy = staged(journal, ".clone");
    if (!os::exists(copy.place) && !os::exists(hidden))
        return; // all is in its place, and the old server may be gone
    if (!os::exists(old_directory(journal))) {
        hide(data);
        os::move(hidden, old_directory(journal));
    }
    if (os::exists(copy.place)) {
        if (!journal.joins() && !journal.follows && !is_copy_of_elected_primary(os::read_text(copy.place + "/backup_label"), journal, state_directory))
            give_up_identity(data, state_directory);
        os::move(copy.place, hidden);
    }
    copy.place = hidden;
    empty_outer_directories(old_directory(journal), copy, journal.joins());
    // Only the copy's links know the primary's OIDs for certain: see known_tablespaces().
    copy.outer = outer_directories(hidden);
    for (auto &[name, directory] : copy.outer)
        if (directory == copy.part_of(parent_of(directory)))
            directory = parent_of(directory);
    copy.install(data);
    bring_back(data);
}

void remove_clone_leftovers(const RejoinJournal &journal) {
    os::remove_tree(old_directory(journal));
    remove_copies(journal);
    os::remove_tree(notes_directory(journal));
}

void require_unchanged_server(const RejoinJournal &journal) {
    const std::string &data = journal.data_directory;
    // After a crash, the WAL may have a table that the files lack.
    if (!read_control_data(journal.program_directory, data).shut_down())
        throw std::runtime_error("the server was not shut down cleanly");
    if (os::exists(data + "/pg_ha.echo"))
        throw std::runtime_error("the server has become a member of a cluster meanwhile");
    if (const std::string found = find_user_data(data, journal.extension_files); !found.empty())
        throw std::runtime_error("the server has user data now, in \"" + found + "\"");
    if (checksum_of_files(journal) != journal.files_before)
        throw std::runtime_error("a configuration file has changed since the call");
}

void finish_join(const RejoinJournal &journal) {
    if (const std::string old = old_directory(journal); os::exists(old)) {
        if (os::exists(old + old_wal))
            os::move(old + old_wal, old + "/pg_wal");
        os::make_directory(old + "/pg_tblspc", 0700);
        for (const char *name : {"/postgresql.conf", "/pg_hba.conf", "/pg_ident.conf"})
            if (os::exists(journal.data_directory + name))
                os::copy_file(journal.data_directory + name, old + name);
        make_kept_directory(journal.old_server);
        os::move(old, journal.old_server);
    }
    for (const auto &[path, text] : journal.files)
        write_configuration(path, text);
}

} // namespace pg_ha::rejoin
