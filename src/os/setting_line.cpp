// SPDX-License-Identifier: PostgreSQL
//
// Boost's parse_config_file() cannot read these files: it knows no quotes, and cuts a value at any #.
#include "setting_line.hpp"

#include "strings.hpp"
#include "user_text.hpp"

namespace pg_ha::os {

namespace {

std::string_view without_comment(std::string_view text, Semicolon semicolon) {
    text = trim_blanks(text.substr(0, text.find('#')));
    if (semicolon == Semicolon::is_text)
        return text;
    for (std::size_t at = text.find(';'); at != std::string_view::npos; at = text.find(';', at + 1)) {
        const bool follows_word = at > 0 && text[at - 1] != ' ' && text[at - 1] != '\t';
        const bool precedes_word = at + 1 < text.size() && text[at + 1] != ' ' && text[at + 1] != '\t';
        if (!follows_word || !precedes_word)
            return trim_blanks(text.substr(0, at));
    }
    return text;
}

std::string unquoted(std::string_view text, Semicolon semicolon) {
    const char quote = text.front();
    std::string value;
    for (std::size_t at = 1; at < text.size(); at++) {
        const std::string_view rest = text.substr(at + 1);
        if (text[at] != quote)
            value += text[at];
        else if (rest.starts_with(quote))
            value += text[++at];
        else if (without_comment(rest, semicolon).empty())
            return value;
        else
            break;
    }
    throw TextError("unbalanced quotes");
}

} // namespace

std::optional<SettingLine> parse_setting_line(std::string_view line, Semicolon semicolon) {
    line = trim_blanks(line);
    const std::string_view bare = without_comment(line, semicolon);
    if (bare.empty())
        return std::nullopt;
    const std::size_t equals = bare.find('=');
    if (equals == std::string_view::npos)
        throw TextError("missing \"=\"");
    const std::string name = lower_case(std::string(trim_blanks(line.substr(0, equals))));
    const std::string_view value = trim_blanks(line.substr(equals + 1));
    for (const std::string_view quote : {"\u2018", "\u201c", "\u201e"})
        if (value.starts_with(quote))
            throw TextError("typographic quotes");
    if (value.starts_with('\'') || value.starts_with('"'))
        return SettingLine{name, unquoted(value, semicolon), true};
    return SettingLine{name, std::string(without_comment(value, semicolon))};
}

} // namespace pg_ha::os
