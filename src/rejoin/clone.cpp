// SPDX-License-Identifier: PostgreSQL
//
// The copy is made inside the data directory, so that it lies on the same file system wherever that is
// mounted.  Then the old directories are hidden as for a rewind, old and new change names, and the new
// ones come to the light: pg_wal last, as always.
#include "clone.hpp"

#include "clone_origin.hpp"
#include "member/base_backup.hpp"
#include "member/clone_places.hpp"
#include "member/kept_data.hpp"
#include "client/tool_conninfo.hpp"
#include "os/files.hpp"
#include "member/hiding.hpp"
#include "increment.hpp"
#include "os/process.hpp"
#include "os/progress.hpp"
#include "os/room.hpp"
#include "source.hpp"

#include <algorithm>
#include <optional>
#include <stdexcept>

namespace pg_ha::rejoin {

namespace {

std::string copy_directory(const RejoinJournal &j) { return j.data_directory + "/pg_ha.clone"; }
std::string old_directory(const RejoinJournal &j) { return j.data_directory + "/pg_ha.old"; }
std::string changes_directory(const RejoinJournal &j) { return changes_in(j.data_directory); }
std::string manifest(const RejoinJournal &j) { return j.data_directory + "/pg_ha.manifest"; }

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
void require_room(const RejoinJournal &journal, const std::vector<Tablespace> &tablespaces, const ClonePlaces &places) {
    os::RoomNeeded room;
    room.add(journal.data_directory, bytes_in_use(journal.data_directory));
    if (places.contains("pg_wal"))
        room.add(places.at("pg_wal"), room_for_wal);
    for (const Tablespace &tablespace : tablespaces) {
        const std::string &place = places.at(tablespace.oid);
        room.add(place, tablespace.bytes ? *tablespace.bytes : os::exists(place) ? os::tree_bytes(place)
                                                                                 : 0);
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
    ClonePlaces places;
};

// Tablespaces go to `in` their places, a `pg_wal` on a disk of its own always to where the copy has it.
void take_backup(const RejoinJournal &journal, const Plan &plan, const std::string &directory, std::string in(const std::string &place),
                 const std::vector<std::string> &options = {}) {
    BaseBackup backup = {journal.program_directory, for_command_line(plan.source.conninfo), directory};
    backup.options = options;
    backup.options.push_back("--label=" + clone_label(plan.source.name));
    if (plan.places.contains("pg_wal"))
        backup.wal_directory = copy_in(plan.places.at("pg_wal"));
    for (const Tablespace &tablespace : plan.tablespaces)
        backup.tablespaces[tablespace.location] = in(plan.places.at(tablespace.oid));
    os::Progress progress(tell_primary(journal, plan.source.conninfo, true));
    const os::Ran ran = take_base_backup(backup, os::Echo::on, [&progress](const std::string &line) { return progress.hear(line); });
    if (ran.status != 0)
        throw std::runtime_error("pg_basebackup failed: " + os::last_lines(ran.output));
}

void remove_copies(const RejoinJournal &journal) {
    for (const std::string &made : {copy_directory(journal), changes_directory(journal), links_for_old_copy(journal), manifest(journal)})
        os::remove_tree(made);
    remove_copies_in_places(journal.data_directory);
}

// False: everything has to be copied.
bool copy_changes(const RejoinJournal &journal, const Plan &plan) {
    const std::optional<OldCopy> old = find_old_copy(journal);
    if (!old)
        return false;
    try {
        const auto shortened = [&](Lsn to) { return shortened_relations(plan.source.conninfo, old->begin.lsn, to); };
        const std::set<std::string> whole = shortened(static_cast<Lsn>(~0ull));
        os::write_file(manifest(journal), manifest_of(journal.data_directory, journal.system_identifier, *old, whole));
        take_backup(journal, plan, changes_directory(journal), changes_in, {"--incremental=" + manifest(journal)});
        if (!std::ranges::includes(whole, shortened(begin_of_backup(changes_directory(journal)))))
            throw std::runtime_error("a table was truncated during the copy");
        os::say("copied " + std::to_string(os::tree_bytes(changes_directory(journal)) >> 20) + " MB that have changed since " + to_string(old->begin));
        combine(journal, *old, changes_directory(journal), plan.places, copy_directory(journal));
        os::remove_tree(changes_directory(journal));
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

} // namespace

void make_clone(const RejoinJournal &journal) {
    remove_clone_leftovers(journal);
    Plan plan{find_clone_source(journal), {}, {}};
    plan.tablespaces = known_tablespaces(journal, plan.source);
    plan.places = find_clone_places(journal.data_directory, plan.tablespaces);
    require_room(journal, plan.tablespaces, plan.places);
    note_clone_places(journal.data_directory, plan.places);
    if (copy_changes(journal, plan))
        return;
    note_clone_places(journal.data_directory, plan.places);
    take_backup(journal, plan, copy_directory(journal), copy_in);
}

void swap_clone(const RejoinJournal &journal, const std::string &state_directory) {
    const std::string data = journal.data_directory, hidden = hidden_directory(data);
    if (!os::exists(copy_directory(journal)) && !os::exists(hidden))
        return; // all is in its place, and the old server may be gone
    if (!os::exists(old_directory(journal))) {
        hide(data);
        os::move(hidden, old_directory(journal));
    }
    if (os::exists(copy_directory(journal))) {
        if (!is_copy_of_elected_primary(os::read_text(copy_directory(journal) + "/backup_label"), journal, state_directory))
            give_up_identity(data, state_directory);
        os::move(copy_directory(journal), hidden);
    }
    bring_up_copies(data, old_directory(journal), hidden);
    bring_back(data);
}

void remove_clone_leftovers(const RejoinJournal &journal) {
    os::remove_tree(old_directory(journal));
    remove_copies(journal);
}

} // namespace pg_ha::rejoin
