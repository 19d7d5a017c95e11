// SPDX-License-Identifier: PostgreSQL
//
// Finds out on the primary which extensions, libraries and locales the databases use.
#pragma once

#include "shared/hook_arguments.hpp"

namespace pg_ha {

// For hooks.cpp: sessions report the DDL that may change the result.
void note_catalog_change(ObjectAccessType access, Oid catalog, Oid object);
void request_scan_at_commit(XactEvent event);

// One step of the manager worker. Returns how many milliseconds may pass until the next one.
long scan_catalogs();

} // namespace pg_ha
