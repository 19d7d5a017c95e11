// SPDX-License-Identifier: PostgreSQL
#include "session_settings.hpp"

#include "shared/compat.hpp"

extern "C" {
#include "miscadmin.h"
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
bool session_value(config_generic *setting, config_var_val *value) {
    const GucStack *saved = setting->stack;
    if (saved != nullptr && saved->state == GUC_LOCAL)
        *value = saved->prior.val;
    else if (saved != nullptr && saved->state == GUC_SET_LOCAL)
        *value = saved->masked.val;
    else
        *value = current_value(setting);
    return saved == nullptr || saved->state != GUC_LOCAL || saved->source == PGC_S_SESSION;
}

// The user's identity comes last, because it may drop the privileges that the other settings need.
int restore_order(std::string_view name) { return name == "role" ? 2 : name == "session_authorization" ? 1 : 0; }

void describe_restore(void * /*argument*/) { errcontext("restoring the settings of a session that has moved here"); }

} // namespace

bool encode_session_settings(Buffer *values) {
    bool complete = true;
    for_each_setting_of_session([&](config_generic *setting) {
        config_var_val value = {};
        if (is_transient(setting) || !session_value(setting, &value))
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
    for (int order = 0; order <= restore_order("role"); order++) {
        std::string_view rest = settings.values;
        for (routing::NamedValue each; routing::decode(rest, each);)
            if (restore_order(each.name) == order)
                (void)set_config_option(c_string(each.name), c_string(each.value),
                                        superuser() ? PGC_SUSET : PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SET, true,
                                        ERROR, false);
    }
    // A name may mean another object by now, and an extension can change the user without a setting.
    if (settings.database != MyDatabaseId || settings.session_user != GetSessionUserId() ||
        settings.current_user != GetUserId())
        ereport(ERROR, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                        errmsg("the session would continue as another user, or in another database")));
    error_context_stack = context.previous;
}

} // namespace pg_ha
