// SPDX-License-Identifier: PostgreSQL
//
// With an archive, a promotion renames the old timeline's last segment to .partial, unless it has an archive status.
// But a walsender reads the end of a timeline from the next timeline's file, so after two promotions within one segment
// it would report that the WAL was removed. From PostgreSQL 17 on, the renaming also waits for the WAL summarizer.
//
// So the segment is marked as archived first. A restore loses nothing by that: it never reads a .partial file, and the
// new timeline's first segment has the same WAL.
//
// If the promotion does not happen, the segment may still be completed. With archive_mode = on a standby marks it as
// archived anyway. With "always" the mark has to go, so our marks, unlike PostgreSQL's, are not empty.
//
// No object here has a destructor.
#include "last_segment.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "storage/fd.h"
}

#include <cstring>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {

// If the mark cannot be made, PostgreSQL renames the file as usual.
void keep_last_segment_name(TimeLineID timeline, XLogRecPtr end) {
    if (!XLogArchivingActive() || XLogSegmentOffset(end, wal_segment_size) == 0)
        return;
    const XLogSegNo segment = end / static_cast<XLogRecPtr>(wal_segment_size);
    char name[MAXFNAMELEN], path[MAXPGPATH];
    XLogFileName(name, timeline, segment, wal_segment_size);
    XLogFilePath(path, timeline, segment, wal_segment_size);
    if (access(path, F_OK) != 0 || XLogArchiveIsReadyOrDone(name))
        return;
    StatusFilePath(path, name, ".done");
    const int fd = BasicOpenFile(path, O_WRONLY | O_CREAT | O_EXCL);
    if (fd < 0 || ftruncate(fd, 1) != 0)
        ereport(LOG, (errcode_for_file_access(), errmsg("pg_ha: could not create file \"%s\": %m", path)));
    if (fd >= 0)
        close(fd);
}

void forget_kept_segment_names(TimeLineID timeline) {
    if (!XLogArchivingAlways())
        return;
    constexpr const char *marks = XLOGDIR "/archive_status";
    char prefix[MAXFNAMELEN], path[MAXPGPATH];
    snprintf(prefix, sizeof(prefix), "%08X", timeline);
    DIR *directory = AllocateDir(marks);
    while (const dirent *entry = ReadDir(directory, marks)) {
        struct stat mark = {};
        snprintf(path, sizeof(path), "%s/%s", marks, entry->d_name);
        if (strncmp(entry->d_name, prefix, strlen(prefix)) == 0 && stat(path, &mark) == 0 && mark.st_size == 1)
            (void)unlink(path);
    }
    FreeDir(directory);
}

} // namespace pg_ha
