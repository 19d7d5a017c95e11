// SPDX-License-Identifier: PostgreSQL
//
// A new copy of the primary beside the old server, and the change of places.  Needs the right to
// replicate and nothing else.
#pragma once

#include "driver/rejoin_journal.hpp"
#include "member/server_data.hpp"

#include <stdexcept>

namespace pg_ha::rejoin {

// The attempt may have cost the primary a checkpoint, a WAL segment and a read of all its data.
struct CopyFailed : std::runtime_error {
    using std::runtime_error::runtime_error;
};

// Each tablespace and a separate pg_wal keep the directory that the old server had for them. Throws std::runtime_error
// if the directory for a new tablespace has another server's files.
OuterDirectories find_clone_places(const std::string &data_directory, const std::vector<Tablespace> &tablespaces);

// The copy, whole and durable, beside the old directories and inside the places that they have elsewhere.  Throws
// std::runtime_error; nothing of the old server is touched by then, whatever happens.
void make_clone(const RejoinJournal &journal);
// May be cut off anywhere and called again.  Afterwards the data directory holds the copy.  The server keeps
// its identity where clone_origin.hpp allows that.
void swap_clone(const RejoinJournal &journal, const std::string &state_directory);
// The old server, and what an unfinished copy has left.
void remove_clone_leftovers(const RejoinJournal &journal);

// ---- what ha_join() adds: it must never replace a server that has user data, nor remove the old server ----

// Throws std::runtime_error if the stopped server has anything that ha_join() did not see.
void require_unchanged_server(const RejoinJournal &journal);

// After swap_clone(): sets the old server aside, and writes the member's files. It can be interrupted and repeated.
void finish_join(const RejoinJournal &journal);

} // namespace pg_ha::rejoin
