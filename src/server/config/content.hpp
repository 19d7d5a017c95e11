// SPDX-License-Identifier: PostgreSQL
//
// The cluster's configuration as plain data: PostgreSQL's settings, and rules for pg_hba.conf and pg_ident.conf.
// Nothing here knows PostgreSQL or a file.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <stdexcept>
#include <string>
#include <vector>

namespace pg_ha::config {

using Settings = std::map<std::string, std::string>; // names in lower case
using Names = std::set<std::string>;
using Fields = std::vector<std::string>;

inline constexpr std::size_t part_bytes_max = std::size_t{256} * 1024;

struct Content {
    Settings settings;
    std::string hba, ident;

    bool operator==(const Content &) const = default;
};

// After a rewind, a forced failover or a restore, a number can be used again. The random ID tells the two apart.
struct Version {
    std::int64_t number = 0; // 0: the feature was never used
    std::string id;
    Content content;

    // The value of pg_ha.config_version.
    std::string stamp() const { return number == 0 ? "" : std::to_string(number) + " " + id; }
};

// Why something is not done, in the three parts of a PostgreSQL error.
struct Refusal : std::runtime_error {
    Refusal(const std::string &message, std::string detail_text, std::string hint_text, int code = 0)
        : std::runtime_error(message), detail(std::move(detail_text)), hint(std::move(hint_text)), sqlstate(code) {}

    std::string detail, hint;
    int sqlstate; // 0: an invalid value
};

std::string in_quotes(const std::string &text);

// In the syntax of postgresql.conf.
std::string setting_line(const std::string &name, const std::string &value);
std::string settings_text(const Settings &settings);

// The settings that were added, removed or changed.
Names changed_names(const Settings &before, const Settings &after);
// One line for the history.
std::string describe_change(const Content &before, const Content &after);

// Text as an editor saved it, without a byte order mark and with a newline at the end of each line.
// Throws a Refusal that names `part` if the text is too long.
std::string clean_text(std::string text, const std::string &part);

// Any strings as one string, for a request between members. unpack() throws a Refusal for anything else.
std::string pack(const Fields &fields);
Fields unpack(const std::string &packed);

} // namespace pg_ha::config
