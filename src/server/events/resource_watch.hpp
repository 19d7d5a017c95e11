// SPDX-License-Identifier: PostgreSQL
//
// Measures this server's resource report every 2 s, and records the samples of the page's charts.
#pragma once

namespace pg_ha {

// Measures if that is due. Returns the time until the next call, in ms.
long watch_resources();

} // namespace pg_ha
