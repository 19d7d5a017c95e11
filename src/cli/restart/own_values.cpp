// SPDX-License-Identifier: PostgreSQL
#include "own_values.hpp"

#include "cli/host/programs.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

// Members are meant to differ in these.
bool describes_host(const std::string &name) {
    return name.starts_with("pg_ha.") || name.starts_with("unix_socket_") || name.ends_with("_file") ||
           name == "port" || name == "listen_addresses" || name == "data_directory" || name == "cluster_name";
}

// Empty if the role may not see it.
std::string running_value(Cluster &cluster, const Address &member, const std::string &name) {
    return cluster.connect(member, Session::Kind::brief)
        .session
        .ask("SELECT pg_catalog.current_setting(name) AS value FROM pg_catalog.pg_settings WHERE name = $1", {name})
        .text(0, "value");
}

} // namespace

OwnValues warn_of_own_values(Cluster &cluster, const Survey &survey) {
    const RollingServer &primary = *survey.primary();
    OwnValues own{survey.postmasters.at(primary.name).address, {}};
    if (primary.pending.empty())
        return own;
    Connection asked = cluster.connect(own.old_primary);
    const std::optional<Answer> rows = asked.session.try_ask("SELECT * FROM " + asked.schema + "ha_config");
    // The value after the member's restart. Empty if it is the default, or hidden from this role.
    const auto configured = [&](const RollingServer &server, const std::string &name) -> std::string {
        for (std::size_t row = 0; rows && row < rows->rows(); row++)
            if (rows->text(row, "member") == server.name && rows->text(row, "name") == name)
                return rows->text(row, "configured_value");
        const bool is_pending = std::ranges::count(server.pending, name) > 0;
        return is_pending ? "" : running_value(cluster, survey.postmasters.at(server.name).address, name);
    };
    for (const std::string &name : primary.pending) {
        if (describes_host(name))
            continue;
        own.names.insert(name);
        const std::string wanted = configured(primary, name);
        std::string others;
        for (const RollingServer &server : survey.servers)
            if (!server.primary && server.may_lead && configured(server, name) != wanted)
                others += (others.empty() ? "" : ", ") + server.name;
        if (!others.empty())
            std::cerr << "WARNING:  " << primary.name << " becomes a standby, and its new value of " << name
                      << " is not configured on " << others
                      << "\nHINT:  To give it to all members, run: pg_hactl config set "
                      << shell_argument(name + "=" + (wanted.empty() ? "VALUE" : wanted)) << std::endl;
    }
    return own;
}

std::string values_left_behind(Cluster &cluster, const Survey &survey, const OwnValues &own) {
    std::string text;
    for (const std::string &name : own.names) {
        const Address &primary = survey.postmasters.at(survey.primary()->name).address;
        const std::string value = running_value(cluster, primary, name);
        const std::string wanted = running_value(cluster, own.old_primary, name);
        if (value == wanted)
            continue;
        text += text.empty() ? ", but the new primary " + primary.name + " has " : "; ";
        text.append(name).append(" = '").append(value).append("' instead of '").append(wanted).append("'");
    }
    return text;
}

} // namespace pg_ha::cli
