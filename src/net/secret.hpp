// SPDX-License-Identifier: PostgreSQL
//
// The text of the cluster secret, for callers that report why it is invalid. See also credentials.hpp.
#pragma once

#include "credentials.hpp"

namespace pg_ha {

inline constexpr std::size_t secret_text_bytes_max = 4096;

// Throws os::TextError, which never quotes the text.
ClusterSecret secret_from_text(std::string_view text);

} // namespace pg_ha
