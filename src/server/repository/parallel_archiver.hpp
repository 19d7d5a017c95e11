// SPDX-License-Identifier: PostgreSQL
//
// Archives a backlog of WAL with several uploads at once. See parallel_archiver.cpp.
#pragma once

namespace pg_ha {

// For the postmaster.
void parallel_archiver_install();

} // namespace pg_ha
