// SPDX-License-Identifier: PostgreSQL
//
// Makes room for a copy where a data directory is, by moving its contents to a kept directory. If pg_wal is a symbolic
// link, the directory that the link leads to is emptied as well, so that the copy goes to the same disks.
//
// Must never remove anything.
#pragma once

#include "member/server_data.hpp"

namespace pg_ha::cli {

class SetAside {
public:
    // `wal_directory` is the result of --waldir, or empty. Changes nothing. Throws Failure if they cannot move.
    SetAside(const std::string &directory, const std::string &wal_directory);

    // Where the data will be.
    const std::string &place() const { return old_.place; }

    // The directory that pg_wal leads to, if that is set aside as well. Otherwise empty.
    std::string vacated_wal_directory() const { return old_.outer.empty() ? "" : old_.outer.at("pg_wal"); }

    void move() const { old_.set_all_aside(directory_); }

    // The data directory and the WAL directory must be empty or missing again.
    void move_back() const;

private:
    std::string directory_;
    ServerData old_;
    std::string wal_link_;
};

// Makes the server whole again if a move() or move_back() was interrupted. Does nothing otherwise.
void undo_interrupted_set_aside(const std::string &directory);

// Where the data directory will be set aside next.
std::string next_aside(const std::string &directory);

// Where the data directory was last set aside. Empty if it never was.
std::string last_set_aside(const std::string &directory);

// An interrupted join has set the data aside, or begun to, and no copy has replaced it.
bool is_vacated_for_join(const std::string &directory);

// Where the WAL of that directory was before. Empty if it was inside.
std::string former_wal_directory(const std::string &directory);

} // namespace pg_ha::cli
