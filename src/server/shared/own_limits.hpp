// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL's values of the limits that recovery needs, in the order of recovery_parameter_names.
#pragma once

#include "core/recovery_parameters.hpp"
#include "compat.hpp"

extern "C" {
#include "access/twophase.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "storage/lock.h"
}

namespace pg_ha {

// The limits in a ControlFileData or an xl_parameter_change, whose fields have the same names.
template <class Record> RecoveryParameters limits_in(const Record &record) {
    return {static_cast<uint32>(record.MaxConnections), static_cast<uint32>(record.max_worker_processes),
            static_cast<uint32>(record.max_wal_senders), static_cast<uint32>(record.max_prepared_xacts),
            static_cast<uint32>(record.max_locks_per_xact)};
}

template <class Record> void set_limits_in(Record &record, const RecoveryParameters &limits) {
    record.MaxConnections = static_cast<int>(limits[0]);
    record.max_worker_processes = static_cast<int>(limits[1]);
    record.max_wal_senders = static_cast<int>(limits[2]);
    record.max_prepared_xacts = static_cast<int>(limits[3]);
    record.max_locks_per_xact = static_cast<int>(limits[4]);
}

// The limits with which this server runs.
inline RecoveryParameters running_limits() {
    return {static_cast<uint32>(MaxConnections), static_cast<uint32>(max_worker_processes),
            static_cast<uint32>(max_wal_senders), static_cast<uint32>(max_prepared_xacts),
            static_cast<uint32>(max_locks_per_xact)};
}

} // namespace pg_ha
