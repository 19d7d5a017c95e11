// SPDX-License-Identifier: PostgreSQL
//
// A member's defects in words, which are the same in the server's verdict and in the messages of pg_hactl.
#pragma once

#include <string>

namespace pg_ha {

// Without a subject, such as: has paused replay (replay_paused)
inline std::string defects_in_words(const std::string &detail, const std::string &codes, bool can_serve,
                                    bool is_unfit_standby) {
    const std::string text = detail + " (" + codes + ")";
    if (is_unfit_standby)
        return text + (can_serve ? "; it is" : "; it cannot serve clients and is") + " unfit for promotion";
    return text + (can_serve ? "" : "; it cannot serve clients");
}

} // namespace pg_ha
