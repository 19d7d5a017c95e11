// SPDX-License-Identifier: PostgreSQL
//
// What a clone need not copy.  From PostgreSQL 17 on a primary that summarizes its WAL gives a backup of what has changed
// since an older one.  The data directory of a standby that was away for too long serves as the older one: whatever its
// files lack, or have too much of, was written since its last restartpoint.
//
// Must never combine files of two histories: they would fit together and be wrong.
#pragma once

#include "driver/rejoin_journal.hpp"
#include "member/server_data.hpp"

#include <optional>
#include <set>
#include <string>

namespace pg_ha::rejoin {

struct OldCopy {
    Position begin; // its last restartpoint: all before is in its files
    Position end;   // nothing behind is
};

// Nothing: this server was no standby that had all it needs, or its PostgreSQL knows no such backups.
std::optional<OldCopy> find_old_copy(const RejoinJournal &journal);

// What pg_basebackup asks of an older backup: which files it has, and of when it is.  What is not in it comes whole: so does
// what was shortened since, by these numbers.  The releases of 2026 may miss what was written behind that end later.
std::string manifest_of(const std::string &data_directory, std::uint64_t system_identifier, const OldCopy &old,
                        const std::set<std::string> &shortened);
Lsn begin_of_backup(const std::string &directory);

std::string links_for_old_copy(const RejoinJournal &journal); // as long as combine() works
// `changes`: a backup by that manifest, which goes.  Both become `copy`.  Throws std::runtime_error.
void combine(const RejoinJournal &journal, const OldCopy &old, const ServerData &changes, const ServerData &copy);

} // namespace pg_ha::rejoin
