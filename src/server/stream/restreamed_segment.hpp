// SPDX-License-Identifier: PostgreSQL
//
// Keeps a segment that the walreceiver streams a second time from being archived a second time.
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
}

namespace pg_ha {

// The stream begins at `start`, although recovery has requested it from `requested`.
void restream_begins(TimeLineID timeline, XLogRecPtr start, XLogRecPtr requested);

// Call it with each result of walrcv_receive(), before the walreceiver processes that result.
void restream_received(const char *message, int length);

} // namespace pg_ha
