// SPDX-License-Identifier: PostgreSQL
//
// What the processes of a server share about the cluster-wide configuration (src/server/config). Like the rest of
// shared memory it is wiped at every restart.
#pragma once

#include "shmem.hpp"

extern "C" {
#include "access/xlog.h"
}

namespace pg_ha {

struct ConfigStatus {
    // The version that the server has loaded, and pg_ha.config_version for it.
    int64 version;
    char stamp[48];
    uint64 loaded_ns; // BOOTTIME

    // The stored version could not be applied or loaded.
    bool failed;

    // Not even its lines for pg_hba.conf and pg_ident.conf could be applied.
    bool lacks_rules;

    // When those lines were last applied alone, which leaves `stamp` as it is; 0: never.
    TimestampTz rules_written_at;

    // How this member differs from the stored version; empty: it does not. It never contains a value or a rule.
    Text drift;
};

// How far this primary is with the migration of the extension's SQL (config/extension_update.hpp).
struct ExtensionUpdate {
    bool is_done;

    // Why the last attempt has failed; empty if it has not.
    char failure[sizeof(HealthRow::problem)];
};

using ConfigDigest = std::array<unsigned char, 32>;

// A member that may restart, and has not come back yet (config/restart_turns.hpp).
struct RestartTurn {
    uint64 member, incarnation;
    uint64 until_ns; // BOOTTIME
};

// A change by ha_set() that waits for its row in the history (config/protocol_history.hpp).
struct ProtocolChange {
    uint32 number;
    char name[NAMEDATALEN], before[32], after[32];
    char changed_by[3 * NAMEDATALEN];
};

struct ConfigState {
    // Writer: postmaster before recovery, then config worker.
    Versioned<ConfigStatus> status;

    // Writer: config worker.
    Versioned<ExtensionUpdate> extension_update;

    // The proposal that a superuser's session is validating. Writer: that session, which has locked the store.
    Versioned<ConfigDigest> proposed;

    // The content that has last passed validation here. Writer: the holder of the FilesLock.
    Versioned<ConfigDigest> validated;

    // Reader and writer: the holder of the FilesLock.
    std::array<RestartTurn, ha_members_max> restart_turns;

    // A ring of the last changes, and their count. Writers: sessions.
    std::array<Versioned<ProtocolChange>, 16> protocol_changes;
    pg_atomic_uint32 protocol_changes_noted;

    // How many of them the history has, or will never get. Writer: config worker.
    pg_atomic_uint32 protocol_changes_done;

    // The worker runs until then (BOOTTIME), even if the feature is unused. Writers: sessions.
    pg_atomic_uint64 worker_wanted_until_ns;

    // Counts the commits of changes, and calls of ha_config_apply(). Writers: sessions.
    pg_atomic_uint32 changes;

    // Counts the reasons to check the members' login. Writers: the manager worker, and sessions.
    pg_atomic_uint32 login_checks_wanted;

    // That count before the last check that has left the login intact. Writer: the login repair worker.
    pg_atomic_uint32 login_checks_done;

    // A hash of the password that this server has seen work as the primary. Writer: the login repair worker.
    pg_atomic_uint64 confirmed_password;

    // Null while no worker runs. Writer: config worker.
    Latch *volatile worker_latch;

    // 1 once this standby has replayed what a primary has written before its start. Writer: node worker.
    pg_atomic_uint32 has_caught_up;

    // The RulesProof that this member has, and since when (TimestampTz). Writers: config and manager workers.
    pg_atomic_uint32 rules_proof;
    pg_atomic_uint64 rules_proven_at;
};

inline ConfigState *config_state = nullptr; // null whenever `shared` is

inline ConfigStatus config_status() {
    ConfigStatus status = {};
    return config_state != nullptr && config_state->status.read(&status) != 0 ? status : ConfigStatus{};
}

// In which role the member had all WAL that it needs, and the files for it. It only rises.
enum class RulesProof : std::uint8_t { none, as_standby, as_primary };

inline RulesProof rules_proof() { return static_cast<RulesProof>(pg_atomic_read_u32(&config_state->rules_proof)); }

// A promotion may replay a change. No worker runs if no member has ever reported one.
inline bool rules_are_current() {
    if (!shared->fence.is_armed() || rules_proof() == RulesProof::as_primary)
        return true;
    return rules_proof() == RulesProof::as_standby && (RecoveryInProgress() || config_state->worker_latch == nullptr);
}

} // namespace pg_ha
