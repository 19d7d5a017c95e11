// SPDX-License-Identifier: PostgreSQL
#include "rules.hpp"

#include "driver/repository_file.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <cstdlib>

namespace pg_ha::config {

namespace {

// An entry that ends with * is a prefix.
bool is_among(const std::string &name, std::initializer_list<std::string_view> entries) {
    return std::ranges::any_of(entries, [&name](std::string_view entry) {
        return entry.ends_with('*') ? name.starts_with(entry.substr(0, entry.size() - 1)) : name == entry;
    });
}

bool belongs_to_host(const std::string &name) {
    return is_among(name, {"listen_addresses",
                           "port",
                           "unix_socket_*",
                           "bonjour_name",
                           "data_directory",
                           "config_file",
                           "hba_file",
                           "ident_file",
                           "hosts_file",
                           "external_pid_file",
                           "recovery_min_apply_delay",
                           "pg_ha.node_name",
                           "pg_ha.advertise_address",
                           "pg_ha.listen_addresses",
                           "pg_ha.port",
                           "pg_ha.http_address",
                           "pg_ha.peers",
                           "pg_ha.state_directory",
                           "pg_ha.secret_file",
                           "pg_ha.ssl_*",
                           "pg_ha.replication_conninfo",
                           "pg_ha.zone",
                           "pg_ha.tags",
                           "pg_ha.voter",
                           "pg_ha.failover_priority",
                           "pg_ha.mode"});
}

bool belongs_to_pg_ha(const std::string &name) {
    return is_among(name, {"synchronous_standby_names", "primary_conninfo", "primary_slot_name", "recovery_target*",
                           "promote_trigger_file", "wal_receiver_create_temp_slot", "synchronized_standby_slots",
                           "pg_ha.config_version"});
}

bool belongs_to_ha_set(const std::string &name) {
    return is_among(name, {"pg_ha.lease_duration", "pg_ha.heartbeat_interval", "pg_ha.synchronous",
                           "pg_ha.min_sync_standbys", "pg_ha.retention_size", "pg_ha.retention_time"});
}

// As postgresql.conf reads a name: a word, or two with a dot between them.
bool is_setting_name(const std::string &name) {
    const auto is_word = [](const std::string &word) {
        return !word.empty() && (word[0] < '0' || word[0] > '9') &&
               word.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_") == std::string::npos;
    };
    const std::size_t dot = name.find('.');
    return is_word(name.substr(0, dot)) && (dot == std::string::npos || is_word(name.substr(dot + 1)));
}

struct BadValue {
    const char *name, *value, *detail, *hint;
};

constexpr char per_role_hint[] = "Set it for a role or a database with ALTER ROLE or ALTER DATABASE.";

constexpr BadValue bad_values[] = {
    {"wal_level", "minimal", "Standbys need at least the level replica.", "Use replica or logical."},
    {"hot_standby", "off", "A standby would accept no connections.", "Leave it on."},
    {"restart_after_crash", "off", "A former primary would exit instead of becoming a standby.", "Leave it on."},
    {"db_user_namespace", "on", "No existing role could log in.", "Leave it off."},
    {"default_transaction_read_only", "on", "Clients would find no primary, and could not write.", per_role_hint},
    {"default_transaction_isolation", "serializable", "Every query on a standby would fail.", per_role_hint},
};

struct ShortestTimeout {
    const char *name;
    long ms;
};

constexpr ShortestTimeout shortest_timeouts[] = {
    {"statement_timeout", 100},    {"transaction_timeout", 100},
    {"idle_session_timeout", 100}, {"idle_in_transaction_session_timeout", 100},
    {"wal_sender_timeout", 1000},  {"wal_receiver_timeout", 1000},
};

class Examination {
public:
    Examination(const Settings &values, const Names &changed) : values_(values), changed_(changed) {}

    // A setting that this version of PostgreSQL lacks is empty, or 0.
    std::string text(const std::string &name) const { return values_.contains(name) ? values_.at(name) : ""; }
    long number(const std::string &name) const { return std::strtol(text(name).c_str(), nullptr, 10); }

    void refuse_if(bool bad, const std::string &name, const std::string &detail, const std::string &hint) const {
        if (bad && changed_.contains(name))
            throw Refusal(name + " cannot be " + in_quotes(text(name)), detail, hint);
    }

