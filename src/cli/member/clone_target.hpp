// SPDX-License-Identifier: PostgreSQL
//
// The directory that a clone is made in.  The copy grows in a subdirectory, so that PostgreSQL cannot open
// it before it is whole, and on a mount point, too; a marker file beside it remembers what was made, so
// that the next run can remove it after an interruption, and nothing else.  PG_VERSION comes to its place
// last: where it is, the clone is complete.
//
// The marker is locked, also by the programs that we started, as long as one of them lives.
#pragma once

#include "os/descriptor.hpp"

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

// Throws Failure if the directory has a lost+found that the server cannot read.
void check_lost_and_found(const std::string &directory);

// A clone or join has begun in this directory, and has not tidied up.
bool has_clone_marker(const std::string &directory);

class CloneTarget {
public:
    // Throws Failure if the directory cannot be ours: neither missing, nor empty, nor left unfinished by us.
    explicit CloneTarget(std::string directory);

    bool unfinished() const { return unfinished_; } // an interrupted run left something here
    bool complete() const { return complete_; }     // ... which is a whole clone
    // A directory for a part of the clone, WAL or a tablespace: missing, empty, or to be emptied by remove_leftovers().
    // Throws Failure; `option` names another.
    void check_place(const std::string &place, const std::string &what, const std::string &option) const;

    void remove_leftovers(); // of an earlier run; throws Failure if another one is at work
    void begin(const std::vector<std::string> &places);
    std::string copy() const { return directory_ + "/pg_hactl.copy"; } // what pg_basebackup makes
    void bring_out();                                                  // the copy becomes the data directory
    void finish();                                                     // it is a server's now, and none of our business any more
    void discard_copy();                                               // so that another one can be made
    void remove();                                                     // everything that was made since begin()

private:
    void read_marker();
    void lock();
    void check_nothing_else() const;
    void note(const std::string &line); // durable when it returns
    void remove_from(const std::string &place, bool made_by_us);

    std::string directory_, marker_;
    std::optional<Fd> fd_; // of the marker, once it is locked
    bool unfinished_ = false, complete_ = false, directory_made_ = false;
    std::vector<std::string> moved_;
    std::map<std::string, bool> places_; // and whether the directory was made by us
};

} // namespace pg_ha::cli
