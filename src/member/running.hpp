// SPDX-License-Identifier: PostgreSQL
//
// Does a server run in this data directory?  The one that has started us waits for us and touches nothing.
#pragma once

#include <string>
#include <sys/types.h>

namespace pg_ha {
inline namespace member_files {

// A member's server holds a lock there, whatever container it runs in.  besides: its process, if that does not count.
bool member_runs(const std::string &data_directory, pid_t besides = -1);
void require_server_down(const std::string &data_directory); // throws std::runtime_error

} // namespace member_files
} // namespace pg_ha
