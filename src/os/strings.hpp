// SPDX-License-Identifier: PostgreSQL
//
// Small operations on strings. None depends on the locale. Boost stays out of this header, because the server
// includes it.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace pg_ha::os {

// Two lower-case digits for each byte.
std::string to_hex(std::span<const unsigned char> bytes);

// Returns nothing unless the text consists of pairs of digits, in either case.
std::optional<std::string> from_hex(std::string_view digits);

// Only ASCII letters change.
std::string lower_case(std::string text);

// Removes ASCII white space from both ends.
std::string trim(std::string text);

// All parts, including empty ones. An empty text has one part.
std::vector<std::string> split(std::string_view text, char separator);

// The lines of a program's output, whose last newline may be missing. For what people write, use text_lines().
std::vector<std::string> lines_of(std::string_view text);

std::string join(const std::vector<std::string> &items, std::string_view separator);

template <class Range> std::string join(const Range &items, std::string_view separator) {
    return join(std::vector<std::string>(items.begin(), items.end()), separator);
}

} // namespace pg_ha::os
