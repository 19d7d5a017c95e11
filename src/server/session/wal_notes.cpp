// SPDX-License-Identifier: PostgreSQL
#include "wal_notes.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xloginsert.h"
#include "catalog/pg_control.h"
#include "miscadmin.h"
}

namespace pg_ha {

namespace {

// Commit marks and reservations have other prefixes.
struct TableLockNote {
    char prefix[4] = {'h', 'a', 'L', '1'};
    Oid database = MyDatabaseId;

    [[nodiscard]] std::string_view bytes() const { return {reinterpret_cast<const char *>(this), sizeof(*this)}; }
};

} // namespace

XLogRecPtr write_note(std::string_view content) {
    const XLogRecPtr own_wal_end = XactLastRecEnd;
    XLogBeginInsert();
    XLogRegisterData(const_cast<char *>(content.data()), static_cast<int>(content.size()));
    const XLogRecPtr end = XLogInsert(RM_XLOG_ID, XLOG_NOOP);
    XactLastRecEnd = own_wal_end;
    return end;
}

void note_table_lock(LOCKMODE mode) {
    if (mode >= ShareLock && mode < AccessExclusiveLock)
        (void)write_note(TableLockNote().bytes());
}

bool is_note_of_table_lock(XLogReaderState *reader) {
    return XLogRecGetRmid(reader) == RM_XLOG_ID && (XLogRecGetInfo(reader) & ~XLR_INFO_MASK) == XLOG_NOOP &&
           std::string_view(XLogRecGetData(reader), XLogRecGetDataLen(reader)).starts_with(TableLockNote().bytes());
}

} // namespace pg_ha
