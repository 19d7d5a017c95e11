// SPDX-License-Identifier: PostgreSQL
//
// A primary that fails every login cannot switch over, because no standby can connect to fetch its last WAL. It
// resigns instead, if the other members can elect a successor that serves clients and has every acknowledged commit.
#pragma once

#include "configuration.hpp"
#include "fitness.hpp"
#include "member_table.hpp"

#include <functional>

namespace pg_ha {

// `own` is the primary's verdict. `answers` is true of the other members that have just answered it.
bool must_resign(const Fitness &own, const Configuration &configuration, const MemberTable &table,
                 const std::function<bool(NodeId)> &answers);

} // namespace pg_ha
