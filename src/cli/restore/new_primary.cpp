// SPDX-License-Identifier: PostgreSQL
#include "new_primary.hpp"

#include "cli/cluster/cluster.hpp"
#include "cli/config/change.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/member/setup.hpp"
#include "driver/password_file.hpp"
#include "last_wal.hpp"
#include "member_steps.hpp"
#include "os/files.hpp"
#include "rejoin/control_data.hpp"
#include "rejoin/wal_files.hpp"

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

std::string old_secret_file(const LocalServer &server) { return server.secret_file() + ".before_restore"; }

// A password that the site keeps elsewhere stays as it was at the restored time.
void set_current_password(const LocalServer &server, Session &session) {
    const Conninfo login = HostMember{server, server.state_directory(), {}}.login();
    const std::optional<PasswordFile> file = read_password_file(server.state_directory());
    const std::string role = login.get("user");
    std::string password = login.get("password");
    if (password.empty() && file && file->role == role)
        password = file->passwords.front();
    if (!password.empty())
        session.ask(session.value("SELECT pg_catalog.format('ALTER ROLE %I PASSWORD %L', $1::text, $2::text)",
                                  {role, session.scrambled(password, role)}));
}

void keep_old_keys(const LocalServer &server, Session &session) {
    if (os::exists(old_secret_file(server))) {
        const ClusterSecret secret = {read_secret(server.secret_file()).cluster,
                                      read_secret(old_secret_file(server)).keys};
        os::write_file(server.secret_file(), text_of(secret));
    }
    session.value("SELECT pg_catalog.pg_reload_conf()");
    os::remove_tree(old_secret_file(server));
}

// It may name a role or a tablespace that the restored database does not have.
void apply_former_configuration(const LocalServer &server, const Repository &repository, const FormerSettings &former) {
    Cluster cluster(server.conninfo());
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
        store_config(cluster, "config_set", {text_array(backup_settings)});
    }
    wait_for_config(cluster);
}

} // namespace

FormerSettings former_settings(const HostMember &member) {
    const LocalServer &server = member.server;
    const Configuration &cluster = member.state.configuration;
    const std::string managed = os::read_for_edit(parent_of(server.config_file) + "/" + cluster_conf_name);
    return {without_settings(managed, {"pg_ha.config_version"}),
            cluster_block_in(server.setting("hba_file")),
            cluster_block_in(server.setting("ident_file")),
            settings_of_ha_set(cluster),
            cluster.fences,
            cluster.paused,
            whole_milliseconds(cluster.lease)};
}

std::uint32_t prepare_for_archiving(const std::string &copy) {
    const Position end = rejoin::read_control_data(program_directory(), copy).redo;
    const std::string wal = copy + "/pg_wal";
    const auto mark_ready = [&wal](const std::string &name) {
        os::write_file(wal + "/archive_status/" + name + ".ready", "");
    };
    mark_ready(history_file_name(raw(end.timeline)));
    for (const rejoin::WalFile &file : rejoin::wal_files_in(wal))
        if (const auto segment = rejoin::parse_segment(file.name, file.bytes);
            segment && segment->timeline == end.timeline && segment->number < raw(end.lsn) / file.bytes)
            mark_ready(file.name);
    return raw(end.timeline);
}

void start_new_primary(const LocalServer &server, const Repository &repository, const FormerSettings &former) {
    if (read_member_journal(server).stage != MemberStage::installed) {
        if (os::exists(server.secret_file()))
            os::move(server.secret_file(), old_secret_file(server));
        install_member_data(server, restored_copy_directory(server));
    }
    if (!has_postmaster(server))
        control(server, "start");
    const std::unique_ptr<Session> session = wait_for(server);
    if (!is_member(*session)) {
        session->ask("ALTER EXTENSION pg_ha UPDATE");
        set_current_password(server, *session);
        session->value("SELECT " + session->required_schema() + "ha_bootstrap()");
    }
    keep_old_keys(server, *session);
    apply_former_configuration(server, repository, former);
}

// The lease and the heartbeat interval limit each other, so one of them may succeed only at the second attempt.
void apply_former_cluster_settings(const LocalServer &server, const FormerSettings &former) {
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
