// SPDX-License-Identifier: PostgreSQL
#include "lines.hpp"

#include <algorithm>

namespace pg_ha::config {

namespace {

bool is_written_by_setup(const std::string &name) {
    static const Names names = {"hot_standby",
                                "max_connections",
                                "max_locks_per_transaction",
                                "max_prepared_transactions",
                                "max_replication_slots",
                                "max_wal_senders",
                                "max_worker_processes",
                                "shared_preload_libraries",
                                "wal_keep_size",
                                "wal_level",
                                "wal_log_hints"};
    return names.contains(name);
}

} // namespace

std::string Line::source() const {
    switch (origin) {
    case Origin::cluster:
        return "cluster";
    case Origin::alter_system:
        return "ALTER SYSTEM";
    case Origin::command_line:
        return "command line";
    case Origin::own_file:
        break;
    }
    return place;
}

const Line *last_line(const Lines &lines, const std::string &name) {
    const auto found = std::find_if(lines.rbegin(), lines.rend(), [&](const Line &line) { return line.name == name; });
    return found == lines.rend() ? nullptr : &*found;
}

Settings cluster_settings_in(const Lines &lines) {
    Settings settings;
    for (const Line &line : lines)
        if (line.origin == Origin::cluster && line.name != version_setting)
            settings[line.name] = line.value;
    return settings;
}

Settings settings_to_move(const Lines &lines, const Settings &wanted) {
    const Names changed = changed_names(cluster_settings_in(lines), wanted);
    Settings moving;
    for (const Line &line : lines)
        if (line.origin == Origin::alter_system && is_written_by_setup(line.name) && changed.contains(line.name) &&
            wanted.contains(line.name))
            moving[line.name] = line.value;
    return moving;
}

Lines with_cluster_settings(const Lines &lines, const Settings &wanted) {
    const Settings moving = settings_to_move(lines, wanted);
    const auto place = std::ranges::find_if(lines, [](const Line &line) { return line.origin != Origin::own_file; });
    Lines result(lines.begin(), place);
    for (const auto &[name, value] : wanted)
        result.push_back({name, value, Origin::cluster});
    std::copy_if(place, lines.end(), std::back_inserter(result), [&moving](const Line &line) {
        return line.origin != Origin::cluster && !(line.origin == Origin::alter_system && moving.contains(line.name));
    });
    return result;
}

Lines overrides_in(const Lines &lines) {
    Lines overrides;
    for (const auto &[name, value] : cluster_settings_in(lines))
        if (const Line *last = last_line(lines, name); last != nullptr && last->value != value)
            overrides.push_back(*last);
    return overrides;
}

} // namespace pg_ha::config
