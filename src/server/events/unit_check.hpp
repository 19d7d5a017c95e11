// SPDX-License-Identifier: PostgreSQL
//
// Debian's unit does not start a server again after a crash, and a setup in SQL cannot change that.
#pragma once

#include <string>

namespace pg_ha {

// The Debian cluster whose unit has started this process, such as "15/main". Empty if none has.
std::string cluster_of_own_unit();

// It reads the unit's files, because asking systemd would need a child process. A file that this user cannot read
// counts as a yes, so that no host is reported by mistake. Throws std::system_error.
bool unit_may_restart(const std::string &cluster);

} // namespace pg_ha
