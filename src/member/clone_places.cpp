// SPDX-License-Identifier: PostgreSQL
//
// Only what PostgreSQL has made is removed from a place: a disk's lost+found, and files of others, stay.
#include "clone_places.hpp"

#include "os/files.hpp"
#include "hiding.hpp"
#include "replacement.hpp"
#include "wal_files.hpp"

#include <fstream>
#include <set>
#include <stdexcept>

namespace pg_ha {
inline namespace member_files {

namespace {

std::string notes(const std::string &data) {
    return data + "/pg_ha.places";
}

// Links go with what they led to, one by one, so that this can be done again after the copies have begun to come up.
void remove_old_tablespaces(const std::string &data, const std::string &old) {
    const std::string links = old + "/pg_tblspc";
    for (const std::string &oid : os::exists(links) ? os::entries(links) : std::vector<std::string>{}) {
        const std::string place = os::link_target(links + "/" + oid);
        if (place.empty())
            continue;
        for (const std::string &version : os::exists(place) ? versions_in(place, data) : std::vector<std::string>{})
            os::remove_tree(place + "/" + version);
        os::remove_tree(links + "/" + oid);
        os::sync_directory(links);
    }
}

void bring_up(const std::string &place) {
    const std::string copy = copy_in(place);
    put_everything_in(copy, place);
    os::remove_tree(copy);
    os::sync_directory(place);
}

} // namespace

std::string copy_in(const std::string &place) {
    return place + "/pg_ha.clone";
}

std::string changes_in(const std::string &place) {
    return place + "/pg_ha.changes";
}

std::map<std::string, std::string> tablespaces_here(const std::string &data) {
    std::map<std::string, std::string> places;
    for (const std::string &directory : {hidden_directory(data), data})
        for (const std::string &oid :
             os::exists(directory + "/pg_tblspc") ? os::entries(directory + "/pg_tblspc") : std::vector<std::string>{})
            if (const std::string place = os::link_target(directory + "/pg_tblspc/" + oid); !place.empty() && os::exists(place))
                places[oid] = place;
    return places;
}

std::vector<std::string> versions_in(const std::string &place, const std::string &data) {
    std::string major;
    std::ifstream(data + "/PG_VERSION") >> major;
    std::vector<std::string> names = os::entries(place);
    std::erase_if(names, [&major](const std::string &name) { return !name.starts_with("PG_" + major + "_"); });
    return names;
}

bool is_occupied(const std::string &place, const std::string &data) { return os::exists(place) && !versions_in(place, data).empty(); }

ClonePlaces find_clone_places(const std::string &data, const std::vector<Tablespace> &tablespaces) {
    ClonePlaces places;
    for (const std::string &directory : {hidden_directory(data), data})
        if (!os::link_target(directory + "/pg_wal").empty())
            places["pg_wal"] = os::real_path(directory + "/pg_wal");
    std::map<std::string, std::string> here = tablespaces_here(data);
    std::set<std::string> of_primary, own;
    for (const Tablespace &tablespace : tablespaces)
        of_primary.insert(tablespace.location);
    for (const auto &[oid, place] : here)
        own.insert(place);
    for (const Tablespace &tablespace : tablespaces) {
        std::string place = here[tablespace.oid];
        if (place.empty() || (place != tablespace.location && of_primary.contains(place)))
            place = tablespace.location; // made since, or after the histories parted
        if (!own.contains(place) && is_occupied(place, data))
            throw std::runtime_error("directory \"" + place +
                                     "\", where a tablespace of the primary would go, is in use");
        places[tablespace.oid] = place;
    }
    return places;
}

void note_clone_places(const std::string &data, const ClonePlaces &places) {
    os::make_directory(notes(data), 0700);
    for (const auto &[name, place] : places) {
        os::make_directory(place, 0700);
        os::make_link(place, notes(data) + "/" + name);
    }
}

void bring_up_copies(const std::string &data, const std::string &old, const std::string &copy) {
    remove_old_tablespaces(data, old);
    if (!os::exists(notes(data)))
        return;
    for (const std::string &name : os::entries(notes(data))) {
        const std::string place = os::link_target(notes(data) + "/" + name);
        if (!os::exists(copy_in(place)))
            continue; // it is up
        if (name != "pg_wal") {
            os::make_link(place, copy + "/pg_tblspc/" + name);
        } else if (os::exists(old + "/pg_wal")) {
            for (const std::string &file : os::entries(place))
                if (is_made_in_pg_wal(file))
                    os::remove_tree(place + "/" + file);
            os::sync_directory(place);
            os::move(old + "/pg_wal", copy + "/pg_wal"); // the link as it was
        }
        bring_up(place);
    }
}

void remove_copies_in_places(const std::string &data) {
    if (!os::exists(notes(data)))
        return;
    for (const std::string &name : os::entries(notes(data)))
        for (const std::string &made : {copy_in(os::link_target(notes(data) + "/" + name)), changes_in(os::link_target(notes(data) + "/" + name))})
            os::remove_tree(made);
    os::remove_tree(notes(data));
}

} // namespace member_files
} // namespace pg_ha
