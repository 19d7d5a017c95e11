// SPDX-License-Identifier: PostgreSQL
//
// What a member and a follower share of the request for a rejoin. Both functions throw std::runtime_error.
#pragma once

#include "core/event.hpp"
#include "driver/rejoin_journal.hpp"

namespace pg_ha {

// When the next attempt may be made: right away, or some time after one that was given up by this server.
Duration rejoin_pause(bool clone, Term term);

// A request for this postmaster, or with restart_after_crash off for the next one, without the logins.
// `clone` says why a rewind is of no use, or is empty.
RejoinJournal new_rejoin_journal(const Rejoin &rejoin, const std::string &clone);

} // namespace pg_ha
