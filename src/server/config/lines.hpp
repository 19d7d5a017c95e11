// SPDX-License-Identifier: PostgreSQL
//
// A member's settings as the list of lines that PostgreSQL reads, and what a version of the cluster makes of it.
// The last line of a name counts.
#pragma once

#include "content.hpp"

namespace pg_ha::config {

enum class Origin {
    own_file,
    cluster,
    alter_system,
    command_line,
};

struct Line {
    std::string name, value;
    Origin origin = Origin::own_file;
    std::string place{}; // FILE:LINE

    // For people: "cluster", "ALTER SYSTEM", "command line", or the place.
    std::string source() const;
};
using Lines = std::vector<Line>;

inline constexpr char version_setting[] = "pg_ha.config_version";

const Line *last_line(const Lines &lines, const std::string &name); // null: there is none
Settings cluster_settings_in(const Lines &lines);                   // without the version

// "pg_hactl create" and "join" write some settings to postgresql.auto.conf, where they would override the cluster's
// value. Returns those of them that `wanted` changes. They move to a place before the cluster's lines.
Settings settings_to_move(const Lines &lines, const Settings &wanted);

// The lines once `wanted` is applied.
Lines with_cluster_settings(const Lines &lines, const Settings &wanted);

// The lines that give a setting of the cluster another value.
Lines overrides_in(const Lines &lines);

} // namespace pg_ha::config
