// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl haproxy: a configuration for HAProxy, made of the member list.
#pragma once

#include "client/session.hpp"

#include <string>

namespace pg_ha::cli {

struct HaproxyOptions {
    Conninfo conninfo;
    bool https = false;
};
int run_haproxy(const HaproxyOptions &options);

// members: rows of ha_members.  Throws Failure if a member answers no checks.
std::string haproxy_configuration(const Answer &members, bool https);

} // namespace pg_ha::cli
