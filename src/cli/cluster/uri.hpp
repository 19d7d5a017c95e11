// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl uri: connection strings for libpq and what is built on it, made of the member list.
#pragma once

#include "client/session.hpp"

#include <string>

namespace pg_ha::cli {

struct UriOptions {
    Conninfo conninfo;
    bool json = false;
};
int run_uri(const UriOptions &options);

struct Uris {
    std::string writes, reads;
};
// members: rows of ha_members.  libpq: the version that shall understand them, such as 150020.
Uris client_uris(const Answer &members, int libpq);

} // namespace pg_ha::cli
