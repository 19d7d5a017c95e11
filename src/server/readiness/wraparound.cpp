// SPDX-License-Identifier: PostgreSQL
#include "wraparound.hpp"

#include "shared/backend.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "access/heapam.h"
#include "access/multixact.h"
#include "access/tableam.h"
#include "access/xlog.h"
#include "catalog/pg_database.h"
#include "postmaster/autovacuum.h"
}

#include <algorithm>

namespace pg_ha::readiness {

namespace {

// The age at which vacuum's failsafe begins by default. Writes stop at about 2.14 billion.
bool is_dangerous(int32 age, int freeze_max_age) { return age > std::max(1.6e9, 1.05 * freeze_max_age); }

} // namespace

// A standby has the same ages, but only the primary can vacuum.
void check_wraparound(Round &round) {
    if (RecoveryInProgress())
        return;
    int32 oldest = 0;
    NameData name = {};
    guarded([&] {
        const TransactionId next_xid = ReadNextTransactionId();
        const MultiXactId next_multixact = ReadNextMultiXactId();
        Relation databases = table_open(DatabaseRelationId, AccessShareLock);
        TableScanDesc scan = table_beginscan_catalog(databases, 0, nullptr);
        while (HeapTuple tuple = heap_getnext(scan, ForwardScanDirection)) {
            const auto *database = reinterpret_cast<Form_pg_database>(GETSTRUCT(tuple));
            if (database->datconnlimit == -2) // an interrupted DROP DATABASE, which PostgreSQL does not count
                continue;
            for (const auto &[age, limit] :
                 {std::pair(static_cast<int32>(next_xid - database->datfrozenxid), autovacuum_freeze_max_age),
                  {static_cast<int32>(next_multixact - database->datminmxid), autovacuum_multixact_freeze_max_age}})
                if (age > oldest && is_dangerous(age, limit)) {
                    oldest = age;
                    name = database->datname;
                }
        }
        table_endscan(scan);
        table_close(databases, AccessShareLock);
    });
    if (oldest != 0)
        round.add(Defect::wraparound_near, "is near the wraparound stop, which refuses all writes: database \"" +
                                               std::string(NameStr(name)) + "\" has the age " + std::to_string(oldest));
}

} // namespace pg_ha::readiness
