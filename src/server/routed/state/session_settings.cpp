// SPDX-License-Identifier: PostgreSQL
#include "session_settings.hpp"

#include "core/planted.hpp"
#include "routed/internals/changed_settings.hpp"
#include "routed/login/login_check.hpp"
#include "routed/login/login_defaults.hpp"
#include "session_role.hpp"
#include "shared/sessions.hpp"

extern "C" {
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

int compare_setting_names(const ListCell *one, const ListCell *other) {
    return strcmp(static_cast<const config_generic *>(lfirst(one))->name,
                  static_cast<const config_generic *>(lfirst(other))->name);
}

bool is_identity(std::string_view name) { return name == "role" || name == "session_authorization"; }

// Without one, restore_settings() begins as the login role.
bool has_default_role() {
    static const config_string *setting = as_text(find_setting("role"));
    return strcmp(setting->reset_val, "none") != 0;
}

// The check hooks of these two test the current user's privileges on the objects that the value names.
bool checks_privileges(config_generic *setting) {
    if (strcmp(setting->name, "default_text_search_config") == 0)
        return !std::string_view(*as_text(setting)->variable).starts_with("pg_catalog.");
    return strcmp(setting->name, "temp_tablespaces") == 0;
}

void set_for_session(const routing::NamedValue &setting) {
    (void)set_config_option(c_string(setting.name), c_string(setting.value), superuser() ? PGC_SUSET : PGC_USERSET,
                            PGC_S_SESSION, GUC_ACTION_SET, true, ERROR, false);
}

// The session could set it with SET ROLE. So any client that poses as a router gains nothing by naming the role.
bool may_set_as(Oid role, const config_generic *setting) {
    return may_become(GetAuthenticatedUserId(), role) && (setting == nullptr || role_may_set(role, setting));
}

// Sets the values that have such a role, because check hooks test the current user. Returns the other values.
std::string_view set_as_their_roles(std::string_view values, std::string_view roles) {
    Buffer others = new_buffer();
    routing::SettingRole next;
    (void)routing::decode(roles, next);
    for (routing::NamedValue each; routing::decode(values, each);) {
        const Oid role = each.name == next.name ? next.role : InvalidOid;
        if (OidIsValid(role))
            (void)routing::decode(roles, next);
        if (!OidIsValid(role) || is_identity(each.name) || !may_set_as(role, find_setting(c_string(each.name)))) {
            routing::encode(others, each);
            continue;
        }
        const Oid user = GetUserId();
        SetUserIdAndSecContext(role, SECURITY_LOCAL_USERID_CHANGE);
        set_for_session(each);
        SetUserIdAndSecContext(user, 0);
    }
    return others.view();
}

// Sets what the current user may set, and then the setting `identity`. Returns the other values.
std::string_view set_before(std::string_view identity, Oid user, std::string_view values) {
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
    if (next_user.name == "role")
        restore_role(c_string(next_user.value), user);
    else if (!next_user.name.empty())
        set_for_session(next_user);
    return others.view();
}

void describe_restore(void * /*argument*/) { errcontext("restoring the settings of a session that has moved here"); }

// ---- the report ----

constexpr std::size_t settings_bytes_max = std::size_t{64} * 1024;

// The lists of a routing::Settings.
struct SettingLists {
    Buffer values;
    Buffer roles;
};

SettingLists current_lists;
SettingLists reported_lists;
routing::Settings reported_settings;
uint64 settings_reports = 0;
bool reported_values_can_be_set = true;
bool commit_keeps_settings = false; // for an injected bug

bool has_privileged_settings() {
    bool found = false;
    for_each_setting_of_session(
        [&](config_generic *setting) { found = found || setting->context == PGC_SUSET || checks_privileges(setting); });
    return found;
}

bool may_restore_settings() {
    bool allowed = true;
    for_each_setting_of_session([&](config_generic *setting) {
        if (is_transient(setting) || may_set_as(setting->srole, setting))
            return;
        // A SECURITY DEFINER function has set it.
        allowed = allowed && !checks_privileges(setting) &&
                  (role_may_set(GetAuthenticatedUserId(), setting) || role_may_set(GetSessionUserId(), setting) ||
                   role_may_set(GetUserId(), setting));
    });
    return allowed;
}

// The user must be allowed to read it. A restore runs in without_errors(), which overwrites exit_on_error.
bool can_report_setting(config_generic *setting, const char *value) {
    if ((setting->flags & GUC_SUPERUSER_ONLY) != 0)
        return strcmp(GetConfigOption("is_superuser", false, false), "on") == 0;
    return strcmp(setting->name, "exit_on_error") != 0 || strcmp(value, reset_text_of(setting)) == 0;
}

// Appends the settings as they will be after that end of the transaction, as lists of routing::NamedValue and
// routing::SettingRole in the order of their names. Returns false if one was left out.
bool encode_session_settings(Ending ending, Buffer *values, Buffer *roles) {
    List *settings = NIL;
    const auto add = [&settings](config_generic *setting) {
        if (!is_transient(setting))
            settings = lappend(settings, setting);
    };
    for_each_setting_of_session(add);
    if (ending != Ending::none)
        for_each_setting_reset_by_transaction(add);
    if (settings == NIL)
        return true;
    list_sort(settings, compare_setting_names);
    bool complete = true;
    for (auto *setting : items_of<config_generic>(settings)) {
        const SessionValue found = session_value(setting, ending);
        if (!found.is_set)
            continue;
        char number[32];
        const char *value = text_of_value(setting, found.value, number);
        if (!can_report_setting(setting, value)) {
            complete = false;
            continue;
        }
        routing::encode(*values, routing::NamedValue{setting->name, value});
        if ((found.role != GetAuthenticatedUserId() || has_default_role()) && !is_identity(setting->name))
            routing::encode(*roles, routing::SettingRole{setting->name, found.role});
    }
    list_free(settings);
    return complete;
}

// Fills current_lists. Returns false if the settings cannot move.
bool read_settings(Ending ending) {
    Buffer &values = *emptied(&current_lists.values);
    Buffer &roles = *emptied(&current_lists.roles);
    return encode_session_settings(ending, &values, &roles) &&
           values.view().size() + roles.view().size() + login_defaults().size() <= settings_bytes_max;
}

bool matches_current(const routing::Settings &settings) {
    return settings.session_user == GetSessionUserId() && settings.current_user == role_of_session() &&
           settings.values == current_lists.values.view() && settings.login_rules == login_rules_of_session();
}

} // namespace

