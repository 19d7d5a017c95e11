// SPDX-License-Identifier: PostgreSQL
//
// Physical slots of others than the members: backup tools, servers outside.  The primary tells which it has, and every
// standby keeps a slot of the same name, so that its owner goes on with the next primary.
//
// Must never: touch a slot that somebody has made on a standby, or that is in use.
#pragma once

#include "retention.hpp"

namespace pg_ha {

// On the primary.
struct OuterSlot {
    std::string name;
    Lsn lsn = Lsn::none; // WAL is kept from here on; none: nobody has used it yet
    bool operator==(const OuterSlot &) const = default;
};

struct SlotHere {
    std::string name;
    Lsn lsn = Lsn::none;
    bool lost = false;    // PostgreSQL has given it up
    bool carried = false; // made for the primary's, or by this server's own time as a primary
    bool active = false;
    bool xmin = false; // it holds back vacuum, here and through hot_standby_feedback on the primary
};

struct OuterStep {
    std::string name;
    bool drop = false;
    Lsn hold = Lsn::none; // none: it exists, and keeps nothing yet
    std::string event;    // what people have to be told once it is done; empty: nothing
};

struct OuterDecision {
    std::vector<OuterStep> steps; // in this order
    std::vector<RetentionRow> rows;
};

// Of a standby whose primary has these slots.
OuterDecision carry_slots(const std::vector<OuterSlot> &primary, const std::vector<SlotHere> &here,
                          const RetentionSight &sight);

} // namespace pg_ha
