// SPDX-License-Identifier: PostgreSQL
//
// Decides whether a command line means the restore in the journal, or a new one.
#pragma once

#include "cluster_options.hpp"
#include "journal.hpp"

namespace pg_ha::cli {

inline constexpr const char *latest_time = "latest";

// The stored journal, or a new one. It writes nothing. Throws Failure if another restore has to be finished first.
RestoreJournal journal_for(const LocalServer &server, const ClusterRestoreOptions &options);

// The lowest transaction ID above all that have ended on the primary. Nothing if no primary answers.
std::optional<std::uint64_t> next_transaction(const LocalServer &server);

// Throws Failure unless the cluster is known to have the data with which that finished restore has left it.
void check_is_unchanged(const LocalServer &server, const RestoreJournal &journal);

} // namespace pg_ha::cli
