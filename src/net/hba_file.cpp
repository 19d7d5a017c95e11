// SPDX-License-Identifier: PostgreSQL
#include "hba_file.hpp"

#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"

#include <utility>

namespace pg_ha {

namespace {

constexpr int include_depth_max = 10;

// The files that a line includes, in PostgreSQL 16 and later.
std::vector<std::string> included_by(const std::vector<HbaField> &fields, const std::string &file) {
    if (fields.size() != 2 || !fields[0][0].starts_with("include"))
        return {};
    const std::string path = fields[1][0].starts_with('/') ? fields[1][0] : parent_of(file) + "/" + fields[1][0];
    if (fields[0][0] != "include_dir" || !os::exists(path))
        return {path};
    std::vector<std::string> files;
    for (const std::string &name : os::entries(path))
        if (name.ends_with(".conf") && !name.starts_with('.'))
            files.push_back(std::string(path).append("/").append(name));
    return files;
}

void add_hba_file(HbaRules &rules, const std::string &text, const std::string &file, int depth) {
    std::string whole;
    for (const std::string &line : os::lines_of(text)) {
        whole += line.substr(0, line.find_last_not_of('\r') + 1);
        if (whole.ends_with('\\')) {
            whole.pop_back();
            continue;
        }
        if (const std::optional<HbaRule> rule = parse_hba_rule(whole))
            rules.push_back(*rule);
        const std::vector<HbaField> fields = hba_fields(std::exchange(whole, ""));
        if (depth < include_depth_max)
            for (const std::string &included : included_by(fields, file))
                add_hba_file(rules, os::read_text(included), included, depth + 1);
    }
}

} // namespace

HbaRules parse_hba_file(const std::string &text, const std::string &file) {
    HbaRules rules;
    add_hba_file(rules, text, file, 0);
    return rules;
}

} // namespace pg_ha
