// SPDX-License-Identifier: PostgreSQL
//
// The defaults of pg_ha.node_name and pg_ha.advertise_address, so that all hosts can have the same postgresql.conf.
// They apply only outside a cluster. ha_bootstrap() and ha_join() store them, so a member survives a new host name.
#pragma once

namespace pg_ha {

void set_default_identity(); // from _PG_init

// Writes the defaults that are in use to postgresql.auto.conf. It may raise an ERROR.
void store_default_identity();

// Raises an ERROR if this setting for listening was forgotten on a server that relies on the default address.
void require_listening(const char *action, const char *setting);

} // namespace pg_ha
