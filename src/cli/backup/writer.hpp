// SPDX-License-Identifier: PostgreSQL
//
// The record of the one cluster that may write to a stanza. pgBackRest itself accepts every copy of a cluster, because
// a copy has the same system identifier. The record is a JSON file beside the history files, so it never expires.
// All functions throw Failure.
#pragma once

#include "client/failure.hpp"
#include "info.hpp"

#include <set>

namespace pg_ha::cli {

struct StanzaWriter {
    std::string cluster; // its ID

    // Its options repo1-retention-*, which a cluster that takes the stanza over starts with.
    RepositoryOptions retention{};

    // "pg_hactl restore cleanup" has given up the way back to the timelines below this one.
    std::uint32_t released_timeline = 0;

    // The IDs of the clusters from which it has taken over. Its second stanza may still name one of them.
    std::set<std::string> predecessors{};

    // The span of time that it keeps. Releases before 1.5 have not recorded that.
    std::optional<std::int64_t> retention_seconds{};
};

inline constexpr std::string_view retention_prefix = "repo1-retention-";

std::string cluster_id_of(const LocalServer &server);

// Nothing for a stanza that only release 1.2 or another tool has used. A damaged record names no cluster.
std::optional<StanzaWriter> read_writer(const Repository &repository, const RepositoryInfo &info);

// The refusal for a cluster that is not the writer.
Failure other_writer(const Repository &repository);

// Returns the record, unless it names another cluster.
std::optional<StanzaWriter> require_writer(const Repository &repository, const std::string &cluster);

// Writes the record if it is missing or has another span of time, unless it names another cluster.
void claim_stanza(const Repository &repository, const std::string &cluster,
                  std::optional<std::int64_t> retention_seconds = std::nullopt);

// Writes the record, unless it names a third cluster. `from` may be the empty ID of a damaged record.
void hand_over_stanza(const Repository &repository, const std::string &from, const std::string &to);

// Lets the backups expire that only the timelines before this member's need.
void release_way_back(const Repository &repository, const std::string &cluster, const LocalServer &server);

} // namespace pg_ha::cli
