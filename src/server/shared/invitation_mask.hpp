// SPDX-License-Identifier: PostgreSQL
//
// Overwrites an invitation in the text of a statement, so that the log, pg_stat_activity and pg_stat_statements do not
// show the cluster's secret. The parsed statement has its own copy of each constant.
#pragma once

extern "C" {
#include "postgres.h"
}

namespace pg_ha {

// In the client's current message, which must have been parsed.
void mask_invitation_in_statement();

// A statement that has failed may not have been parsed.
void mask_invitation_in_activity();

void mask_invitation_in_message(ErrorData *message);

} // namespace pg_ha
