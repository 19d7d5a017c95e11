// SPDX-License-Identifier: PostgreSQL
//
// Edits of the cluster's configuration as text. The servers validate the result.
#pragma once

#include <set>
#include <string>
#include <vector>

namespace pg_ha::cli {

// The rules of `text` that `other` lacks, normalized.
std::vector<std::string> rules_only_in(const std::string &text, const std::string &other);

// The settings that were added, removed or changed. Both texts are as ha_config_history stores them.
std::set<std::string> changed_settings(const std::string &before, const std::string &after);

// Both texts are as ha_config_history stores them. Returns `current`, in which `name` is set or unset as in `earlier`.
std::string with_setting_of(const std::string &earlier, const std::string &current, const std::string &name);

} // namespace pg_ha::cli
