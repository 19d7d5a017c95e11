// SPDX-License-Identifier: PostgreSQL
//
// Tests whether this member archives WAL, or would as the primary. Otherwise WAL piles up until its disk is full.
#pragma once

#include "report.hpp"

namespace pg_ha::readiness {

void check_archiving(Round &round);

} // namespace pg_ha::readiness
