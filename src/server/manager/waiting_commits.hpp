// SPDX-License-Identifier: PostgreSQL
//
// Commits that wait for standbys on a primary whose lease has ended.  See waiting_commits.cpp.
#pragma once

namespace pg_ha {

// Ends what no client should wait for any longer.  Manager worker only; answers after how many ms to call it again.
long end_waiting_commits();
// Makes a stop immediate if a commit keeps waiting for standbys. The manager worker calls it last.
void finish_stop_despite_waiting_commits();

} // namespace pg_ha
