// SPDX-License-Identifier: PostgreSQL
//
// A backup has only the data directory. So before each backup, a file there gets the settings that are stored
// elsewhere: in the host's configuration files, and in the Raft configuration. No server ever reads that file.
#pragma once

#include "cli/cluster/cluster.hpp"

namespace pg_ha::cli {

// It has the syntax of postgresql.conf.
inline constexpr const char *site_settings_name = "pg_ha.site_settings";

void record_site_settings(Connection &primary); // throws

} // namespace pg_ha::cli
