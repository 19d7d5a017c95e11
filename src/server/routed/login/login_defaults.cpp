// SPDX-License-Identifier: PostgreSQL
#include "login_defaults.hpp"

#include "routed/internals/backend_internals.hpp"
#include "routed/internals/setting_values.hpp"

extern "C" {
#include "mb/pg_wchar.h"
}

#include <unistd.h>

namespace pg_ha {

namespace {

static_assert(PGC_S_DATABASE_USER - PGC_S_GLOBAL == static_cast<int>(routing::DefaultValue::Source::role_in_database));

// A setting as the server's configuration has it.
struct ServerValue {
    std::string_view name{};
    std::string_view value{};
    GucSource source = PGC_S_DEFAULT;
    static auto fields(auto &self) { return std::tie(self.name, self.value, self.source); }
};

Buffer server_values;
Buffer encoded_defaults;
uint64 configuration_hash = 0;
TimestampTz configuration_hashed_at = 0;

// The user may not read the others, or PostgreSQL derives them.
bool has_login_default(const config_generic *setting) {
    return setting->reset_source >= PGC_S_GLOBAL && setting->reset_source <= PGC_S_DATABASE_USER &&
           setting->context >= PGC_SUSET && (setting->flags & GUC_SUPERUSER_ONLY) == 0;
}

template <class Item> bool find_named(std::string_view list, std::string_view name, Item *item) {
    while (routing::decode(list, *item))
        if (item->name.size() == name.size() && pg_strncasecmp(item->name.data(), name.data(), name.size()) == 0)
            return true;
    return false;
}

// A placeholder that is named after a library may turn out to be a privileged setting when that library is loaded.
bool may_change_default(const config_generic *setting) {
    const int prefix = static_cast<int>(strcspn(setting->name, "."));
    if ((setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0 &&
        access(psprintf("%s/%.*s%s", pkglib_path, prefix, setting->name, DLSUFFIX), F_OK) == 0)
        return superuser_arg(GetSessionUserId());
    return role_may_set(GetSessionUserId(), setting);
}

void replace_default(const char *name, const char *value, GucSource source) {
    config_generic *setting = find_setting(name);
    if (setting != nullptr) {
        if (setting->reset_source > PGC_S_DATABASE_USER)
            return;
        const bool is_same = strcmp(reset_text_of(setting), value) == 0;
        const bool may_set = may_change_default(setting);
        // This setting decides whether triggers fire. The other privileged ones are limits and logging.
        if (!may_set && !is_same && strcmp(setting->name, "session_replication_role") == 0)
            ereport(ERROR,
                    (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                     errmsg("the default of \"%s\" has changed since the session began", name), errhint("Reconnect.")));
        if (!may_set || (is_same && setting->reset_source == source))
            return;
        // PostgreSQL ignores a value whose source has a lower priority.
        setting->source = std::min(setting->source, source);
        setting->reset_source = std::min(setting->reset_source, source);
    }
    const Oid user = GetSessionUserId();
    (void)set_config_option_ext(name, value, superuser_arg(user) ? PGC_SUSET : PGC_USERSET, source, user,
                                GUC_ACTION_SET, true, ERROR, false);
}

void undo_default(config_generic *setting) {
    if (ServerValue before; find_named(server_values.view(), setting->name, &before)) {
        // PostgreSQL sets this default after the authentication.
        if (before.name == "client_encoding" && before.source <= PGC_S_DYNAMIC_DEFAULT)
            before.value = GetDatabaseEncodingName();
        replace_default(setting->name, c_string(before.value), std::max(before.source, PGC_S_DYNAMIC_DEFAULT));
    } else if ((setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0 && may_change_default(setting)) {
        remove_custom_setting(setting);
    }
}

} // namespace

void remember_server_values() {
    emptied(&server_values);
    for (config_generic *setting : all_settings())
        if (setting->context >= PGC_SUSET)
            routing::encode(server_values, ServerValue{setting->name, reset_text_of(setting), setting->reset_source});
}

std::string_view login_defaults() {
    if (encoded_defaults.bytes.data != nullptr)
        return encoded_defaults.view();
    emptied(&encoded_defaults);
    for (config_generic *setting : all_settings())
        if (has_login_default(setting))
            routing::encode(encoded_defaults, routing::DefaultValue{setting->name, reset_text_of(setting),
                                                                    static_cast<routing::DefaultValue::Source>(
                                                                        setting->reset_source - PGC_S_GLOBAL)});
    return encoded_defaults.view();
}

void restore_login_defaults(std::string_view defaults) {
    if (server_values.bytes.data == nullptr)
        return;
    if (defaults != login_defaults()) {
        routing::DefaultValue each;
        for (config_generic *setting : all_settings())
            if (has_login_default(setting) && !find_named(defaults, setting->name, &each))
                undo_default(setting);
        while (routing::decode(defaults, each))
            replace_default(c_string(each.name), c_string(each.value),
                            static_cast<GucSource>(PGC_S_GLOBAL + static_cast<int>(each.source)));
        encoded_defaults = {};
        configuration_hash = 0;
    }
    pfree(server_values.bytes.data);
    server_values = {};
}

uint64 hash_of_configuration() {
    if (configuration_hash != 0 && configuration_hashed_at == PgReloadTime)
        return configuration_hash;
    configuration_hashed_at = PgReloadTime;
    configuration_hash = 1;
    for (const char *name : {"array_nulls",
                             "bytea_output",
                             "client_encoding",
                             "DateStyle",
                             "default_text_search_config",
                             "default_transaction_isolation",
                             "extra_float_digits",
                             "IntervalStyle",
                             "lc_monetary",
                             "lc_numeric",
                             "lc_time",
                             "quote_all_identifiers",
                             "row_security",
                             "search_path",
                             "standard_conforming_strings",
                             "TimeZone",
                             "timezone_abbreviations",
                             "transform_null_equals",
                             "xmlbinary",
                             "xmloption"})
        configuration_hash = hash_of_text(reset_text_of(find_setting(name)), configuration_hash);
    return configuration_hash;
}

} // namespace pg_ha
