// SPDX-License-Identifier: PostgreSQL
//
// ha_report_damage() and ha_clear_damage(), which set and clear this member's defect data_damaged.
#include "shared/damage.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "fmgr.h"
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(ha_report_damage);
PG_FUNCTION_INFO_V1(ha_clear_damage);
}

Datum ha_report_damage(PG_FUNCTION_ARGS) {
    pg_ha::require_library();
    pg_ha::report_damage(text_to_cstring(PG_GETARG_TEXT_PP(0)));
    PG_RETURN_VOID();
}

Datum ha_clear_damage(PG_FUNCTION_ARGS) {
    pg_ha::require_library();
    PG_RETURN_BOOL(pg_ha::clear_damage());
}
