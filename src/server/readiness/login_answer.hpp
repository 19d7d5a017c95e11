// SPDX-License-Identifier: PostgreSQL
//
// Answers another member's test login as soon as it is authenticated. So the test never becomes a WAL sender that
// pg_stat_replication shows, and does not wait where sessions are held.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha::readiness {

inline constexpr char test_login_name[] = "pg_ha login test";

// For hooks.cpp.
void answer_test_login(Port *port, int status);

} // namespace pg_ha::readiness
