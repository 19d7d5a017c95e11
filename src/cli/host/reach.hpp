// SPDX-License-Identifier: PostgreSQL
//
// Whether somebody listens at an address, as seen from this host.
#pragma once

#include "core/configuration.hpp"

#include <string>

namespace pg_ha::cli {

std::string why_unreachable(const Endpoint &endpoint); // empty: it can be reached

} // namespace pg_ha::cli
