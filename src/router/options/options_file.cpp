// SPDX-License-Identifier: PostgreSQL
#include "options_file.hpp"

#include "options.hpp"
#include "os/user_text.hpp"

#include <algorithm>
#include <system_error>

namespace pg_ha::router {

namespace {

constexpr std::size_t options_file_bytes_max = 65536;

[[noreturn]] void reject_line(const std::string &place) {
    throw UsageError("syntax error in " + place,
                     "Write one \"name = value\" on each line. Put a value with # or ; into straight quotes.");
}

// A semicolon inside a word is part of it.
std::string_view without_comment(std::string_view text) {
    text = os::trim_blanks(text.substr(0, text.find('#')));
    for (std::size_t at = text.find(';'); at != std::string_view::npos; at = text.find(';', at + 1)) {
        const bool follows_word = at > 0 && text[at - 1] != ' ' && text[at - 1] != '\t';
        const bool precedes_word = at + 1 < text.size() && text[at + 1] != ' ' && text[at + 1] != '\t';
        if (!follows_word || !precedes_word)
            return os::trim_blanks(text.substr(0, at));
    }
    return text;
}

bool begins_with_quote(std::string_view text) { return text.starts_with('\'') || text.starts_with('"'); }

std::string value_of_line(std::string_view text, const std::string &place) {
    for (const std::string_view typographic_quote : {"\u2018", "\u201c", "\u201e"})
        if (text.starts_with(typographic_quote))
            reject_line(place);
    if (!begins_with_quote(text))
        return std::string(without_comment(text));
    const std::size_t end = text.find(text.front(), 1);
    if (end == std::string_view::npos || !without_comment(text.substr(end + 1)).empty())
        reject_line(place);
    return std::string(text.substr(1, end - 1));
}

OptionLine parse_option_line(std::string_view text, const std::string &place) {
    const std::size_t equals = text.find('=');
    if (equals == std::string_view::npos)
        reject_line(place);
    std::string name(os::trim_blanks(text.substr(0, equals)));
    std::ranges::transform(name, name.begin(),
                           [](unsigned char c) { return c == '_' ? '-' : static_cast<char>(std::tolower(c)); });
    name.erase(0, name.find_first_not_of('-'));
    if (name.empty())
        reject_line(place);
    const std::string_view value = os::trim_blanks(text.substr(equals + 1));
    return {name, value_of_line(value, place), place, begins_with_quote(value)};
}

} // namespace

std::vector<OptionLine> read_options_file(const std::string &path) {
    const char *hint = "--config takes a text file that the router's user can read.";
    std::vector<std::string> lines;
    try {
        lines = os::text_lines(os::read_limited(path, options_file_bytes_max), options_file_bytes_max);
    } catch (const os::TextError &error) {
        throw UsageError("\"" + path + "\" " + error.what(), hint);
    } catch (const std::system_error &error) {
        throw UsageError(error.what(), hint);
    }
    std::vector<OptionLine> options;
    for (std::size_t i = 0; i < lines.size(); i++)
        if (const std::string_view text = os::trim_blanks(lines[i]); !without_comment(text).empty())
            options.push_back(parse_option_line(text, "line " + std::to_string(i + 1) + " of \"" + path + "\""));
    return options;
}

} // namespace pg_ha::router
