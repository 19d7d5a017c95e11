// SPDX-License-Identifier: PostgreSQL
//
// Observes what a routed session runs, at any depth of functions and triggers. Other sessions pass with one test.
#pragma once

#include <cstdint>

namespace pg_ha {

void statement_hooks_install();

// A hash of the result types of the statement that was just parsed.
std::uint32_t take_result_signature();

} // namespace pg_ha
