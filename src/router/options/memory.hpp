// SPDX-License-Identifier: PostgreSQL
//
// The router's memory as the kernel counts it, so that --max-memory also covers OpenSSL and the allocator's waste.
#pragma once

#include <cstddef>

namespace pg_ha::router {

// Returns the resident memory that is not backed by a file.
std::size_t used_memory_bytes();

// Returns half of the host's memory, or three quarters of the limit of the router's control group if that is less.
std::size_t default_memory_limit();

} // namespace pg_ha::router
