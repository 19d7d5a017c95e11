// SPDX-License-Identifier: PostgreSQL
//
// Which value of synchronous_standby_names the processes that release waiting commits go by.
// See sync_rule.cpp.
#pragma once

#include "shared/hook_arguments.hpp"

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

void sync_rule_install(); // from _PG_init, before workers are registered

// For hooks.cpp.
void sync_rule_request_memory();
void sync_rule_create_memory();
void sync_rule_filter_log(ErrorData *error);
void sync_rule_at_login(Port *port, int status);

// Has this walsender connected with that application_name?
bool sync_rule_walsender_is(int pid, const char *name);
// Notes that this walsender was told to exit in favor of a newer one, and returns when that first happened.
uint64 sync_rule_note_replaced(int pid, uint64 now);

// Manager worker only.
// Did the configuration files hold a value when this process last read them?  They should not.
bool sync_rule_foreign();
// Makes every walsender read its configuration file again, without waiting for the postmaster.
void sync_rule_signal_walsenders();
// Tells committing backends whether to wait, by the value that this process has, which must be the one that is wanted.
// False: not now, the checkpointer may be about to tell them the one before.
bool sync_rule_tell_backends();
// Does every walsender that counts go by `value`?  `since`: CLOCK_BOOTTIME; reports before it don't count.
// If not, *waiting_for is one that has to read it.
bool sync_rule_in_effect(const char *value, uint64 since, int *waiting_for);

} // namespace pg_ha