// PostgreSQL tracks search_path and row_security itself. A plan can depend on a custom setting only through a function
// that is wrongly marked IMMUTABLE, but those of PL/pgSQL are custom settings until its first use.
bool can_change_plans(const config_generic *setting) {
    const std::string_view name = setting->name;
    if ((setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0)
        return name.starts_with("plpgsql.");
    return !is_transient(setting) && !name.ends_with("_timeout") && name != "search_path" && name != "row_security" &&
           name != "application_name" && name != "synchronous_commit";
}

// A sum does not depend on the order of the settings.
uint64 hash_of_plan_settings() {
    auto sum = static_cast<uint64>(PgReloadTime);
    for_each_setting_of_session([&sum](config_generic *setting) {
        if (!can_change_plans(setting))
            return;
        char number[32];
        const char *value = text_of_value(setting, current_value(setting), number);
        sum += hash_of_text(value, reinterpret_cast<std::uintptr_t>(setting));
    });
    return sum;
}

void restore_settings(std::string_view body) {
    routing::Settings settings;
    if (!routing::decode_message(body, settings))
        reject_router_message();
    ensure_transaction();
    continue_login(settings.login_rules);
    ErrorContextCallback context = {error_context_stack, describe_restore, nullptr};
    error_context_stack = &context;
    SetPGVariable("session_authorization", NIL, false);
    SetPGVariable("role", NIL, false);
    ResetAllOptions();
    restore_login_defaults(settings.defaults);
    // Each change of the user may bring the privilege that a setting needs, or drop it.
    std::string_view rest = set_as_their_roles(settings.values, settings.roles);
    rest = set_before("role", settings.current_user, set_before("session_authorization", settings.session_user, rest));
    for (routing::NamedValue each; routing::decode(rest, each);)
        set_for_session(each);
    // A name may mean another object by now, and an extension can change the user without a setting.
    if (settings.database != MyDatabaseId || settings.session_user != GetSessionUserId() ||
        settings.current_user != role_of_session())
        ereport(ERROR, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                        errmsg("the session would continue as another user, or in another database")));
    error_context_stack = context.previous;
}

bool report_settings() {
    if (planted(Bug::settings_sampled_before_commit) && std::exchange(commit_keeps_settings, false))
        return reported_values_can_be_set;
    if (!read_settings(Ending::none))
        return false;
    if (matches_current(reported_settings) && reported_settings.roles == current_lists.roles.view())
        return reported_values_can_be_set;
    std::swap(reported_lists, current_lists);
    reported_settings = {.database = MyDatabaseId,
                         .session_user = GetSessionUserId(),
                         .current_user = role_of_session(),
                         .values = reported_lists.values.view(),
                         .has_defaults = true,
                         .defaults = login_defaults(),
                         .roles = reported_lists.roles.view(),
                         .login_rules = login_rules_of_session()};
    send_to_router(reported_settings);
    settings_reports++;
    own_session_slot()->current_role = role_of_session();
    reported_values_can_be_set = !has_privileged_settings();
    if (!reported_values_can_be_set)
        in_own_transaction([] { reported_values_can_be_set = may_restore_settings(); });
    return reported_values_can_be_set;
}

uint64 count_settings_reports() { return settings_reports; }

bool settings_differ_after(Ending ending) {
    if (planted(Bug::settings_sampled_before_commit) && ending == Ending::commit)
        commit_keeps_settings = read_settings(Ending::none) && matches_current(reported_settings);
    return !read_settings(ending) || current_lists.values.view() != reported_settings.values;
}

// The roles do not count. The backend cannot take on the owner of a SECURITY DEFINER function that has set a value.
std::string_view settings_to_restore(std::string_view body) {
    routing::Settings expected;
    if (!routing::decode_message(body, expected))
        reject_router_message();
    // A lost role may have been granted again.
    if (planted(Bug::settings_not_reset) ||
        (!has_lost_role() && read_settings(Ending::none) && matches_current(expected)))
        return {};
    return body;
}

} // namespace pg_ha
