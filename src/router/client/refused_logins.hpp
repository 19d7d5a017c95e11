// SPDX-License-Identifier: PostgreSQL
//
// The log line and the metric of a refused login. The servers never see some of these logins, and without a router key
// they see only the router's address. Users' filters match the line, so its start must not change.
#pragma once

#include "router/io/stream.hpp"
#include "router/protocol/wire.hpp"
#include "router/session/counters.hpp"

namespace pg_ha::router {

// `parameters` are those of the startup packet, or empty.
void note_refused_login(Counters &counters, const Address &client, std::string_view parameters, const Error &error);

} // namespace pg_ha::router
