// SPDX-License-Identifier: PostgreSQL
//
// What a server tells of itself and its cluster, as JSON with the members that Patroni's documents have.
#pragma once

#include "events.hpp"
#include "view.hpp"

namespace pg_ha {

// One line of a timeline's history: where the next one began, and when.
struct HistoryEntry {
    std::uint32_t timeline = 0;
    std::uint64_t lsn = 0;
    std::string reason;
    double at = 0;       // seconds since 1970; 0: unknown
    std::string primary; // of the next timeline; empty: unknown
};

// Whose interface this is: by it tools decide what the words of these documents mean.
inline constexpr char patroni_version[] = "4.0.0";

std::string status_document(const HttpView &view);
std::string cluster_document(const HttpView &view);
std::string configuration_document(const HttpView &view);                                    // what all members have to agree on
std::string overview_document(const HttpView &view, const std::vector<ServerEvent> &events); // all, by our own words
std::string history_document(const std::vector<HistoryEntry> &history);

std::string scope_of(const HttpView &view); // the cluster's name for tools

} // namespace pg_ha
