// SPDX-License-Identifier: PostgreSQL
#include "custom_settings.hpp"

#include "routed/internals/backend_internals.hpp"

namespace pg_ha {

namespace {

constexpr std::size_t custom_name_bytes_max = std::size_t{64} * 1024;

// Bits of config_generic::status, of which PostgreSQL uses the lowest three.
constexpr int name_is_reported = 1 << 30;
constexpr int name_is_foreign = 1 << 29; // only another client has used it

int64 settings_at_last_report = 0;
std::size_t custom_name_bytes = 0;
List *foreign_names = NIL;

bool is_custom(const config_generic *setting) {
    return (setting->flags & GUC_CUSTOM_PLACEHOLDER) != 0 && setting->reset_source == PGC_S_DEFAULT;
}

// The hook is not told its setting. But PostgreSQL has just saved the old value of that one.
void note_foreign_name_set(const char * /*value*/, void * /*extra*/) {
    for (const char *name : items_of<char>(foreign_names)) {
        config_generic *setting = find_setting(name);
        if (setting == nullptr || setting->stack == nullptr || !is_custom(setting))
            continue;
        setting->status &= ~name_is_foreign;
        as_text(setting)->assign_hook = nullptr;
        settings_at_last_report = 0;
    }
}

bool is_name_character(std::string_view text, std::size_t index) {
    return index < text.size() && !IS_HIGHBIT_SET(text[index]) &&
           (isalnum(text[index]) != 0 || strchr("_.$", text[index]) != nullptr);
}

} // namespace

bool report_custom_settings() {
    if (const int64 count = count_settings(); std::exchange(settings_at_last_report, count) != count) {
        for (config_generic *setting : all_settings()) {
            if (!is_custom(setting) || (setting->status & (name_is_reported | name_is_foreign)) != 0)
                continue;
            setting->status |= name_is_reported;
            custom_name_bytes += strlen(setting->name);
            if (custom_name_bytes <= custom_name_bytes_max)
                send_to_router(routing::CustomSetting{setting->name});
        }
    }
    return custom_name_bytes <= custom_name_bytes_max;
}

void replace_custom_settings(std::string_view names) {
    ensure_transaction();
    List *earlier = NIL;
    for (config_generic *setting : all_settings()) {
        if (!is_custom(setting))
            continue;
        setting->status = (setting->status & ~name_is_reported) | name_is_foreign;
        earlier = lappend(earlier, setting);
    }
    custom_name_bytes = 0;
    for (routing::CustomSetting each; routing::decode(names, each);) {
        // Checking a RESET creates the placeholder, and changes no value.
        const char *name = c_string(each.name);
        (void)set_config_option(name, nullptr, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SET, false, DEBUG5, false);
        if (config_generic *setting = find_setting(name); setting != nullptr && is_custom(setting))
            setting->status = (setting->status & ~name_is_foreign) | name_is_reported;
        custom_name_bytes += each.name.size();
    }
    list_free_deep(std::exchange(foreign_names, NIL));
    MemoryContext caller = MemoryContextSwitchTo(TopMemoryContext);
    for (auto *setting : items_of<config_generic>(earlier)) {
        const bool is_foreign = (setting->status & name_is_foreign) != 0;
        as_text(setting)->assign_hook = is_foreign ? note_foreign_name_set : nullptr;
        if (is_foreign)
            foreign_names = lappend(foreign_names, pstrdup(setting->name));
    }
    MemoryContextSwitchTo(caller);
}

bool names_foreign_setting(std::string_view message) {
    for (const auto *name : items_of<char>(foreign_names)) {
        const std::size_t start = message.find(name);
        if (start == std::string_view::npos || is_name_character(message, start - 1) ||
            is_name_character(message, start + strlen(name)))
            continue;
        const config_generic *setting = find_setting(name);
        return setting != nullptr && (setting->status & name_is_foreign) != 0;
    }
    return false;
}

} // namespace pg_ha
