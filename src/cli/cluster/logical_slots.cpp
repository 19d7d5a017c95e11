// SPDX-License-Identifier: PostgreSQL
#include "logical_slots.hpp"

#include "client/failure.hpp"
#include "client/wait.hpp"

#include <iostream>
#include <set>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds slot_copy_timeout{60};

std::set<std::string> logical_slots(Session &session, const std::string &condition) {
    const Answer answer = session.ask("SELECT slot_name FROM pg_catalog.pg_replication_slots"
                                      " WHERE slot_type = 'logical' AND NOT temporary" +
                                      condition);
    std::set<std::string> names;
    for (std::size_t row = 0; row < answer.rows(); row++)
        names.insert(answer.text(row, "slot_name"));
    return names;
}

} // namespace

LostSlots lost_slots(Cluster &cluster, Session &primary, const std::vector<Address> &successors) {
    const std::set<std::string> slots = logical_slots(primary, " AND wal_status IS DISTINCT FROM 'lost'");
    const bool may_be_copied = !slots.empty() && primary.version() >= 170000;
    const auto for_failover = may_be_copied ? logical_slots(primary, " AND failover") : std::set<std::string>{};
    std::set<std::string> lost;
    LostSlots result;
    for (const Address &successor : successors) {
        std::set<std::string> copied;
        bool synchronizes = false;
        if (!for_failover.empty()) {
            Connection standby = cluster.connect(successor);
            copied = logical_slots(standby.session, " AND synced AND invalidation_reason IS NULL");
            synchronizes = standby.session.value("SHOW sync_replication_slots") == "on";
        }
        for (const std::string &slot : slots)
            if (!copied.contains(slot)) {
                lost.insert(slot);
                result.is_under_way = result.is_under_way || (synchronizes && for_failover.contains(slot));
            }
    }
    for (const std::string &slot : lost)
        result.names += (result.names.empty() ? "" : ", ") + slot;
    return result;
}

LostSlots slots_lost_in_failover(Cluster &cluster) {
    Connection primary = cluster.primary();
    const Answer voters = primary.session.ask("SELECT * FROM " + primary.schema +
                                              "ha_members WHERE kind = 'data' AND voter AND NOT is_self");
    std::vector<Address> successors;
    for (std::size_t row = 0; row < voters.rows(); row++)
        successors.push_back(address_of(voters, row));
    return lost_slots(cluster, primary.session, successors);
}

void require_slot_copies(Cluster &cluster, const std::string &hint) {
    LostSlots lost = slots_lost_in_failover(cluster);
    if (lost.is_under_way) {
        std::cout << "waiting for the standbys' copies of logical replication slots: " << lost.names << std::endl;
        (void)poll_until(slot_copy_timeout, [&] { return !(lost = slots_lost_in_failover(cluster)).is_under_way; });
    }
    if (!lost.names.empty())
        throw Failure("these logical replication slots would be lost with the switchover: " + lost.names, hint);
}

} // namespace pg_ha::cli
