// SPDX-License-Identifier: PostgreSQL
//
// A line "name = value" in the files of the router and the witness. As in postgresql.conf, a comment begins with #,
// and a quoted value may contain # and a doubled quote.
#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace pg_ha::os {

struct SettingLine {
    std::string name;  // in lower case
    std::string value; // without quotes
    bool is_quoted = false;
};

// Whether a semicolon that is not inside a word begins a comment too, as in PgBouncer's file.
enum class Semicolon { is_text, begins_comment };

// Returns nothing for an empty line or a comment. Throws TextError with the cause, such as "unbalanced quotes".
std::optional<SettingLine> parse_setting_line(std::string_view line, Semicolon semicolon);

} // namespace pg_ha::os
