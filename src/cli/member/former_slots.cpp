// SPDX-License-Identifier: PostgreSQL
#include "former_slots.hpp"

#include "client/failure.hpp"
#include "client/member_password.hpp"
#include "os/files.hpp"
#include "patroni.hpp"
#include "setup.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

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
