// SPDX-License-Identifier: PostgreSQL
#include "former_manager.hpp"

#include "cli/output/json.hpp"
#include "client/member_password.hpp"
#include "core/tags.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "setup.hpp"

#include <algorithm>
#include <filesystem>
#include <iostream>

namespace pg_ha::cli {

namespace {

Json part_of(const Json &object, const char *name) { return object.contains(name) ? object.at(name) : Json(); }

// Empty if there is none.
std::string text_in(const Json &object, const std::string &name) {
    const Json value = part_of(object, name.c_str());
    return value.is_null() ? "" : value.is_string() ? value.get<std::string>() : value.dump();
}

std::string dynamic_file(const LocalServer &server) { return server.directory + "/patroni.dynamic.json"; }
Json dynamic_configuration(const LocalServer &server) {
    return Json::parse(os::read_text(dynamic_file(server)), nullptr, false);
}

// The file that names this data directory, or null. Patroni's own YAML library reads it.
Json local_configuration(const LocalServer &server) {
    constexpr const char *to_json = "import json, sys, yaml; "
                                    "print(json.dumps(yaml.safe_load(open(sys.argv[1], 'rb')), default=str))";
    const char *named = std::getenv("PATRONICTL_CONFIG_FILE");
    std::vector<std::string> files = {named != nullptr ? named : "", "/etc/patroni.yml"};
    std::error_code error;
    for (const auto &entry : std::filesystem::directory_iterator("/etc/patroni", error))
        if (entry.path().extension() == ".yml" || entry.path().extension() == ".yaml")
            files.push_back(entry.path());
    for (const std::string &file : files) {
        const os::Ran ran = os::query({"/usr/bin/env", "python3", "-I", "-c", to_json, file});
        Json found = Json::parse(ran.output, nullptr, false);
        if (std::filesystem::equivalent(text_in(part_of(found, "postgresql"), "data_dir"), server.directory, error))
            return found;
    }
    return nullptr;
}

struct Policy {
    Settings carried;
    std::string left; // lines