    void require_at_least(const std::string &name, long least, const std::string &detail) const {
        refuse_if(number(name) < least, name, detail, "Use at least " + std::to_string(least) + ".");
    }

private:
    const Settings &values_;
    const Names &changed_;
};

void check_limits(const Examination &settings, const Needs &needs) {
    settings.require_at_least("max_wal_senders", needs.data_members + 1,
                              "Each standby needs one WAL sender, and a clone needs two.");
    settings.require_at_least("max_replication_slots", std::max(needs.slots, needs.data_members),
                              "The existing slots must fit, and one slot for each member.");
    settings.require_at_least("max_prepared_transactions", needs.prepared_transactions,
                              "The server would not start with the transactions that are prepared now.");

    const long reserved = settings.number("superuser_reserved_connections") + settings.number("reserved_connections");
    const long least = reserved + needs.data_members + 2;
    for (const char *name : {"max_connections", "superuser_reserved_connections", "reserved_connections"})
        settings.refuse_if(settings.number("max_connections") < least, name,
                           "Too few connections would be left for the members and for clients.",
                           "With these reserved connections, max_connections must be at least " +
                               std::to_string(least) + ".");
}

std::string value_in(const Settings &settings, const std::string &name) {
    return settings.contains(name) ? settings.at(name) : "";
}

// The setting that keeps WAL from reaching the backup repository. Null if there is none.
const char *setting_against_backups(const Settings &settings) {
    const std::string id = value_in(settings, repository_setting);
    const std::string mode = os::lower_case(value_in(settings, "archive_mode"));
    if (id.empty())
        return repository_setting;
    if (mode != "on" && mode != "always")
        return "archive_mode";
    if (const std::string command = value_in(settings, "archive_command");
        command.find(id) == std::string::npos || command.find(backup_directory_variable) == std::string::npos)
        return "archive_command";
    return value_in(settings, "archive_library").empty() ? nullptr : "archive_library";
}

} // namespace

std::optional<Refusal> refusal_of_name(const std::string &name) {
    if (!is_setting_name(name) || is_among(name, {"include", "include_dir", "include_if_exists"}))
        return Refusal(in_quotes(name) + " is not the name of a setting", "", "The view pg_settings lists the names.");
    if (belongs_to_host(name))
        return Refusal(name + " belongs to one host and cannot be set for the cluster", "",
                       "Set it on each member, in postgresql.conf or with ALTER SYSTEM.");
    if (belongs_to_pg_ha(name))
        return Refusal(name + " is managed by pg_ha and cannot be set for the cluster", "",
                       "pg_ha sets up replication and recovery on each member. Leave this setting out.");
    if (belongs_to_ha_set(name))
        return Refusal(name + " is changed with ha_set()", "",
                       "Run SELECT ha_set('" + name.substr(name.find('.') + 1) + "', 'VALUE') on the primary.");
    if (name == "client_encoding")
        return Refusal("client_encoding cannot be set for the cluster",
                       "Logins would fail in each database whose encoding has no conversion to it.", per_role_hint);
    return std::nullopt;
}

const Names &examined_settings() {
    static const Names names = [] {
        Names all = {"max_wal_senders",
                     "max_replication_slots",
                     "max_prepared_transactions",
                     "max_connections",
                     "superuser_reserved_connections",
                     "reserved_connections",
                     "pre_auth_delay",
                     "post_auth_delay",
                     "ssl",
                     "pg_ha.routers",
                     "pg_ha.router_key_file",
                     "huge_pages",
                     "logging_collector",
                     "log_directory",
                     "log_filename"};
        for (const BadValue &bad : bad_values)
            all.insert(bad.name);
        for (const ShortestTimeout &timeout : shortest_timeouts)
            all.insert(timeout.name);
        return all;
    }();
    return names;
}

void check_values(const Settings &values, const Names &changed, const Needs &needs) {
    const Examination settings(values, changed);
    for (const BadValue &bad : bad_values)
        settings.refuse_if(settings.text(bad.name) == bad.value, bad.name, bad.detail, bad.hint);
    settings.refuse_if(needs.logical_slots > 0 && settings.text("wal_level") != "logical", "wal_level",
                       "The server has logical replication slots that need the level logical.",
                       "Drop those slots first.");
    for (const auto &[name, ms] : shortest_timeouts)
        settings.refuse_if(settings.number(name) > 0 && settings.number(name) < ms, name,
                           "It would end almost every session. A number without a unit is in milliseconds.",
                           "Use at least " + std::to_string(ms) + "ms, or 0 for no limit.");
    for (const char *name : {"pre_auth_delay", "post_auth_delay"})
        settings.refuse_if(settings.number(name) > 0, name, "It would delay every login.",
                           "For debugging, set it on one member with ALTER SYSTEM.");
    for (const char *name : {"ssl", "pg_ha.routers"})
        settings.refuse_if(needs.has_routers && settings.text(name) == "off", name,
                           "Routers use this member, and could no longer connect.",
                           "Stop the routers first. Remove a member's router with --router-port 0.");
    check_limits(settings, needs);
}

// The cluster works without the catalog scan, so its slot counts only in a change of the limit itself.
void check_worker_slots(long missing, const Names &changed) {
    if (missing > (changed.contains("max_worker_processes") ? 0 : 1))
        throw Refusal("max_worker_processes would leave no slot for some workers of pg_ha",
                      "Preloaded libraries and settings such as pg_ha.http_port add workers.",
                      "Raise max_worker_processes by at least " + std::to_string(missing) + " in the same change.");
}

void check_backups_continue(const Settings &before, const Settings &after) {
    if (!value_in(before, second_repository_setting).empty() && !after.contains(second_repository_setting))
        throw Refusal(std::string("this change of ") + second_repository_setting + " would end the second repository",
                      "\"pg_hactl backup setup\" has set it.",
                      "Keep its value, or run \"pg_hactl backup setup --second --off\" first.");
    const char *name = setting_against_backups(after);
    const bool turns_off =
        !after.contains(repository_setting) && value_in(after, "archive_command") == archive_command_when_off;
    if (name != nullptr && !turns_off && setting_against_backups(before) == nullptr)
        throw Refusal(std::string("this change of ") + name + " would end the backups",
                      "\"pg_hactl backup setup\" has set it.",
                      "Keep its value. To end backups, run \"pg_hactl backup setup --off\" first.");
}

bool keep_backup_setup(const Settings &current, Settings &restored) {
    const auto is_unchanged = [&](const char *name) { return value_in(current, name) == value_in(restored, name); };
    if (is_unchanged(repository_setting) && is_unchanged(second_repository_setting))
        return false;
    for (const char *name : {repository_setting, second_repository_setting, "archive_mode", "archive_command",
                             "archive_library", "archive_timeout", "restore_command"}) {
        restored.erase(name);
        if (current.contains(name))
            restored[name] = current.at(name);
    }
    return true;
}

} // namespace pg_ha::config
