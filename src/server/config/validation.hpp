// SPDX-License-Identifier: PostgreSQL
//
// Every live data member validates a change before it is stored.
//
// Validation loads the libraries and reads the files that a change names, so only a superuser may cause it. The
// primary calls each member as the replication role. The member then asks the primary, at the address that it knows
// itself, whether a superuser's session has proposed exactly these bytes.
#pragma once

#include "content.hpp"

namespace pg_ha::config {

// On the primary, with the store locked. Throws a Refusal, and sends warnings to the client.
void validate_everywhere(const Content &before, const Content &content);

// The two requests of that exchange.
std::string answer_validate(const std::string &proposal);
std::string answer_confirm(const std::string &proposal);

// After that validation: the changed settings for which some member needs a restart, or may need one because it does
// not answer. The second function is a member's answer.
Fields settings_needing_restart(const Content &before, const Content &content);
std::string answer_restarts(const std::string &request);

// In the config worker, for a version that was stored while this member was away. The caller holds the FilesLock.
void validate_unless_done(const Content &content);

} // namespace pg_ha::config
