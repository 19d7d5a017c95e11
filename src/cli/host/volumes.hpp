// SPDX-License-Identifier: PostgreSQL
//
// Whether a directory is on a file system that does not survive a reboot or the replacement of a container.
#pragma once

#include <string>

namespace pg_ha::cli {

// A warning if the state directory is on such a file system and the data directory is not; otherwise empty.
std::string why_vote_may_go(const std::string &state_directory, const std::string &data_directory);

} // namespace pg_ha::cli
