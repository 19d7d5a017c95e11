// SPDX-License-Identifier: PostgreSQL
//
// Checks whether another line of this server's pg_hba.conf would undo a change of the cluster's lines.
#pragma once

#include <string>

namespace pg_ha::config {

// `rules` are the cluster's lines after the change. These throw a Refusal if the change has no effect. The first
// warns if a line that rejects a role may have only a part of it.
void check_added_rule(const std::string &rules, const std::string &line);
void check_dropped_rule(const std::string &rules, const std::string &line);

} // namespace pg_ha::config
