// SPDX-License-Identifier: PostgreSQL
#include "setting_values.hpp"

extern "C" {
#include "utils/acl.h"
}

namespace pg_ha {

namespace {

config_var_val reset_value(config_generic *setting) {
    switch (setting->vartype) {
    case PGC_BOOL:
        return {.boolval = as_bool(setting)->reset_val};
    case PGC_INT:
        return {.intval = as_int(setting)->reset_val};
    case PGC_REAL:
        return {.realval = as_real(setting)->reset_val};
    case PGC_STRING:
        return {.stringval = as_text(setting)->reset_val};
    case PGC_ENUM:
        return {.enumval = as_enum(setting)->reset_val};
    }
    return {};
}

} // namespace

config_var_val current_value(config_generic *setting) {
    switch (setting->vartype) {
    case PGC_BOOL:
        return {.boolval = *as_bool(setting)->variable};
    case PGC_INT:
        return {.intval = *as_int(setting)->variable};
    case PGC_REAL:
        return {.realval = *as_real(setting)->variable};
    case PGC_STRING:
        return {.stringval = *as_text(setting)->variable};
    case PGC_ENUM:
        return {.enumval = *as_enum(setting)->variable};
    }
    return {};
}

const char *text_of_value(config_generic *setting, config_var_val value, char (&number)[32]) {
    switch (setting->vartype) {
    case PGC_BOOL:
        return value.boolval ? "on" : "off";
    case PGC_INT:
        snprintf(number, sizeof(number), "%d", value.intval);
        return number;
    case PGC_REAL:
        snprintf(number, sizeof(number), "%.17g", value.realval);
        return number;
    case PGC_STRING:
        return value.stringval != nullptr ? value.stringval : "";
    case PGC_ENUM:
        for (const config_enum_entry *entry = as_enum(setting)->options; entry->name != nullptr; entry++)
            if (entry->val == value.enumval)
                return entry->name;
    }
    return "";
}

// This follows AtEOXact_GUC(). Before a commit, all subtransactions and functions have ended, so the stack has at most
// one entry. A rollback restores the oldest entry.
SessionValue session_value(config_generic *setting, Ending ending) {
    const GucStack *saved = setting->stack;
    while (saved != nullptr && saved->prev != nullptr)
        saved = saved->prev;
    if (saved == nullptr || (ending != Ending::rollback && saved->state == GUC_SET))
        return {current_value(setting), setting->srole, setting->source == PGC_S_SESSION};
    if (ending != Ending::rollback && saved->state == GUC_SET_LOCAL)
        return {saved->masked.val, saved->masked_srole, true};
    return {saved->prior.val, saved->srole, saved->source == PGC_S_SESSION};
}

const char *current_text_of(config_generic *setting) {
    char number[32];
    return pstrdup(text_of_value(setting, current_value(setting), number));
}

const char *reset_text_of(config_generic *setting) {
    char number[32];
    return pstrdup(text_of_value(setting, reset_value(setting), number));
}

bool role_may_set(Oid role, const config_generic *setting) {
    return setting->context == PGC_USERSET ||
           (setting->context == PGC_SUSET && pg_parameter_aclcheck(setting->name, role, ACL_SET) == ACLCHECK_OK);
}

} // namespace pg_ha
