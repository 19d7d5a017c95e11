// SPDX-License-Identifier: PostgreSQL
#include "ignored_checks.hpp"

#include "core/fitness.hpp"
#include "net/addresses.hpp"

#include <algorithm>

namespace pg_ha {

std::vector<std::string> check_names_in(const char *list) {
    std::string names = list;
    std::ranges::transform(names, names.begin(),
                           [](char c) { return c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c; });
    return split_list(names);
}

DefectSet ignored_defects() {
    DefectSet defects = 0;
    for (const std::string &name : check_names_in(guc_ignored_checks))
        if (const std::optional<Defect> defect = defect_with_code(name))
            defects |= bit_of(*defect);
    return defects;
}

} // namespace pg_ha
