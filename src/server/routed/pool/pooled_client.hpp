// SPDX-License-Identifier: PostgreSQL
//
// A pooled backend serves one client after another. It shows the current one in logs and views.
#pragma once

#include "shared/sessions.hpp"

namespace pg_ha {

void change_client(const routing::PooledClient &client);

} // namespace pg_ha
