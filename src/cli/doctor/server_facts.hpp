// SPDX-License-Identifier: PostgreSQL
//
// Queries one server for the facts that doctor examines. A query that fails is recorded, and the others still run.
#pragma once

#include "checkup.hpp"
#include "client/session.hpp"

namespace pg_ha::cli {

// `members_role` is the role with which members connect to each other. Throws Failure if the session is lost.
ServerFacts read_server_facts(const std::string &name, Session &session, const std::string &members_role);

} // namespace pg_ha::cli
