// SPDX-License-Identifier: PostgreSQL
//
// The router's memory as the kernel counts it, so that --max-memory also covers OpenSSL and the allocator's waste.
#pragma once

#include <cstddef>

namespace pg_ha::router {

// Returns the resident memory that is not backed by a file.
std::size_t used_memory_bytes();

// Returns `wanted`, unless that is 0. The default is the least of half of the host's memory, three quarters of the
// control group's limit, and half of the address space that is left. The first call must precede all threads.
std::size_t fit_memory_limit(std::size_t wanted, std::size_t threads);

} // namespace pg_ha::router
