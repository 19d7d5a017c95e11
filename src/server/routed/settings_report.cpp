// SPDX-License-Identifier: PostgreSQL
#include "settings_report.hpp"

#include "login_defaults.hpp"
#include "session_state.hpp"
#include "shared/sessions.hpp"
#include "shared_caches.hpp"

extern "C" {
#include "miscadmin.h"
}

#include <utility>

namespace pg_ha {

namespace {

constexpr std::size_t settings_bytes_max = std::size_t{64} * 1024;

Buffer reported_values;
Buffer current_values;
routing::Settings reported_identity;
bool reported_values_can_be_set = true;

bool read_current_values(Ending ending) {
    if (current_values.bytes.data == nullptr) {
        current_values = new_lasting_buffer();
        reported_values = new_lasting_buffer();
    }
    resetStringInfo(&current_values.bytes);
    return encode_session_settings(&current_values, ending) &&
           current_values.view().size() + login_defaults().size() <= settings_bytes_max;
}

} // namespace

bool report_settings() {
    const bool is_same_user =
        GetSessionUserId() == reported_identity.session_user && GetUserId() == reported_identity.current_user;
    if (!read_current_values(Ending::none))
        return false;
    if (is_same_user && current_values.view() == reported_values.view())
        return reported_values_can_be_set;
    reported_identity = {MyDatabaseId, GetSessionUserId(), GetUserId(), current_values.view(), true, login_defaults()};
    send_to_router(reported_identity);
    note_changed_settings();
    std::swap(reported_values, current_values);
    own_session_slot()->current_role = GetUserId();
    reported_values_can_be_set = !has_privileged_settings();
    if (!reported_values_can_be_set)
        in_own_transaction([] { reported_values_can_be_set = may_restore_settings(); });
    return reported_values_can_be_set;
}

bool settings_differ_after(Ending ending) {
    return !read_current_values(ending) || current_values.view() != reported_values.view();
}

} // namespace pg_ha
