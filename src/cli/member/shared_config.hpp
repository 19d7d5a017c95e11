// SPDX-License-Identifier: PostgreSQL
//
// A clone brings the configuration files along only if they are in the data directory. Otherwise, as on Debian,
// pg_hactl create copies the first server's settings and login rules into the cluster-wide configuration.
//
// Must never change what the first server does, nor replace a configuration that the cluster has.
#pragma once

#include "setup.hpp"

namespace pg_ha::cli {

// True for the settings that identify one member, that pg_ha manages, or that join takes over itself.
bool describes_member(const std::string &name);

bool has_configuration_outside(const LocalServer &server); // of its data directory

// The lines for TCP are shared if there are such rules, and if they include no other files.
bool has_rules_for_other_hosts(const HbaRules &rules);
bool can_share_rules(const LocalServer &server);

// The server is a running member, except in a dry run. What the cluster refuses is left out, with a warning.
// The former followers of a server that `is_promoted` may have joined already.
void share_configuration(const Steps &steps, const LocalServer &server, bool is_promoted = false);

// The SELECT and, from the second line on, the DO that share it, in one transaction with pg_catalog as the search path.
// ha_invite() runs them in its own session, because pg_hactl may have no superuser's login there.
std::string statements_for_sharing(const LocalServer &server);

// Waits a while for a member to load the cluster's version.
void wait_for_shared_configuration(Session &member);

} // namespace pg_ha::cli
