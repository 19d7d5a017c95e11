// SPDX-License-Identifier: PostgreSQL
//
// Makes replay wait before a WAL record that would end the server.
#pragma once

namespace pg_ha {

void replay_waits_install(); // from _PG_init

} // namespace pg_ha
