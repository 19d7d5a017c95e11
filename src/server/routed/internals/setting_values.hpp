// SPDX-License-Identifier: PostgreSQL
//
// The values of a setting, including those that its stack hides.
#pragma once

#include "shared/compat.hpp"

namespace pg_ha {

config_var_val current_value(config_generic *setting);
const char *text_of_value(config_generic *setting, config_var_val value, char (&number)[32]);

// Return a setting's value, and the one that RESET gives it, in the current memory context. Neither is rounded.
const char *current_text_of(config_generic *setting);
const char *reset_text_of(config_generic *setting);

// Needs a transaction.
bool role_may_set(Oid role, const config_generic *setting);

// How the open transaction ends. With `none`, the session is between transactions.
enum class Ending { none, commit, rollback };

struct SessionValue {
    config_var_val value;
    Oid role; // the current user when it was set
    bool is_set;
};

SessionValue session_value(config_generic *setting, Ending ending);

} // namespace pg_ha
