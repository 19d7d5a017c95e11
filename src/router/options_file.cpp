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
                     "Write one \"name = value\" on each line. Put a value with # into straight quotes.");
}

std::string value_of_line(std::string_view text, const std::string &place) {
    for (const std::string_view typographic_quote : {"\u2018", "\u201c", "\u201e"})
        if (text.starts_with(typographic_quote))
            reject_line(place);
    if (!text.starts_with('\'') && !text.starts_with('"'))
        return std::string(os::trim_blanks(text.substr(0, text.find('#'))));
    const std::size_t end = text.find(text.front(), 1);
    if (end == std::string_view::npos)
        reject_line(place);
    if (const std::string_view rest = os::trim_blanks(text.substr(end + 1)); !rest.empty() && !rest.starts_with('#'))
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
    return {name, value_of_line(os::trim_blanks(text.substr(equals + 1)), place), place};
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
        if (const std::string_view text = os::trim_blanks(lines[i]); !text.empty() && !text.starts_with('#'))
            options.push_back(parse_option_line(text, "line " + std::to_string(i + 1) + " of \"" + path + "\""));
    return options;
}

} // namespace pg_ha::router
