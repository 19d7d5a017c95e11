// SPDX-License-Identifier: PostgreSQL
#include "logical_slots.hpp"

#include "client/failure.hpp"
#include "client/wait.hpp"
#include "os/strings.hpp"
#include "reason_codes.hpp"

#include <iostream>
#include <set>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds slot_copy_timeout{60}, idle_slot_copy_timeout{5};

// Without those that only serve pg_ha, PostgreSQL or the initial copy of a table, and without invalidated ones.
std::set<std::string> lasting_slots(Session &session, const std::string &condition) {
    const Answer answer = session.ask(
        "SELECT slot_name FROM pg_catalog.pg_replication_slots s, pg_catalog.to_jsonb(s) j WHERE NOT temporary"
        " AND slot_name !~ '^pg_(ha_|conflict_detection$|[0-9]+_sync_)' AND wal_status IS DISTINCT FROM 'lost'"
        " AND j ->> 'invalidation_reason' IS NULL AND " +
        condition);
    std::set<std::string> names;
    for (std::size_t row = 0; row < answer.rows(); row++)
        names.insert(answer.text(row, "slot_name"));
    return names;
}

} // namespace

LostSlots lost_slots(Cluster &cluster, Session &primary, const std::vector<Address> &successors) {
    const std::set<std::string> slots = lasting_slots(primary, "true");
    const auto never_copied =
        primary.version() < 170000 ? lasting_slots(primary, "slot_type = 'logical'") : std::set<std::string>{};
    const auto active = slots.empty() ? slots : lasting_slots(primary, "active");
    std::set<std::string> lost;
    LostSlots result;
    for (const Address &successor : successors) {
        std::set<std::string> copied;
        if (slots != never_copied) {
            Connection standby = cluster.connect(successor);
            copied = lasting_slots(standby.session,
                                   "(j ->> 'synced' = 'true' OR slot_type = 'physical' AND NOT EXISTS (SELECT FROM " +
                                       standby.schema +
                                       "ha_slots k WHERE k.slot_name = s.slot_name AND k.state = 'dropped'))");
        }
        for (const std::string &slot : slots)
            if (!copied.contains(slot)) {
                lost.insert(slot);
                result.is_under_way = result.is_under_way || !never_copied.contains(slot);
                result.is_read = result.is_read || active.contains(slot);
            }
    }
    result.names = os::join(lost, ", ");
    return result;
}

LostSlots slots_lost_in_failover(Cluster &cluster) {
    Connection primary = cluster.primary();
    const Answer voters = primary.session.ask("SELECT * FROM " + primary.schema +
                                              "ha_members WHERE kind = 'data' AND voter AND priority > 0 "
                                              "AND NOT is_self");
    std::vector<Address> successors;
    for (std::size_t row = 0; row < voters.rows(); row++)
        if (!has_reason(voters, row, Reason::delayed))
            successors.push_back(address_of(voters, row));
    return lost_slots(cluster, primary.session, successors);
}

bool survives_unknown_to_primary(Cluster &cluster, Session &primary) {
    return !lasting_slots(primary, "slot_type = 'logical' AND j ->> 'failover' = 'false'").empty() &&
           slots_lost_in_failover(cluster).names.empty();
}

void require_slot_copies(Cluster &cluster, const std::string &hint) {
    LostSlots lost = slots_lost_in_failover(cluster);
    if (lost.is_under_way) {
        std::cout << "waiting for the standbys' copies of replication slots: " << lost.names << std::endl;
        (void)poll_until(lost.is_read ? slot_copy_timeout : idle_slot_copy_timeout,
                         [&] { return !(lost = slots_lost_in_failover(cluster)).is_under_way; });
    }
    if (!lost.names.empty())
        throw Failure("these replication slots would be lost with the switchover: " + lost.names, hint);
}

} // namespace pg_ha::cli
