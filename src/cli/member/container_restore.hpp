// SPDX-License-Identifier: PostgreSQL
//
// What a container does if its backup repository has data that the volumes lack.
//
// No cluster may be created while the repository cannot be read. A restore must never replace data, and a request for
// a restore must never end in an empty cluster.
#pragma once

#include "container_backups.hpp"

namespace pg_ha::cli {

// Splits "TIME [--OPTION]..." into the time and the further words for pg_hactl restore. Empty for a blank text.
std::vector<std::string> parse_restore_request(const std::string &text);

// Returns if a cluster may be created, from the data directory if that exists by then. Throws Failure if the container
// has to wait. A failed restore throws std::runtime_error, so that the runtime shows it and delays the next attempt.
void restore_before_creation(const std::optional<ContainerBackups> &backups, const LocalServer &server);

// Holds a member back while the archive has a later timeline than its term, and no other member runs. A majority has
// voted for that timeline, so each majority has a member that starts, unless its volumes are old copies.
void wait_while_volume_is_stale(const ContainerBackups &backups, const LocalServer &server);

} // namespace pg_ha::cli
