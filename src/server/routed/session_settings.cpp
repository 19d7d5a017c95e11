// SPDX-License-Identifier: PostgreSQL
#include "session_settings.hpp"

#include "changed_settings.hpp"
#include "login_defaults.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "miscadmin.h"
#include "utils/acl.h"
}

namespace pg_ha {

namespace {

// SET changes these for one transaction only, or for one call.
bool is_transient(const config_generic *setting) {
    for (const char *name : {"transaction_isolation", "transaction_read_only", "transaction_deferrable", "seed"})
        if (strcmp(setting->name, name) == 0)
            return true;
    return setting->context < PGC_SUSET;
}

config_var_val current_value(config_generic *setting) {
    config_var_val value = {};
    switch (setting->vartype) {
    case PGC_BOOL:
        value.boolval = *as_bool(setting)->variable;
        break;
    case PGC_INT:
        value.intval = *as_int(setting)->variable;
        break;
    case PGC_REAL:
        value.realval = *as_real(setting)->variable;
        break;
    case PGC_STRING:
        value.stringval = *as_text(setting)->variable;
        break;
    case PGC_ENUM:
        value.enumval = *as_enum(setting)->variable;
        break;
    }
    return value;
}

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

// SET LOCAL hides the value that the session keeps.
bool session_value(config_generic *setting, Ending ending, config_var_val *value) {
    const GucStack *saved = setting->stack;
    if (saved != nullptr && ending == Ending::rollback) {
        while (saved->prev != nullptr)
            saved = saved->prev;
        *value = saved->prior.val;
        return saved->source == PGC_S_SESSION;
    }
    if (saved != nullptr && saved->state == GUC_LOCAL)
        *value = saved->prior.val;
    else if (saved != nullptr && saved->state == GUC_SET_LOCAL)
        *value = saved->masked.val;
    else
        *value = current_value(setting);
    return saved == nullptr || saved->state != GUC_LOCAL || saved->source == PGC_S_SESSION;
}

void set_for_session(const routing::NamedValue &setting) {
    (void)set_config_option(c_string(setting.name), c_string(setting.value), superuser() ? PGC_SUSET : PGC_USERSET,
                            PGC_S_SESSION, GUC_ACTION_SET, true, ERROR, false);
}

// Sets what the current user may set, and then the setting `identity`. Returns the other values.
std::string_view set_before(std::string_view identity, std::string_view values) {
    Buffer others = new_buffer();
    routing::NamedValue next_user;
    for (routing::NamedValue each; routing::decode(values, each);) {
        const config_generic *setting = find_setting(c_string(each.name));
        if (each.name == identity)
            next_user = each;
        else if (each.name == "role" || (setting != nullptr && !role_may_set(GetUserId(), setting)))
            routing::encode(others, each);
        else
            set_for_session(each);
    }
    if (!next_user.name.empty())
        set_for_session(next_user);
    return others.view();
}

void describe_restore(void * /*argument*/) { errcontext("restoring the settings of a session that has moved here"); }

} // namespace

const char *reset_text_of(config_generic *setting) {
    char number[32];
    return pstrdup(text_of_value(setting, reset_value(setting), number));
}

bool role_may_set(Oid role, const config_generic *setting) {
    return setting->context == PGC_USERSET ||
           (setting->context == PGC_SUSET && pg_parameter_aclcheck(setting->name, role, ACL_SET) == ACLCHECK_OK);
}

bool has_privileged_settings() {
    bool found = false;
    for_each_setting_of_session([&](const config_generic *setting) { found = found || setting->context == PGC_SUSET; });
    return found;
}

bool may_restore_settings() {
    bool allowed = true;
    for_each_setting_of_session([&](const config_generic *setting) {
        allowed = allowed && (is_transient(setting) || role_may_set(GetAuthenticatedUserId(), setting) ||
                              role_may_set(GetSessionUserId(), setting) || role_may_set(GetUserId(), setting));
    });
    return allowed;
}

bool encode_session_settings(Buffer *values, Ending ending) {
    bool complete = true;
    for_each_setting_of_session([&](config_generic *setting) {
        config_var_val value = {};
        if (is_transient(setting) || !session_value(setting, ending, &value))
            return;
        if ((setting->flags & GUC_SUPERUSER_ONLY) != 0 &&
            strcmp(GetConfigOption("is_superuser", false, false), "on") != 0) {
            complete = false;
            return;
        }
        char number[32];
        routing::encode(*values, routing::NamedValue{setting->name, text_of_value(setting, value, number)});
    });
    return complete;
}

void restore_settings(std::string_view body) {
    routing::Settings settings;
    if (!routing::decode_message(body, settings))
        reject_router_message();
    ErrorContextCallback context = {error_context_stack, describe_restore, nullptr};
    error_context_stack = &context;
    SetPGVariable("session_authorization", NIL, false);
    SetPGVariable("role", NIL, false);
    ResetAllOptions();
    if (settings.has_defaults)
        restore_login_defaults(settings.defaults);
    // Each change of the user may bring the privilege that a setting needs, or drop it.
    std::string_view rest = set_before("role", set_before("session_authorization", settings.values));
    for (routing::NamedValue each; routing::decode(rest, each);)
        set_for_session(each);
    // A name may mean another object by now, and an extension can change the user without a setting.
    if (settings.database != MyDatabaseId || settings.session_user != GetSessionUserId() ||
        settings.current_user != GetUserId())
        ereport(ERROR, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                        errmsg("the session would continue as another user, or in another database")));
    error_context_stack = context.previous;
}

} // namespace pg_ha
