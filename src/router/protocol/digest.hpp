// SPDX-License-Identifier: PostgreSQL
//
// SHA-256, for texts that count as equal if their digests are.
#pragma once

#include <array>
#include <initializer_list>
#include <string_view>

namespace pg_ha::router {

using Digest = std::array<unsigned char, 32>;

// The boundaries between the parts count too.
Digest digest_of(std::initializer_list<std::string_view> parts);

} // namespace pg_ha::router
