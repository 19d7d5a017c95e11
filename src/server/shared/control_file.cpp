// SPDX-License-Identifier: PostgreSQL
//
// Must never record a state that PostgreSQL would not record for the same data files.
// No object here has a destructor.
#include "control_file.hpp"

#include "compat.hpp"
#include "compat_buffers.hpp"
#include "shmem.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogrecovery.h"
#include "common/controldata_utils.h"
#include "miscadmin.h"
#include "postmaster/bgwriter.h"
#include "storage/lwlock.h"
#include "storage/shmem.h"
}

#include <utility>

namespace pg_ha {

namespace {

// Either amount takes a checkpoint some tens of milliseconds.
constexpr int cheap_checkpoint_buffers = 1024;
constexpr XLogRecPtr cheap_checkpoint_wal = XLogRecPtr{32} * 1024 * 1024;

ControlFileData *control_file = nullptr;

bool has_many_dirty_buffers() {
    int dirty = 0;
    for (int i = 0; i < NBuffers && dirty <= cheap_checkpoint_buffers; i++)
        dirty += buffer_has(i, BM_DIRTY) ? 1 : 0;
    return dirty > cheap_checkpoint_buffers;
}

bool has_custom_resource_manager() {
    for (int id = RM_MIN_CUSTOM_ID; id <= RM_MAX_CUSTOM_ID; id++)
        if (RmgrIdExists(static_cast<RmgrId>(id)))
            return true;
    return false;
}

// A process that writes a buffer may hold the lock for one flush. The node worker must not wait for a disk that hangs.
bool lock_control_file() {
    constexpr int timeout_ms = 500;
    for (int waited_ms = 0; !LWLockConditionalAcquire(ControlFileLock, LW_EXCLUSIVE); pg_usleep(1000))
        if (++waited_ms > timeout_ms)
            return false;
    return true;
}

} // namespace

void find_control_file() {
    bool found = false;
    control_file = static_cast<ControlFileData *>(ShmemInitStruct("Control File", sizeof(ControlFileData), &found));
    if (!found)
        elog(FATAL, "pg_ha: could not find the control file in shared memory");
}

void note_checkpoints(XLogReaderState *record) {
    const uint8 kind = XLogRecGetInfo(record) & ~XLR_INFO_MASK;
    if (kind == XLOG_CHECKPOINT_ONLINE || kind == XLOG_CHECKPOINT_SHUTDOWN) {
        CheckPoint checkpoint;
        memcpy(&checkpoint, XLogRecGetData(record), sizeof(checkpoint));
        pg_atomic_write_u64(&shared->replayed_checkpoint_end, record->EndRecPtr);
        pg_atomic_write_u64(&shared->replayed_checkpoint_redo, checkpoint.redo);
    }
}

// Only the record of a shutdown checkpoint begins at its redo position. No other record fits between the two page
// headers.
bool is_end_of_shutdown_checkpoint(XLogRecPtr end) {
    const XLogRecPtr redo = Max(replayed_checkpoint_redo(), checkpoint_redo());
    const uint64 bytes = MAXALIGN(SizeOfXLogRecord + SizeOfXLogRecordDataHeaderShort + sizeof(CheckPoint));
    return end > redo && end - redo <= bytes + (redo % XLOG_BLCKSZ + bytes > XLOG_BLCKSZ ? SizeOfXLogLongPHD : 0);
}

ControlFileData *shared_control_file() { return control_file; }

XLogRecPtr replayed_checkpoint_redo() { return pg_atomic_read_u64(&shared->replayed_checkpoint_redo); }

XLogRecPtr replayed_checkpoint_end() { return pg_atomic_read_u64(&shared->replayed_checkpoint_end); }

XLogRecPtr checkpoint_redo() { return control_file->checkPointCopy.redo; }

bool lacks_restartpoint() { return replayed_checkpoint_redo() > checkpoint_redo(); }

// The WAL stands for the pages that were evicted, and still have to be synced.
bool checkpoint_is_cheap(XLogRecPtr redo) {
    return GetXLogInsertRecPtr() - redo <= cheap_checkpoint_wal && !has_many_dirty_buffers();
}

// The checkpointer can use a record only after its replay has finished.
void hurry_restartpoint() {
    static XLogRecPtr requested = InvalidXLogRecPtr;
    const XLogRecPtr end = replayed_checkpoint_end();
    if (RecoveryInProgress() && lacks_restartpoint() && GetXLogReplayRecPtr(nullptr) >= end &&
        std::exchange(requested, end) != end)
        RequestCheckpoint(CHECKPOINT_FAST);
}

void hurry_checkpoint_for_rewind() {
    if (!RecoveryInProgress() && control_file->checkPointCopy.ThisTimeLineID != GetWALInsertionTimeLine())
        RequestCheckpoint(CHECKPOINT_FAST);
}

// Without a newer checkpoint record, CreateRestartPoint() flushes no buffer either, and writes these same fields. With
// one, a rewind might begin its replay there, and the changes before it would be lost with the buffers.
void mark_shut_down_in_recovery(XLogRecPtr end) {
    // Single-user recovery finds what cannot be rewound: another library's records, and hint bits without WAL.
    if (has_custom_resource_manager() || !XLogHintBitIsNeeded())
        return;
    TimeLineID timeline = 0;
    if (GetXLogReplayRecPtr(&timeline) != end || !lock_control_file())
        return;
    const bool is_consistent = control_file->state == DB_IN_ARCHIVE_RECOVERY && control_file->minRecoveryPoint <= end &&
                               control_file->backupStartPoint == InvalidXLogRecPtr;
    if (is_consistent && !lacks_restartpoint()) {
        control_file->minRecoveryPoint = end;
        control_file->minRecoveryPointTLI = timeline;
        control_file->state = DB_SHUTDOWNED_IN_RECOVERY;
        update_controlfile(DataDir, control_file, true);
    }
    LWLockRelease(ControlFileLock);
}

} // namespace pg_ha
