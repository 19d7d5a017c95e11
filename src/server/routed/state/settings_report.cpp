// SPDX-License-Identifier: PostgreSQL
#include "settings_report.hpp"

#include "core/planted.hpp"
#include "routed/link/link.hpp"
#include "routed/login/login_check.hpp"
#include "routed/login/login_defaults.hpp"
#include "session_role.hpp"
#include "session_settings.hpp"
#include "shared/sessions.hpp"

namespace pg_ha {

namespace {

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
    routing::Settings expected = reported_settings;
    if (!body.empty() && !routing::decode_message(body, expected))
        reject_router_message();
    // A lost role may have been granted again.
    if (planted(Bug::settings_not_reset) ||
        (!has_lost_role() && read_settings(Ending::none) && matches_current(expected)))
        return {};
    Buffer encoded = new_buffer();
    routing::encode_message(encoded, expected);
    return encoded.view();
}

} // namespace pg_ha
