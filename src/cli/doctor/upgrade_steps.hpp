// SPDX-License-Identifier: PostgreSQL
//
// The upgrade steps of the changelog that apply to this site. They are notes, and end with the update of the extension,
// which is the upgrade's last step.
#pragma once

#include "checkup.hpp"
#include "client/session.hpp"

namespace pg_ha::cli {

// The server may still run release 1.6. `role` is the one with which the members replicate.
void note_upgrade_steps(Session &member, const std::vector<ServerFacts> &servers, const std::string &role,
                        Report &report);

} // namespace pg_ha::cli
