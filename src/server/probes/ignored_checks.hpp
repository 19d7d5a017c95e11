// SPDX-License-Identifier: PostgreSQL
//
// The value of pg_ha.ignored_checks. The node worker reads it too, so an override needs no readiness worker.
#pragma once

#include "core/fitness.hpp"

#include <string>
#include <vector>

namespace pg_ha {

inline char *guc_ignored_checks = nullptr;

// The names in such a list, in lower case.
std::vector<std::string> check_names_in(const char *list);

// One bit for each Defect that the setting names.
DefectSet ignored_defects();

} // namespace pg_ha
