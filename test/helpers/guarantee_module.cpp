// SPDX-License-Identifier: PostgreSQL
//
// Linked with the objects of pg_ha.so for router/guarantee.pl, so that sessions with and without the guarantee share a
// server. Nothing installs it.
//
// ha_bench_guarantee(false) makes the backend treat its router as an ordinary client: it writes no commit mark, and
// neither tracks nor reports the session's state. With either argument, the backend logs its TCP segments at its exit.
#include "routed/link/link.hpp"

extern "C" {
#include "fmgr.h"
#undef ENABLE_GSS // libpq/libpq-be.h would need the Kerberos headers
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "storage/ipc.h"

PG_FUNCTION_INFO_V1(ha_bench_guarantee);
}

#include <cstdint>

namespace {

// The start of the kernel's tcp_info. The C library's declaration ends before these counters.
struct SegmentCounters {
    char earlier_fields[152];
    std::uint32_t data_segments_in;
    std::uint32_t data_segments_out;
};

void log_segments(int /*status*/, Datum /*argument*/) {
    SegmentCounters counters{};
    socklen_t size = sizeof(counters);
    if (getsockopt(MyProcPort->sock, IPPROTO_TCP, TCP_INFO, &counters, &size) == 0)
        elog(LOG, "TCP segments with data: %u in, %u out", counters.data_segments_in, counters.data_segments_out);
}

} // namespace

Datum ha_bench_guarantee(PG_FUNCTION_ARGS) {
    if (!pg_ha::routed.active)
        elog(ERROR, "the session does not come from a router");
    pg_ha::routed.active = PG_GETARG_BOOL(0);
    on_proc_exit(log_segments, 0);
    PG_RETURN_VOID();
}
