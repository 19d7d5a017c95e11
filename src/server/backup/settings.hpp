// SPDX-License-Identifier: PostgreSQL
//
// The settings of the backup schedule.
#pragma once

#include "schedule.hpp"

namespace pg_ha::backup {

Policy current_policy();

} // namespace pg_ha::backup
