// SPDX-License-Identifier: PostgreSQL
#include "tags.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

constexpr std::string_view blanks = " \t\n";
constexpr std::string_view name_characters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-";

std::optional<Tag> parse_tag(std::string_view text) {
    const std::size_t equals = text.find('=');
    Tag tag{std::string(trimmed(text.substr(0, equals))), "true"};
    if (equals != std::string_view::npos)
        tag.value = trimmed(text.substr(equals + 1));
    if (tag.name.empty() || tag.value.empty() || tag.name.find_first_not_of(name_characters) != std::string::npos)
        return std::nullopt;
    return tag;
}

} // namespace

std::string_view trimmed(std::string_view text) {
    const std::size_t first = text.find_first_not_of(blanks);
    if (first == std::string_view::npos)
        return {};
    return text.substr(first, text.find_last_not_of(blanks) - first + 1);
}

std::optional<Tags> parse_tags(std::string_view text) {
    Tags tags;
    while (!trimmed(text).empty()) {
        const std::size_t comma = std::min(text.find(','), text.size());
        const std::optional<Tag> tag = parse_tag(text.substr(0, comma));
        if (!tag || find_tag(tags, tag->name) != nullptr)
            return std::nullopt;
        tags.push_back(*tag);
        text.remove_prefix(std::min(comma + 1, text.size()));
    }
    return tags;
}

const std::string *find_tag(const Tags &tags, std::string_view name) {
    const auto it = std::find_if(tags.begin(), tags.end(), [name](const Tag &tag) { return tag.name == name; });
    return it == tags.end() ? nullptr : &it->value;
}

bool has_tag(const Tags &tags, std::string_view name) {
    const std::string *value = find_tag(tags, name);
    return value != nullptr && *value != "false";
}

} // namespace pg_ha
