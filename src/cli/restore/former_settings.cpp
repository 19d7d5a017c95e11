// SPDX-License-Identifier: PostgreSQL
#include "former_settings.hpp"

#include "cli/backup/expiry.hpp"
#include "cli/cluster/cluster.hpp"
#include "cli/config/change.hpp"
#include "cli/member/server_settings.hpp"
#include "driver/repository_file.hpp"
#include "os/files.hpp"

#include <algorithm>
#include <iostream>
#include <sstream>

namespace pg_ha::cli {

namespace {

// As in src/server/config.
std::string cluster_block_in(const std::optional<std::string> &file) {
    std::istringstream lines(file ? os::read_text(*file) : "");
    std::string block;
    bool is_inside = false;
    for (std::string line; std::getline(lines, line) && !line.starts_with("# END pg_ha");) {
        if (is_inside)
            block.append(line).append("\n");
        is_inside = is_inside || line.starts_with("# BEGIN pg_ha ");
    }
    return block;
}

std::int64_t whole_milliseconds(Duration duration) {
    return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count();
}

std::map<std::string, std::string> settings_of_ha_set(const Configuration &cluster) {
    std::map<std::string, std::string> values = {
        {"lease_duration", cluster.lease_learned ? "auto" : std::to_string(whole_milliseconds(cluster.lease))},
        {"synchronous", cluster.synchronous ? "on" : "off"}};
    if (cluster.heartbeat_interval)
        values["heartbeat_interval"] = std::to_string(whole_milliseconds(*cluster.heartbeat_interval));
    if (cluster.min_sync_standbys)
        values["min_sync_standbys"] = std::to_string(*cluster.min_sync_standbys);
    if (cluster.retention_mb)
        values["retention_size"] = std::to_string(*cluster.retention_mb);
    if (cluster.retention_s)
        values["retention_time"] = std::to_string(*cluster.retention_s);
    return values;
}

} // namespace

FormerConfig former_config(const LocalServer &server) {
    constexpr const char *version = "pg_ha.config_version";
    const std::string managed = os::read_for_edit(parent_of(server.config_file) + "/" + cluster_conf_name);
    return {number(values_in(managed)[version]), without_settings(managed, {version}),
            cluster_block_in(server.setting("hba_file")), cluster_block_in(server.setting("ident_file"))};
}

FormerCluster former_cluster(const HostMember &member) {
    const Configuration &cluster = member.state.configuration;
    FormerCluster former = {.version = {raw(cluster.version.term), cluster.version.index},
                            .members = {},
                            .of_ha_set = settings_of_ha_set(cluster),
                            .fences = cluster.fences,
                            .paused = cluster.paused,
                            .lease_ms = whole_milliseconds(cluster.lease)};
    for (const Member &other : cluster.members)
        former.members.push_back({other.name, other.peer.host, other.postgres.port, address_text(other.peer),
                                  other.kind == MemberKind::witness, other.voter});
    std::ranges::sort(former.members, {}, &RestoreMember::name);
    return former;
}

// It may name a role or a tablespace that the restored database does not have.
void apply_former_config(const LocalServer &server, const Repository &repository, const FormerConfig &former) {
    Cluster cluster(server.conninfo());
    std::map<std::string, std::string> values = values_in(former.settings);
    // The server removes the setting of a second repository only once it is empty.
    if (values_in(current_config(cluster).parts.settings.value_or("")).contains(second_repository_setting))
        store_config(cluster, "config_set",
                     {text_array({second_repository_setting, values[second_repository_setting]})});
    // Backups have been turned off since the restored time. The server accepts only this change for that.
    if (!values.contains(repository_setting))
        store_config(cluster, "config_set",
                     {text_array({repository_setting, std::nullopt, "archive_command", archive_command_when_off})});
    try {
        replace_config(cluster, current_config(cluster), {former.settings, former.hba, former.ident});
    } catch (const Failure &failure) {
        if (failure.sqlstate() != sqlstate::invalid_parameter_value)
            throw;
        const std::string file = restore_directory(server) + "/former_configuration";
        os::write_file(file, former.settings + "\n# pg_hba.conf\n" + former.hba + "\n# pg_ident.conf\n" + former.ident);
        std::cerr << "WARNING:  the cluster-wide configuration is that of the restored time, because the current one "
                     "was refused: "
                  << failure.what() << "\nHINT:  The current one is saved in \"" << file << "\".\n";
        Parameters backup_settings;
        for (const auto &[name, value] : repository.settings())
            backup_settings.insert(backup_settings.end(), {name, value});
        for (const char *name :
             {second_repository_setting, retention_setting_of(Which::first), retention_setting_of(Which::second)})
            if (!values[name].empty())
                backup_settings.insert(backup_settings.end(), {name, values[name]});
        store_config(cluster, "config_set", {text_array(backup_settings)});
    }
    wait_for_config(cluster);
}

// The lease and the heartbeat interval limit each other, so one of them may succeed only at the second attempt.
void apply_former_cluster(const LocalServer &server, const FormerCluster &former) {
    Cluster cluster(server.conninfo());
    Connection primary = cluster.primary();
    const auto refusal_of = [&](const char *operation, const Parameters &arguments) -> std::string {
        try {
            cluster.call(primary, operation, arguments);
            return "";
        } catch (const Failure &failure) {
            if (failure.status() == exit_unreachable)
                throw;
            return failure.what();
        }
    };
    const auto warn_if_refused = [](const std::string &what, const std::string &refusal) {
        if (!refusal.empty())
            std::cerr << "WARNING:  could not restore " << what << ": " << refusal << "\n";
    };
    std::map<std::string, std::string> refused;
    for (const auto &[name, value] : former.of_ha_set)
        if (!refusal_of("set", {name, value}).empty())
            refused[name] = value;
    for (const auto &[name, value] : refused)
        warn_if_refused(std::string(name).append(" = ").append(value), refusal_of("set", {name, value}));
    for (const auto &[name, reason] : former.fences)
        warn_if_refused("the fence of " + name, refusal_of("fence", {name, reason}));
    if (former.paused)
        warn_if_refused("maintenance mode", refusal_of("pause", {}));
}

} // namespace pg_ha::cli
