// SPDX-License-Identifier: PostgreSQL
//
// pg_ha.tags: "noloadbalance, datacenter=ams", free words about a server for whoever asks it over HTTP.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace pg_ha {

struct Tag {
    std::string name, value;
    bool operator==(const Tag &) const = default;
};
using Tags = std::vector<Tag>;

std::string_view trimmed(std::string_view text); // without blanks at either end

// A name alone means "true".  Nothing if the text is malformed.
std::optional<Tags> parse_tags(std::string_view text);
const std::string *find_tag(const Tags &tags, std::string_view name); // null: there is none
bool has_tag(const Tags &tags, std::string_view name);                // there is, and it is not "false"

} // namespace pg_ha
