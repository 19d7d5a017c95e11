// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.tags: "noloadbalance, datacenter=ams", free words about a server for whoever asks it over HTTP.
#pragma once

#include "view.hpp"

#include <optional>
#include <string_view>

namespace pg_ha {

std::string_view trimmed(std::string_view text); // without blanks at either end

// A name alone means "true".  Nothing if the text is malformed.
std::optional<Tags> parse_tags(std::string_view text);
const std::string *find_tag(const Tags &tags, std::string_view name); // null: there is none
bool has_tag(const Tags &tags, std::string_view name);                // there is, and it is not "false"

} // namespace pg_ha
