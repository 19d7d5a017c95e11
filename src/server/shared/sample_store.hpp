// SPDX-License-Identifier: PostgreSQL
//
// The memory that holds the samples of the page's charts. It is a mapping of the postmaster's own, outside
// PostgreSQL's shared memory, so the samples survive the restart in place that follows a demotion or a crash.
// Writer: events worker. Reader: the process that answers HTTP.
#pragma once

#include "http/samples.hpp"

namespace pg_ha {

// In the postmaster, before it starts any worker.
void create_sample_store();

// Null if the server has no HTTP port, or the memory could not be mapped.
SampleRing *sample_store();

// Makes the memory read-only for this process. Throws std::system_error.
void protect_sample_store();

} // namespace pg_ha
