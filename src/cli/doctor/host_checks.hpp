// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl doctor looks at on its own host, also while the server there is down.
#pragma once

#include "checkup.hpp"
#include "cli/host/local_server.hpp"

namespace pg_ha::cli {

// The data would outlive the vote: that lies in memory, or in the layer of a container, and the data does not.  In words, or empty.
std::string why_vote_may_go(const std::string &state_directory, const std::string &data_directory);

void check_host(const LocalServer &server, bool running, Report &report);

} // namespace pg_ha::cli
