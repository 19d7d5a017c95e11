// SPDX-License-Identifier: PostgreSQL
//
// pgBackRest names a backup after the local time, and refuses a label that does not sort after the earlier ones.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

namespace pg_ha::cli {

// The value of TZ for a backup at `now`. It is UTC, unless another zone or clock has made a label that is still ahead.
std::string label_zone(const std::vector<std::string> &labels, std::int64_t now);

} // namespace pg_ha::cli
