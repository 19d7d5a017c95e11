// SPDX-License-Identifier: PostgreSQL
#include "two_phase.hpp"

#include "core/planted.hpp"
#include "member/two_phase_files.hpp"
#include "os/descriptor.hpp"
#include "shared/entry.hpp"

extern "C" {
#include "postgres.h"

#include "access/transam.h"
#include "miscadmin.h"
}

namespace pg_ha {

namespace {

template <class Removal> void remove_two_phase_files(const Removal &removal) {
    if (planted(Bug::future_prepared_kept))
        return;
    if (const Failure failure = run_cpp(removal); failure.failed)
        ereport(FATAL, (errmsg("pg_ha: %s", failure.text), errdetail("Recovery could lose a prepared transaction.")));
}

} // namespace

void two_phase_before_recovery() {
    remove_two_phase_files([] { prune_two_phase_files(parent_of(my_exec_path), DataDir); });
}

// PostgreSQL has loaded each file that precedes the checkpoint's next ID, and only those.
void two_phase_at_start_of_replay() {
    const TransactionId next = ReadNextTransactionId();
    remove_two_phase_files([next] { keep_two_phase_files(DataDir, next - (1U << 31), next); });
}

} // namespace pg_ha
