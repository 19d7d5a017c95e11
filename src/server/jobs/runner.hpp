// SPDX-License-Identifier: PostgreSQL
//
// Runs the job that SQL has requested (docs/administration.md), in the config worker of the primary.
#pragma once

#include "config/config.hpp"

namespace pg_ha::jobs {

config::Guest runner();

} // namespace pg_ha::jobs
