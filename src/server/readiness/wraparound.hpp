// SPDX-License-Identifier: PostgreSQL
//
// Reports that PostgreSQL will soon refuse all writes to prevent a wraparound, whatever holds vacuum back.
#pragma once

#include "report.hpp"

namespace pg_ha::readiness {

// Needs a transaction.
void check_wraparound(Round &round);

} // namespace pg_ha::readiness
