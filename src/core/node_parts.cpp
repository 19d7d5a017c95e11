// SPDX-License-Identifier: PostgreSQL
//
// The rules that need only one part of a Node's state.
#include "node_parts.hpp"

namespace pg_ha {

void Contact::count(NodeId voter, const HeartbeatReply &reply, Duration asked, Instant last_without_promise,
                    Instant now) {
    heard.answered(voter, reply.sent);
    unasked.erase(voter);
    // A shorter lease may have cut the hold-off for an earlier heartbeat, or for one of the same moment.
    if (reply.sent <= promises_cut)
        return;
    if (reply.sent <= last_without_promise && !planted(Bug::lease_without_promise))
        return;
    const Duration missing =
        planted(Bug::longer_lease_at_once) ? Duration{0} : std::max(asked - reply.promised, Duration{0});
    leases.answered(voter, (planted(Bug::lease_from_receipt) ? now : reply.sent) - missing);
}

bool Contact::hears_majority(const Configuration &configuration, NodeId self, Instant round_sent, Instant elected,
                             Duration lease, Instant now) const {
    return now < std::max(heard.until(configuration, self, round_sent, lease), elected + lease);
}

// A node takes no step while it writes its state file, so the next step shows how long that took at most.
void Saves::notice_end(Duration heartbeat_interval, Instant now) {
    if (begun == never)
        return;
    took = now - begun > heartbeat_interval ? now - begun : Duration{0};
    begun = never;
}

} // namespace pg_ha
