// SPDX-License-Identifier: PostgreSQL
//
// Reads whether a member is marked as damaged. The pages of such a member must never replace those of another, so
// neither an earlier report nor a missing answer may pass for "not damaged".
#pragma once

#include "driver/rejoin_journal.hpp"
#include "failure.hpp"
#include "session.hpp"
#include "wait.hpp"

namespace pg_ha {
inline namespace client {

// Returns whether the session's server has the defect data_damaged now. Throws Failure if it does not say.
inline bool is_marked_as_damaged(Session &member) {
    if (const std::optional<Answer> mark = member.try_ask(std::string("SHOW ") + damage_setting))
        return mark->text(0, damage_setting) != "off";
    // Release 1.6 shows the mark only in its reports. The next report may rest on an earlier probe, but not the second.
    const std::string schema = member.required_schema();
    const std::string newer =
        "SELECT FROM " + schema + "ha_members WHERE is_self AND pg_catalog.now() - last_heard > $1";
    for (int report = 0; report < 2; report++) {
        const std::string now = member.value("SELECT pg_catalog.now()");
        if (!poll_until(std::chrono::seconds(60), [&] { return member.ask(newer, {now}).rows() > 0; }))
            throw Failure(member.server() + " has stopped reporting its defects");
    }
    return member.value("SELECT 'data_damaged' = ANY (reasons) FROM " + schema + "ha_fitness JOIN " + schema +
                        "ha_members USING (name) WHERE is_self") != "f";
}

} // namespace client
} // namespace pg_ha
