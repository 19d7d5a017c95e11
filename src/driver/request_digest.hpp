// SPDX-License-Identifier: PostgreSQL
//
// What a member's heartbeats carry for each request that a superuser has authorized on it.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>

namespace pg_ha {

using RequestDigest = std::array<std::uint8_t, 32>; // SHA-256

inline constexpr std::size_t authorizations_max = 16; // of one member; a further one displaces the oldest

} // namespace pg_ha
