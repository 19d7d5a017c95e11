// SPDX-License-Identifier: PostgreSQL
//
// An archive_command of the site's own. A standby runs it only after its promotion, so a host that cannot run it shows
// no error until then.
//
// Must never run that command itself, which would write to the site's archive.
#pragma once

#include "cli/cluster/cluster.hpp"

namespace pg_ha::cli {

// Returns why this host cannot read the command's stanza, or an empty text. Returns nothing unless the command is a
// plain call of pgBackRest.
std::optional<std::string> test_other_archiver(const std::string &command);

// Switches the primary's WAL file, and waits a while for its present archive_command to store that file.
void flush_to_other_archiver(Cluster &cluster);

} // namespace pg_ha::cli
