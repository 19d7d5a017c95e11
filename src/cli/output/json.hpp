// SPDX-License-Identifier: PostgreSQL
//
// JSON output for programs.
#pragma once

#include <nlohmann/json.hpp>

#include <string>

namespace pg_ha::cli {

using Json = nlohmann::ordered_json;

// One line with its newline. Bytes that are not valid UTF-8 become U+FFFD.
std::string json_line(const Json &json);

// Parses JSON that a server has produced, in any encoding. An empty text gives `otherwise`.
Json json_from_server(const std::string &text, const Json &otherwise = nullptr);

// The text, or null if it is empty.
Json text_or_null(const std::string &text);

} // namespace pg_ha::cli
