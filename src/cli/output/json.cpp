// SPDX-License-Identifier: PostgreSQL
#include "json.hpp"

namespace pg_ha::cli {

// Scripts may search for `"health": "healthy"`, so a space follows each colon and comma. The library prints the first
// of these only in its multi-line form, in which no newline is part of a string.
std::string json_line(const Json &json) {
    std::string line;
    for (const char c : json.dump(0, ' ', false, Json::error_handler_t::replace)) {
        if (c != '\n')
            line += c;
        else if (line.ends_with(','))
            line += ' ';
    }
    return line + "\n";
}

Json json_from_server(const std::string &text, const Json &otherwise) {
    if (text.empty())
        return otherwise;
    // The parser rejects invalid UTF-8, so a round trip as a JSON string replaces those bytes first.
    return Json::parse(Json::parse(json_line(text)).get<std::string>());
}

Json text_or_null(const std::string &text) { return text.empty() ? Json() : Json(text); }

} // namespace pg_ha::cli
