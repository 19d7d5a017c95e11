// SPDX-License-Identifier: PostgreSQL
//
// Overwrites the secrets of an invitation, and the credentials for ha_backup_setup(), in the text of a statement, so
// that the log, pg_stat_activity and pg_stat_statements do not show them. The parsed statement has its own copy of each
// constant.
//
// Must never change any other character: a role could hide its SQL from an audit.
#pragma once

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// In the client's current message, which must have been parsed.
void mask_invitation_in_statement();

// A statement that has failed may not have been parsed.
void mask_invitation_in_activity();

// Masks the message. If its statement has an invitation, this logs the message through `hook` with a masked copy of the
// statement, and returns true.
bool log_without_invitation(ErrorData *message, emit_log_hook_type hook);

} // namespace pg_ha
