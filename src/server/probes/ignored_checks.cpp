// SPDX-License-Identifier: PostgreSQL
#include "ignored_checks.hpp"

#include "core/fitness.hpp"
#include "net/addresses.hpp"
#include "os/strings.hpp"

#include <algorithm>

namespace pg_ha {

std::vector<std::string> check_names_in(const char *list) { return split_list(os::lower_case(list)); }

DefectSet ignored_defects() {
    DefectSet defects = 0;
    for (const std::string &name : check_names_in(guc_ignored_checks))
        if (const std::optional<Defect> defect = defect_with_code(name))
            defects |= bit_of(*defect);
    return defects;
}

} // namespace pg_ha
