// SPDX-License-Identifier: PostgreSQL
//
// The table of pg_hactl's subcommands.
#pragma once

#include "cli/command/dispatch.hpp"

namespace pg_ha::cli {

std::span<const Subcommand> subcommands();

} // namespace pg_ha::cli
