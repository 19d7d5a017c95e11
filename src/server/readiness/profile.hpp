// SPDX-License-Identifier: PostgreSQL
//
// Takes this member's client profile (probes/client_profile.hpp) from its files.
//
// Members of different releases compare the hashes, so the text that goes into one must never change.
#pragma once

#include "report.hpp"

namespace pg_ha::readiness {

void profile_settings(Round &round);

// Also reports rules that have errors, or have changed since the last reload (in microseconds since 1970).
// Needs a transaction.
void check_login_rules(Round &round, std::int64_t reloaded_us);

} // namespace pg_ha::readiness
