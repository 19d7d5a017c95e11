// SPDX-License-Identifier: PostgreSQL
//
// Parses pg_hba.conf without a server.
#pragma once

#include "hba_line.hpp"

namespace pg_ha {

// The rules of `text`, and of the files that it includes relative to `file`. Lines that are no rules are left out.
HbaRules parse_hba_file(const std::string &text, const std::string &file);

} // namespace pg_ha
