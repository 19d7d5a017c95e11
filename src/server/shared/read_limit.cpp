// SPDX-License-Identifier: PostgreSQL
#include "read_limit.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "utils/guc.h"
}

namespace pg_ha {

int guc_max_read_age_s = 10;

void define_max_read_age() {
    DefineCustomIntVariable("pg_ha.max_read_age", "Sets how far behind the primary a standby may be and take reads.",
                            "0 disables the limit.", &guc_max_read_age_s, guc_max_read_age_s, 0, 86400, PGC_SIGHUP,
                            GUC_UNIT_S, nullptr, nullptr, nullptr);
}

bool is_too_old_for_reads(int64 for_us) {
    return guc_max_read_age_s > 0 && recovery_min_apply_delay == 0 && shared->fence.is_armed() &&
           RecoveryInProgress() && boot_now_ns() > pg_atomic_read_u64(&shared->reads_until_ns) + for_us * 1000;
}

} // namespace pg_ha
