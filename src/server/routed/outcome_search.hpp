// SPDX-License-Identifier: PostgreSQL
//
// Finds what became of a connection's unanswered requests, from the marks of commit_marks.hpp. It must never report
// "not committed" unless it has read all WAL in which a mark could be, and has understood every mark in it.
#pragma once

#include "routing/messages.hpp"

namespace pg_ha {

// On the primary, after the connection's backend has exited and all WAL has been flushed. Needs a transaction.
// Raises an error if the WAL has been removed.
routing::Outcome search_outcome(const routing::ConnectionId &connection, std::uint64_t first_request,
                                const routing::Position &from);

} // namespace pg_ha
