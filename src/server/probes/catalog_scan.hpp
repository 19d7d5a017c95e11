// SPDX-License-Identifier: PostgreSQL
//
// Finds out on the primary which extensions, libraries and locales the databases use.
#pragma once

namespace pg_ha {

// Makes sessions report the DDL that may change the result.
void catalog_changes_install();

// One step of the manager worker. Returns how many milliseconds may pass until the next one.
long scan_catalogs();

} // namespace pg_ha
