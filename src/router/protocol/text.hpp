// SPDX-License-Identifier: PostgreSQL
//
// The names of roles and databases have no fixed encoding, and any client can choose them. They must not spoil the
// router's own output, which is UTF-8.
#pragma once

#include <string>
#include <string_view>

namespace pg_ha::router {

// Returns the text with an escape such as \xFC for each byte that is not part of a UTF-8 character.
std::string valid_utf8(std::string_view text);

// Returns the start of the text in double quotes, as valid UTF-8 without a quote or a control character of its own.
std::string quoted_for_log(std::string_view text);

} // namespace pg_ha::router
