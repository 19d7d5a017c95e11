// SPDX-License-Identifier: PostgreSQL
//
// What systemd does with the server on this host at boot and after a crash. The functions need a server with a unit.
#pragma once

#include "cli/command/refusals.hpp"
#include "local_server.hpp"

namespace pg_ha::cli {

// A property of a unit, as "systemctl show" prints it. Throws Failure.
std::string unit_property(const std::string &unit, const std::string &name);

// The shell commands, for root, without which the server does not start at boot. Empty if it does.
std::string commands_for_boot(const LocalServer &server);
void let_start_at_boot(const LocalServer &server);

// For any server: why it could not be started after a stop, and why it would not start at boot or get another manager.
void check_unit_starts(const LocalServer &server, Refusals &refusals);
void check_start_at_boot(const LocalServer &server, Refusals &refusals);

bool comes_back(const LocalServer &server); // systemd starts it again after a crash; Debian's unit does not by itself
void let_come_back(const LocalServer &server);
bool has_restart_drop_in(const LocalServer &server); // as let_come_back() has written it
void remove_restart_drop_in(const LocalServer &server);

} // namespace pg_ha::cli
