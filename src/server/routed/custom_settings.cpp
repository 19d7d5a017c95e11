// SPDX-License-Identifier: PostgreSQL
#include "custom_settings.hpp"

#include "backend_internals.hpp"

#include <utility>

namespace pg_ha {

namespace {

constexpr std::size_t custom_name_bytes_max = std::size_t{64} * 1024;

// A bit of config_generic::status, of which PostgreSQL uses the lowest three.
constexpr int name_is_reported = 1 << 30;

int64 settings_at_last_report = 0;
std::size_t custom_name_bytes = 0;

} // namespace

bool report_custom_settings() {
    if (const int64 count = count_settings();
        routed.attaches && std::exchange(settings_at_last_report, count) != count) {
        for (config_generic *setting : all_settings()) {
            if ((setting->flags & GUC_CUSTOM_PLACEHOLDER) == 0 || setting->reset_source != PGC_S_DEFAULT ||
                (setting->status & name_is_reported) != 0)
                continue;
            setting->status |= name_is_reported;
            custom_name_bytes += strlen(setting->name);
            if (custom_name_bytes <= custom_name_bytes_max)
                send_to_router(routing::CustomSetting{setting->name});
        }
    }
    return custom_name_bytes <= custom_name_bytes_max;
}

// Checking a RESET creates the placeholder, and changes no value.
void define_custom_settings(std::string_view names) {
    for (routing::CustomSetting each; routing::decode(names, each);)
        (void)set_config_option(c_string(each.name), nullptr, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SET, false, DEBUG5,
                                false);
}

} // namespace pg_ha
