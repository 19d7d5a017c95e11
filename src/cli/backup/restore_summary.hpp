// SPDX-License-Identifier: PostgreSQL
//
// What each kind of restore reports about the data that it has restored.
#pragma once

#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "repository.hpp"
#include "target_time.hpp"

namespace pg_ha::cli {

struct RestoreSummary {
    Repository repository{};
    std::string backup{};                  // its label
    std::optional<WallTime> last_commit{}; // nothing if the WAL since the start of that backup has none

    [[nodiscard]] std::string text() const {
        return "The data is from backup " + backup + " of PostgreSQL " + std::to_string(local_version() / 10000) +
               ", " + repository.description() + ".\n" +
               (last_commit ? "The last restored commit is from " + describe_instant(*last_commit, current_instant())
                            : "The last restored commit is from before that backup") +
               ".\n";
    }

    [[nodiscard]] Json added_to(Json result) const {
        result["last_commit"] = text_or_null(last_commit ? format_instant(*last_commit) : "");
        result["repository"] = text_or_null(repository.location());
        result["stanza"] = text_or_null(repository.stanza());
        result["postgres_major"] = local_version() / 10000;
        return result;
    }
};

} // namespace pg_ha::cli
