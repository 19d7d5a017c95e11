// SPDX-License-Identifier: PostgreSQL
#include "content.hpp"

#include "os/strings.hpp"

#include <charconv>
#include <sstream>

namespace pg_ha::config {

namespace {

// The lines that are not comments, with single spaces.
Names rule_lines(const std::string &text) {
    Names rules;
    for (const std::string &line : os::lines_of(text)) {
        std::istringstream words(line);
        std::string rule;
        for (std::string word; words >> word;)
            rule.append(rule.empty() ? "" : " ").append(word);
        if (!rule.empty() && !rule.starts_with('#'))
            rules.insert(rule);
    }
    return rules;
}

std::string describe_lines(const std::string &before, const std::string &after) {
    constexpr std::size_t listed_max = 10;
    const Names old_rules = rule_lines(before), new_rules = rule_lines(after);
    Fields changes;
    for (const std::string &rule : old_rules)
        if (!new_rules.contains(rule))
            changes.push_back("removed " + in_quotes(rule));
    for (const std::string &rule : new_rules)
        if (!old_rules.contains(rule))
            changes.push_back("added " + in_quotes(rule));
    if (const std::size_t count = changes.size(); count > listed_max) {
        changes.resize(listed_max);
        changes.push_back("and " + std::to_string(count - listed_max) + " more");
    }
    return " (" + (changes.empty() ? "order, spacing or comments" : os::join(changes, ", ")) + ")";
}

} // namespace

std::string in_quotes(const std::string &text) { return "\"" + text + "\""; }

std::string setting_line(const std::string &name, const std::string &value) {
    std::string line = name + " = '";
    for (const char c : value) {
        if (c == '\'' || c == '\\')
            line += c;
        line += c == '\n' ? "\\n" : std::string(1, c);
    }
    return line + "'\n";
}

std::string settings_text(const Settings &settings) {
    std::string text;
    for (const auto &[name, value] : settings)
        text += setting_line(name, value);
    return text;
}

Names changed_names(const Settings &before, const Settings &after) {
    Names names;
    for (const auto &[name, value] : before)
        if (!after.contains(name))
            names.insert(name);
    for (const auto &[name, value] : after)
        if (const auto old = before.find(name); old == before.end() || old->second != value)
            names.insert(name);
    return names;
}

std::string describe_change(const Content &before, const Content &after) {
    Fields parts;
    for (const std::string &name : changed_names(before.settings, after.settings)) {
        if (after.settings.contains(name)) {
            parts.push_back("set " + setting_line(name, after.settings.at(name)));
            parts.back().pop_back();
        } else {
            parts.push_back("reset " + name);
        }
    }
    if (before.hba != after.hba)
        parts.push_back("changed pg_hba.conf" + describe_lines(before.hba, after.hba));
    if (before.ident != after.ident)
        parts.push_back("changed pg_ident.conf" + describe_lines(before.ident, after.ident));
    return os::join(parts, ", ");
}

std::string clean_text(std::string text, const std::string &part) {
    if (text.size() > part_bytes_max)
        throw Refusal("the text for " + part + " is too long", "It has " + std::to_string(text.size()) + " bytes.",
                      "The limit is 256 kB.");
    if (text.starts_with("\xEF\xBB\xBF"))
        text.erase(0, 3);
    std::string clean;
    for (std::size_t i = 0; i < text.size(); i++)
        if (text.compare(i, 2, "\r\n") != 0)
            clean += text[i] == '\r' ? '\n' : text[i];
    if (clean.find_first_not_of(" \t\n") == std::string::npos)
        return "";
    return clean.ends_with('\n') ? clean : clean + "\n";
}

std::string pack(const Fields &fields) {
    std::string packed;
    for (const std::string &field : fields)
        packed.append(std::to_string(field.size())).append(":").append(field);
    return packed;
}

Fields unpack(const std::string &packed) {
    Fields fields;
    const char *const end = packed.data() + packed.size();
    for (const char *next = packed.data(); next != end;) {
        std::size_t size = 0;
        const auto [colon, error] = std::from_chars(next, end, size);
        if (error != std::errc{} || colon == end || *colon != ':' || size >= static_cast<std::size_t>(end - colon))
            throw Refusal("malformed message between members", "", "");
        fields.emplace_back(colon + 1, size);
        next = colon + 1 + size;
    }
    return fields;
}

} // namespace pg_ha::config
