// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl events: what has happened, told by every member that can be asked, in one order of time.
#pragma once

#include "client/session.hpp"

namespace pg_ha::cli {

struct EventsOptions {
    Conninfo conninfo;
    std::string since; // as PostgreSQL reads a time or an interval; empty: all
    bool json = false;
};
int run_events(const EventsOptions &options);

} // namespace pg_ha::cli
