// SPDX-License-Identifier: PostgreSQL
//
// The replication slots that a change of primary would lose, as the standbys themselves report their copies.
// A switchover has its own check in the server. These are for dry runs, and for changes that are no switchover.
#pragma once

#include "cluster.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

struct LostSlots {
    std::string names;         // separated by commas
    bool is_under_way = false; // a standby is still making a copy of one of them
    bool is_read = false;      // a consumer may advance one of them to WAL that the standby has
};

// If one of these standbys takes over. All functions throw Failure.
LostSlots lost_slots(Cluster &cluster, Session &primary, const std::vector<Address> &successors);

// If any voter takes over.
LostSlots slots_lost_in_failover(Cluster &cluster);

// A primary of release 1.6 takes each slot without the failover option for lost, although updated standbys copy it.
bool survives_unknown_to_primary(Cluster &cluster, Session &primary);

// Waits for copies that are under way, and refuses if a failover would still lose a slot.
void require_slot_copies(Cluster &cluster, const std::string &hint);

} // namespace pg_ha::cli
