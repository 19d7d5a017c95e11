// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl observed: what pg_ha would have done on a server that another tool rules, beside what was done.  It reads the files of
// the observer (src/server/observer), so it needs neither the server nor an extension in it.
#pragma once

#include "driver/observed.hpp"

#include <string>

namespace pg_ha::cli {

std::string format_observed(const std::vector<Observed> &all);

} // namespace pg_ha::cli
