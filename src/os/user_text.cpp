// SPDX-License-Identifier: PostgreSQL
#include "user_text.hpp"

#include "descriptor.hpp"

#include <boost/locale/encoding_utf.hpp>

#include <algorithm>
#include <array>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha::os {

namespace {

constexpr std::string_view utf8_mark = "\xEF\xBB\xBF";

// Space, tab, form feed, no-break space and zero-width space.
constexpr std::array<std::string_view, 5> blank_characters = {" ", "\t", "\f", "\xC2\xA0", "\xE2\x80\x8B"};

std::string from_utf16(std::string_view bytes, bool big_endian) {
    constexpr const char *invalid = "is not valid UTF-16; save it as UTF-8";
    if (bytes.size() % 2 != 0)
        throw TextError(invalid);
    std::u16string units;
    for (std::size_t at = 0; at < bytes.size(); at += 2) {
        const unsigned char first = bytes[at], second = bytes[at + 1];
        units += static_cast<char16_t>(big_endian ? first << 8U | second : second << 8U | first);
    }
    try {
        return boost::locale::conv::utf_to_utf<char>(units, boost::locale::conv::stop);
    } catch (const boost::locale::conv::conversion_error &) {
        throw TextError(invalid);
    }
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

std::string invisible_character_in(const std::string &line) {
    char quote = 0;
    for (std::size_t at = 0; at < line.size() && (quote != 0 || line[at] != '#'); at++) {
        if (quote == '\'' && line[at] == '\\')
            at++;
        else if (quote != 0)
            quote = line[at] == quote ? '\0' : quote;
        else if (line[at] == '\'' || line[at] == '"')
            quote = line[at];
        else if (line[at] == '\x1b' || line.compare(at, 2, "\u00a0") == 0)
            return std::string(line[at] == '\x1b' ? "an escape code" : "a no-break space") + " at byte " +
                   std::to_string(at + 1);
    }
    return "";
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
