// SPDX-License-Identifier: PostgreSQL
#include "pool_reports.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "miscadmin.h"
}

namespace pg_ha {

namespace {

constexpr int report_reads_max = 64;

char unread_reports[4096];
std::size_t unread_report_bytes = 0;

void store_pool_report(const routing::PoolReport &report) {
    for (SessionSlot &slot : session_slots()) {
        if (pg_atomic_read_u32(&slot.routed_pid) == 0 || !slot.is_pooled || slot.connection != report.backend)
            continue;
        slot.pool = report.figures;
        pg_write_barrier();
        pg_atomic_write_u64(&slot.pool_reported_ns, boot_now_ns());
    }
}

// The process ID is read first, so the report cannot apply to the slot's next session.
void store_untracked(const routing::Untracked &report) {
    for (SessionSlot &slot : session_slots()) {
        const uint32 pid = pg_atomic_read_u32(&slot.routed_pid);
        pg_read_barrier();
        if (pid != 0 && slot.connection == report.backend)
            pg_atomic_write_u32(&slot.untracked_pid, pid);
    }
}

bool store_whole_reports() {
    std::string_view input(unread_reports, unread_report_bytes);
    char type = 0;
    uint32 length = 0;
    for (std::string_view rest = input; routing::decode(rest, type) && routing::decode(rest, length); rest = input) {
        if (type != routing::message_type || length < sizeof(length) || length >= sizeof(unread_reports))
            return false;
        if (input.size() <= length)
            break;
        const std::string_view body = rest.substr(0, length - sizeof(length));
        if (routing::PoolReport report; routing::decode_message(body, report))
            store_pool_report(report);
        if (routing::Untracked report; routing::decode_message(body, report))
            store_untracked(report);
        input.remove_prefix(1 + length);
    }
    memmove(unread_reports, input.data(), unread_report_bytes = input.size());
    return true;
}

} // namespace

bool read_pool_reports() {
    for (int i = 0; i < report_reads_max; i++) {
        MyProcPort->noblock = true;
        const ssize_t count =
            secure_read(MyProcPort, unread_reports + unread_report_bytes, sizeof(unread_reports) - unread_report_bytes);
        MyProcPort->noblock = false;
        if (count <= 0)
            break;
        unread_report_bytes += static_cast<std::size_t>(count);
        if (!store_whole_reports())
            return false;
    }
    return true;
}

} // namespace pg_ha
