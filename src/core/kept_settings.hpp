// SPDX-License-Identifier: PostgreSQL
//
// What a new primary reports if the cluster's protocol settings differ from its own, and stay so.
#pragma once

#include "configuration.hpp"

#include <string>

namespace pg_ha {

// `own` is the cluster's configuration with this server's settings in it.
std::string kept_settings_text(const Configuration &own, const Configuration &cluster);

} // namespace pg_ha
