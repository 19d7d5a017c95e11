// SPDX-License-Identifier: PostgreSQL
//
// Reads whether a member is marked as damaged. The pages of such a member must never replace those of another.
#pragma once

#include "session.hpp"

namespace pg_ha {
inline namespace client {

// True if the member `name` has the defect data_damaged. Also false if the session cannot read ha_fitness.
inline bool is_marked_as_damaged(Session &session, const std::string &name) {
    const std::optional<std::string> schema = session.schema();
    if (!schema)
        return false;
    const std::optional<Answer> marked = session.try_ask(
        "SELECT FROM " + *schema + "ha_fitness WHERE name = $1 AND 'data_damaged' = ANY (reasons)", {name});
    return marked && marked->rows() > 0;
}

} // namespace client
} // namespace pg_ha
