// SPDX-License-Identifier: PostgreSQL
//
// Whether a re-cloned member keeps its identity, and with it its vote.
//
// It does if the copy was taken from the elected primary of the request's term or of a later term. That primary has
// every commit that the member has acknowledged (I5), and the member reports no position until it has replayed the
// copy's WAL. Any other writable server may lack such commits, or have WAL that no election produced (I4).
#pragma once

#include "driver/rejoin_journal.hpp"

#include <string>

namespace pg_ha::rejoin {

// The label for pg_basebackup. It names the source within the copy, so that it survives an interruption.
std::string clone_label(const std::string &source);

// `backup_label` is the text of that file in the copy.
bool is_copy_of_elected_primary(const std::string &backup_label, const RejoinJournal &journal,
                                const std::string &state_directory);

} // namespace pg_ha::rejoin
