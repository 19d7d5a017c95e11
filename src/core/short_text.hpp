// SPDX-License-Identifier: PostgreSQL
//
// Fits a message into a field of limited size, so that a reader sees that its end is missing.
#pragma once

#include <string>
#include <string_view>

namespace pg_ha {

// A longer text ends with "..." after a whole word. Only a word that fills half of the field is split, and never inside
// a UTF-8 character.
inline std::string shortened(std::string_view text, std::size_t bytes_max) {
    constexpr std::string_view mark = " ...";
    if (text.size() <= bytes_max)
        return std::string(text);
    std::size_t end = bytes_max - mark.size();
    if (const std::size_t blank = text.rfind(' ', end); blank != std::string_view::npos && blank > end / 2)
        end = blank;
    while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xC0U) == 0x80U)
        --end;
    return std::string(text.substr(0, end)).append(mark);
}

} // namespace pg_ha
