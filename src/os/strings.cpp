// SPDX-License-Identifier: PostgreSQL
#include "strings.hpp"

#include <boost/algorithm/hex.hpp>
#include <boost/algorithm/string.hpp>

namespace pg_ha::os {

std::string to_hex(std::span<const unsigned char> bytes) {
    return boost::algorithm::hex_lower(std::string(bytes.begin(), bytes.end()));
}

std::optional<std::string> from_hex(std::string_view digits) {
    try {
        return boost::algorithm::unhex(std::string(digits));
    } catch (const boost::algorithm::hex_decode_error &) {
        return std::nullopt;
    }
}

std::string lower_case(std::string text) {
    boost::to_lower(text, std::locale::classic());
    return text;
}

std::string trim(std::string text) {
    boost::trim(text, std::locale::classic());
    return text;
}

std::vector<std::string> split(std::string_view text, char separator) {
    std::vector<std::string> parts;
    boost::split(parts, text, [separator](char c) { return c == separator; });
    return parts;
}

std::vector<std::string> lines_of(std::string_view text) {
    std::vector<std::string> lines = split(text, '\n');
    if (lines.back().empty())
        lines.pop_back();
    return lines;
}

std::string join(const std::vector<std::string> &items, std::string_view separator) {
    return boost::join(items, separator);
}

} // namespace pg_ha::os
