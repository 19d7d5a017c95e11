// SPDX-License-Identifier: PostgreSQL
#include "user_text.hpp"

#include "descriptor.hpp"

#include <algorithm>
#include <array>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha::os {

namespace {

constexpr std::string_view utf8_mark = "\xEF\xBB\xBF";

// Space, tab, form feed, no-break space and zero-width space.
constexpr std::array<std::string_view, 5> blank_characters = {" ", "\t", "\f", "\xC2\xA0", "\xE2\x80\x8B"};

void append_utf8(std::string &text, char32_t code) {
    constexpr std::array<char32_t, 4> first_byte = {0x00, 0xC0, 0xE0, 0xF0};
    unsigned following = 0;
    for (const char32_t limit : {0x80U, 0x800U, 0x10000U})
        following += code >= limit ? 1 : 0;
    text += static_cast<char>(first_byte.at(following) | code >> (6 * following));
    while (following-- > 0)
        text += static_cast<char>(0x80U | (code >> (6 * following) & 0x3FU));
}

// iconv() would need glibc's conversion modules, which small container images lack.
std::string from_utf16(std::string_view bytes, bool big_endian) {
    const auto next_unit = [&]() -> char32_t {
        if (bytes.size() < 2)
            throw TextError("is not valid UTF-16; save it as UTF-8");
        const char32_t first = static_cast<unsigned char>(bytes[0]), second = static_cast<unsigned char>(bytes[1]);
        bytes.remove_prefix(2);
        return big_endian ? first << 8U | second : second << 8U | first;
    };
    std::string text;
    while (!bytes.empty()) {
        char32_t code = next_unit();
        if (code >= 0xD800 && code < 0xDC00) // the first half of a surrogate pair
            code = 0x10000 + ((code & 0x3FFU) << 10U | (next_unit() & 0x3FFU));
        append_utf8(text, code);
    }
    return text;
}

} // namespace

std::vector<std::string> text_lines(std::string_view bytes, std::size_t bytes_max) {
    if (bytes.size() > bytes_max)
        throw TextError("is larger than " + std::to_string(bytes_max) + " bytes");
    const bool big_endian = bytes.starts_with("\xFE\xFF");
    const std::string text =
        big_endian || bytes.starts_with("\xFF\xFE") ? from_utf16(bytes, big_endian) : std::string(bytes);
    if (text.find('\0') != std::string::npos)
        throw TextError("contains NUL bytes; save it as plain text in UTF-8");

    std::vector<std::string> lines;
    for (std::string_view rest = text; !rest.empty();) {
        // Each line may have a mark, because files get concatenated.
        while (rest.starts_with(utf8_mark))
            rest.remove_prefix(utf8_mark.size());
        const std::size_t end = std::min(rest.find_first_of("\r\n"), rest.size());
        lines.emplace_back(rest.substr(0, end));
        rest.remove_prefix(end);
        rest.remove_prefix(rest.starts_with("\r\n") ? 2 : std::min<std::size_t>(rest.size(), 1));
    }
    return lines;
}

std::string read_limited(int descriptor, const std::string &name, std::size_t bytes_max) {
    std::string bytes;
    std::array<char, 4096> piece{};
    while (bytes.size() <= bytes_max) {
        const ssize_t count = ::read(descriptor, piece.data(), std::min(piece.size(), bytes_max + 1 - bytes.size()));
        if (count < 0)
            fail("read file", name);
        if (count == 0)
            break;
        bytes.append(piece.data(), static_cast<std::size_t>(count));
    }
    return bytes;
}

std::string read_limited(const std::string &path, std::size_t bytes_max) {
    const Fd file(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (file.get() < 0)
        fail("open file", path);
    return read_limited(file.get(), path, bytes_max);
}

std::string_view trim_blanks(std::string_view text) {
    for (std::size_t before = 0; before != text.size();) {
        before = text.size();
        for (const std::string_view blank : blank_characters) {
            if (text.starts_with(blank))
                text.remove_prefix(blank.size());
            if (text.ends_with(blank))
                text.remove_suffix(blank.size());
        }
    }
    return text;
}

std::string excerpt(std::string_view text) {
    constexpr std::size_t bytes_max = 60, key_digits_min = 16;
    std::size_t end = std::min({text.size(), bytes_max, text.find("password")});
    for (std::size_t at = 0; at < end; at++) {
        const std::string_view word = text.substr(at, key_digits_min);
        if (word.size() == key_digits_min && word.find_first_not_of("0123456789abcdefABCDEF") == std::string_view::npos)
            end = at;
    }
    while (end > 0 && end < text.size() && (static_cast<unsigned char>(text[end]) & 0xC0U) == 0x80U)
        end--; // not inside a character
    std::string shown(text.substr(0, end));
    std::ranges::replace_if(
        shown, [](unsigned char c) { return c < ' '; }, '?');
    return end < text.size() ? shown + "..." : shown;
}

} // namespace pg_ha::os
