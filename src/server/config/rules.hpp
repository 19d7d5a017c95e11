// SPDX-License-Identifier: PostgreSQL
//
// What PostgreSQL accepts and a cluster must not have: settings that belong to one host or to pg_ha, and values that
// break replication, the next start or every login.
#pragma once

#include "content.hpp"

#include <optional>

namespace pg_ha::config {

// Why the cluster cannot have a setting of this name (in lower case), if it cannot.
std::optional<Refusal> refusal_of_name(const std::string &name);

// What a member needs room for.
struct Needs {
    long data_members = 1;
    long slots = 0, logical_slots = 0;
    long prepared_transactions = 0;
    bool has_routers = false; // that prove the router key, which needs TLS
};

// The settings that check_values() and the trial's other checks read.
const Names &examined_settings();

// `values` has those settings as PostgreSQL has parsed them: numbers in base units, on and off. Only settings in
// `changed` are examined, so a member's existing oddity blocks no other change. Throws a Refusal.
void check_values(const Settings &values, const Names &changed, const Needs &needs);

// `missing` workers of pg_ha would have no slot, and the catalog scan is the first to lose its slot. Throws a Refusal.
void check_worker_slots(long missing, const Names &changed);

// Throws a Refusal if the change ends backups in another way than "pg_hactl backup setup --off" does.
void check_backups_continue(const Settings &before, const Settings &after);

// An undo neither ends backups nor returns to an earlier setup, whose archive has a gap by now. If `restored` has
// another setup, it gets the archive settings of `current`, and the result is true.
bool keep_backup_setup(const Settings &current, Settings &restored);

} // namespace pg_ha::config
