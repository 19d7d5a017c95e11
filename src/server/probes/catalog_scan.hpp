// SPDX-License-Identifier: PostgreSQL
//
// The schema check (docs/health.md): each member lists the requirements in its own catalogs, and tries them.
#pragma once

#include "shared/hook_arguments.hpp"

struct XLogReaderState;

namespace pg_ha {

// For hooks.cpp.
void wait_for_scanner(ObjectAccessType access, Oid catalog, Oid object);
void request_scan_at_commit(XactEvent event);
void request_scan_after_replay(XLogReaderState *record);

// For the node worker, while WAL replay waits for a session: ends the scanner if it could be that session.
void interrupt_catalog_scan();

// One step of the manager worker. Returns how many milliseconds may pass until the next one.
long scan_catalogs();

} // namespace pg_ha
