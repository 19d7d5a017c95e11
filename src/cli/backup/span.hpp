// SPDX-License-Identifier: PostgreSQL
//
// The span of time that the status calls restorable. It comes from the plans that a restore would make.
#pragma once

#include "restore_plan.hpp"

namespace pg_ha::cli {

struct RestorableSpan {
    // The backups whose WAL leads to the end of the timeline, oldest first. The first and the last have all their
    // files; the others have not been examined.
    std::vector<Backup> backups;

    // From this second on, each time has a plan, also on the timelines that restores have abandoned since.
    std::int64_t since = 0;

    // Why there is no backup, or why the newest one is not among them.
    std::string problem;
};

// Throws PgBackRestError if the repository cannot be read.
RestorableSpan restorable_span(const Catalog &catalog, std::uint32_t timeline,
                               std::optional<std::uint64_t> first_unarchived);

} // namespace pg_ha::cli