    void leave(const std::string &what) { left += "\n    " + what; }
};

void read_replication(const Json &dynamic, Policy &policy) {
    if (!dynamic.is_object())
        return policy.leave("synchronous mode: patroni.dynamic.json is unreadable");
    const std::string mode = text_in(dynamic, "synchronous_mode");
    if (!is_on(mode) && mode != "quorum")
        return policy.leave("asynchronous commits: they will wait for a standby, unless you run \"pg_hactl set "
                            "synchronous=off\"");
    if (is_on(text_in(dynamic, "synchronous_mode_strict"))) {
        policy.carried["pg_ha.min_sync_standbys"] = "1";
        policy.leave("synchronous_mode_strict, until the first standby has joined: commits do not wait meanwhile");
    }
    if (number(text_in(dynamic, "synchronous_node_count")) > 1)
        policy.leave("synchronous_node_count: commits wait for a majority, or for \"pg_hactl set min_sync_standbys\"");
}

void read_rest_api(const Json &api, Policy &policy) {
    const std::string listen = text_in(api, "listen");
    const std::size_t colon = listen.rfind(':');
    if (colon == std::string::npos || api.contains("certfile"))
        return policy.leave("restapi: for health checks, add --http-port, and for TLS -c pg_ha.http_ssl=on");
    policy.carried["pg_ha.http_port"] = listen.substr(colon + 1);
    std::string host = listen.substr(0, colon);
    std::erase_if(host, [](char c) { return c == '[' || c == ']'; });
    if (!host.empty() && host != "*" && host != "0.0.0.0" && host != "::") // pg_ha_vip connects to 127.0.0.1
        policy.carried["pg_ha.http_address"] = host == "127.0.0.1" || host == "localhost" ? host : host + ",127.0.0.1";
}

void read_tags(const Json &local, Policy &policy) {
    const Json tags = part_of(local, "tags");
    std::vector<std::pair<std::string, std::string>> labels = {{"scope", text_in(local, "scope")}};
    for (const auto &tag : tags.items())
        if (const std::string &name = tag.key(), value = text_in(tags, name); value.empty() || value == "false")
            continue;
        else if (name == "nosync" || name == "nostream" || name == "replicatefrom" || name == "clonefrom")
            policy.leave("the tag " + name + ": each voter streams from the primary, and may confirm commits");
        else
            labels.emplace_back(name, value);
    std::string text;
    for (const auto &[name, value] : labels)
        if (const std::string label = std::string(name).append("=").append(value);
            parse_tags(label).value_or(Tags{}).size() == 1 && label.find(',') == std::string::npos)
            text += (text.empty() ? "" : ", ") + label;
        else
            policy.leave("the tag " + name + ", which pg_ha.tags cannot hold");
    policy.carried["pg_ha.tags"] = text;

    // Patroni's default is 1, and ours is 100.
    const std::string given = text_in(tags, "failover_priority");
    const long priority = is_on(text_in(tags, "nofailover")) ? 0 : given.empty() ? 1 : std::atol(given.c_str());
    if (priority != 1)
        policy.carried["pg_ha.failover_priority"] = std::to_string(priority < 1 ? 0 : std::min(priority, 901L) + 99);
}

Policy policy_of(const LocalServer &server, const Json &dynamic) {
    Policy policy;
    read_replication(dynamic, policy);
    if (os::exists(server.directory + "/standby.signal"))
        policy.left.clear(); // create has named those
    const Json local = local_configuration(server);
    if (local.is_null()) {
        policy.leave("restapi, tags and callbacks: python3 has read no file for this server in /etc/patroni; name the "
                     "file in PATRONICTL_CONFIG_FILE");
    } else {
        read_rest_api(part_of(local, "restapi"), policy);
        read_tags(local, policy);
    }
    for (const char *name : {"callbacks", "pre_promote", "before_stop"})
        if (part_of(local, "postgresql").contains(name) || part_of(dynamic, "postgresql").contains(name))
            policy.leave(std::string(name) + ": see pg_ha.hook_command and pg_ha.promotion_command");
    return policy;
}

// Leaves out the copies of the primary's logical slots.
bool is_unused_slot(Session &server, const std::string &name) {
    return server
               .ask("SELECT FROM pg_catalog.pg_replication_slots s WHERE slot_name = $1 AND NOT active"
                    " AND slot_name !~ '^pg_ha_' AND (pg_catalog.to_jsonb(s) ->> 'synced') IS DISTINCT FROM 'true'",
                    {name})
               .rows() == 1;
}

// PostgreSQL allows no character in a slot's name that would need quoting.
void clear_slot(Session &server, const std::string &name, const std::string &where, bool is_of_patroni) {
    if (!is_unused_slot(server, name))
        return;
    if (is_of_patroni && server.try_ask("SELECT pg_catalog.pg_drop_replication_slot($1)", {name}))
        std::cout << "dropped Patroni's slot \"" << name << "\". " << where << " it would have retained WAL.\n";
    else
        std::cout << "\nThe slot \"" << name << "\" is not in use any more, and keeps WAL. " << where
                  << ": SELECT pg_drop_replication_slot('" << name << "')\n";
}

// In a cascade, this server has streamed from another standby.
void clear_slot_on_standbys(const HostMember &member, const std::string &primary, const std::string &name) {
    for (const Member &other : member.members()) {
        if (other.kind != MemberKind::data || other.name == member.name() || other.name == primary)
            continue;
        try {
            Conninfo login = member.login();
            login.set_server(other.postgres.host, std::to_string(other.postgres.port));
            use_accepted_password(member.state_directory, login);
            Session standby(login);
            clear_slot(standby, name, "On " + other.name, patroni_owns_slots(member.server));
        } catch (const Failure &failure) {
            std::cerr << "WARNING:  could not check whether " << other.name << " has the slot \"" << name
                      << "\", which would retain WAL: " << failure.what() << "\nHINT:  Run the same command again.\n";
        }
    }
}

} // namespace

void take_over_patroni_policy(const LocalServer &server, Settings &asked) {
    if (!os::exists(dynamic_file(server)))
        return;
    Policy policy = policy_of(server, dynamic_configuration(server));
    std::erase_if(policy.carried, [&](const auto &setting) {
        return asked.contains(setting.first) || server.setting(setting.first).has_value();
    });
    if (!policy.carried.empty())
        std::cout << "taken over from Patroni:" << listed(policy.carried) << std::endl;
    if (!policy.left.empty())
        std::cerr << "WARNING:  these parts of Patroni's configuration are not taken over:" << policy.left
                  << "\nHINT:  See docs/migration.md, \"From Patroni\".\n";
    asked.merge(policy.carried);
}

bool patroni_owns_slots(const LocalServer &server) {
    const Json dynamic = dynamic_configuration(server);
    const std::string uses_slots = text_in(part_of(dynamic, "postgresql"), "use_slots");
    return dynamic.is_object() && (uses_slots.empty() || is_on(uses_slots)) &&
           part_of(dynamic, "ignore_slots").empty() && !local_configuration(server).is_null();
}

FormerSlots former_slots(const LocalServer &standby) {
    const std::string directory = standby.directory + "/pg_replslot";
    return {standby.setting("primary_slot_name").value_or(""),
            os::exists(directory) ? os::entries(directory) : std::vector<std::string>{}};
}

void clear_former_slots(const LocalServer &server, const FormerSlots &former, bool is_repeated) try {
    const std::optional<HostMember> member = find_host_member(server);
    if (!member || (former.on_primary.empty() && (is_repeated || former.own.empty())))
        return;
    ReachedPrimary primary = reach_primary(*member);
    if (!former.on_primary.empty())
        clear_slot_on_standbys(*member, primary.name, former.on_primary);
    if (is_repeated && !is_unused_slot(primary.session, former.on_primary))
        return;
    const bool is_of_patroni = patroni_owns_slots(server);
    Session here(login_to_watch(server));
    if (primary.name != member->name())
        for (const std::string &name : former.own)
            clear_slot(here, name, "On this server", is_of_patroni);
    clear_slot(primary.session, former.on_primary, "On the primary", is_of_patroni);
} catch (const Failure &failure) {
    std::cerr << "WARNING:  this server's former replication slots may still retain WAL: " << failure.what()
              << "\nHINT:  Run the same command again.\n";
}

void warn_of_logical_slots(Session &primary) {
    const std::string names =
        primary.value("SELECT pg_catalog.string_agg(slot_name, ', ' ORDER BY slot_name)"
                      " FROM pg_catalog.pg_replication_slots WHERE slot_type = 'logical' AND NOT temporary");
    if (!names.empty() && primary.version() < 170000)
        std::cerr << "WARNING:  a failover or switchover will lose these logical replication slots: " << names
                  << "\nHINT:  pg_ha copies logical slots from PostgreSQL 17 on. A standby that joins gives up "
                     "Patroni's copies. See docs/replication-slots.md.\n";
}

} // namespace pg_ha::cli
