// SPDX-License-Identifier: PostgreSQL
//
// The layout of postgresql.org's RPM packages (PGDG). Each major version has its programs in /usr/pgsql-17/bin, and one
// server, which the unit postgresql-17 runs. The configuration is in the data directory.
#pragma once

#include "programs.hpp"

namespace pg_ha::cli {

// The major version of one of PGDG's installations, or 0 for any other.
unsigned pgdg_major(const Installation &installation);

std::string pgdg_unit(unsigned major);

// The data directory of that version's unit. It is empty if systemd has no such unit, or if the administrator has
// changed the unit so that its variable PGDATA may not name the directory.
std::string pgdg_directory(unsigned major);

} // namespace pg_ha::cli
