// SPDX-License-Identifier: PostgreSQL
#include "text.hpp"

#include <boost/locale/utf.hpp>

#include <array>
#include <cstdio>

namespace pg_ha::router {

namespace {

constexpr std::size_t logged_bytes_max = 256;

std::string escape_of(char byte) {
    std::array<char, 5> text{};
    std::snprintf(text.data(), text.size(), "\\x%02X", static_cast<unsigned char>(byte));
    return text.data();
}

} // namespace

std::string valid_utf8(std::string_view text) {
    namespace utf = boost::locale::utf;
    std::string valid;
    while (!text.empty()) {
        const char *end = text.data();
        const utf::code_point code = utf::utf_traits<char>::decode(end, text.data() + text.size());
        const bool is_character = code != utf::illegal && code != utf::incomplete;
        const std::size_t size = is_character ? static_cast<std::size_t>(end - text.data()) : 1;
        valid += is_character ? std::string(text.substr(0, size)) : escape_of(text[0]);
        text.remove_prefix(size);
    }
    return valid;
}

std::string quoted_for_log(std::string_view text) {
    std::string plain;
    for (const char c : text.substr(0, logged_bytes_max)) {
        const bool is_special = static_cast<unsigned char>(c) < ' ' || c == '\x7F' || c == '\\';
        plain += c == '"' ? "'" : is_special ? escape_of(c) : std::string(1, c);
    }
    return '"' + valid_utf8(plain) + '"';
}

} // namespace pg_ha::router
