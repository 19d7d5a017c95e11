// SPDX-License-Identifier: PostgreSQL
//
// pg_rewind copies every file that its source lists in pg_wal, also old and recycled segments. The member has the WAL
// before the fork, and streams the rest. So its session names what it has, and this file shortens the list. It
// also omits the contents of directories such as log, whose copies the member would only discard.
//
// Must never change the result of another session. No object here has a destructor.
#include "rewind_source.hpp"

#include "driver/rejoin_journal.hpp"
#include "member/replacement.hpp"
#include "member/watermark_block.hpp"
#include "shared/compat.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "catalog/catversion.h"
#include "catalog/pg_type.h"
#include "common/relpath.h"
#include "executor/executor.h"
#include "utils/builtins.h"
#include "utils/guc.h"
}

#include <algorithm>
#include <array>
#include <string_view>

namespace pg_ha {

namespace {

char *own_segments = nullptr;

// The member has the segments from `first` to the one before `with_fork`.
struct OwnSegments {
    unsigned long long first = 0;
    unsigned long long with_fork = 0;
};

// The segment with the fork differs from the member's. Older ones that the archive lacks may be missing there, and it
// has to archive them if it becomes the primary.
bool is_needed(const char *segment_name, OwnSegments own) {
    TimeLineID timeline = 0;
    XLogSegNo number = 0;
    XLogFromFileName(segment_name, &timeline, &number, wal_segment_size);
    return number == own.with_fork || (number < own.first && XLogArchiveIsReady(segment_name));
}

bool is_in_foreign_directory(std::string_view path) {
    const std::string_view top = path.substr(0, path.find('/'));
    return top != path && top != "global" &&
           std::count(data_subdirectories.begin(), data_subdirectories.end(), top) == 0;
}

// The path is pg_tblspc/OID/NAME. If lost+found were omitted, pg_rewind would remove the member's.
bool is_beside_tablespace(std::string_view path) {
    constexpr std::string_view links = "pg_tblspc/";
    const std::size_t oid_end = path.find('/', links.size());
    if (!path.starts_with(links) || oid_end == std::string_view::npos)
        return false;
    path.remove_prefix(oid_end + 1);
    return path != "lost+found" && path.substr(0, path.find('/')) != TABLESPACE_VERSION_DIRECTORY;
}

// The path is pg_wal/NAME. A directory there stays in the list, or pg_rewind would remove the member's.
bool is_beside_wal(const char *path, bool is_directory) {
    const char *name = path + strlen(XLOGDIR "/");
    if (const std::string_view inner = name; inner.find('/') != std::string_view::npos)
        return !inner.starts_with("archive_status/") && !inner.starts_with("summaries/");
    return !is_directory && strspn(name, "0123456789ABCDEF") != XLOG_FNAME_LEN && !IsTLHistoryFileName(name) &&
           strcmp(path, watermark_path) != 0;
}

// A segment's archive status, and its other files with a suffix, share its fate.
bool is_omitted(const char *path, bool is_directory, OwnSegments own) {
    if (std::string_view(path).starts_with(".s.PGSQL.")) // pg_rewind would fail to read the socket
        return true;
    if (!std::string_view(path).starts_with(XLOGDIR "/"))
        return is_in_foreign_directory(path) || is_beside_tablespace(path);
    if (is_beside_wal(path, is_directory))
        return true;
    std::array<char, MAXFNAMELEN> name = {};
    strlcpy(name.data(), strrchr(path, '/') + 1, name.size());
    name[strcspn(name.data(), ".")] = '\0';
    return IsXLogFileName(name.data()) && !is_needed(name.data(), own);
}

struct FileListFilter {
    DestReceiver receiver;
    DestReceiver *client;
    OwnSegments own;
};

FileListFilter *filter_of(DestReceiver *self) { return reinterpret_cast<FileListFilter *>(self); }

bool pass_file(TupleTableSlot *row, DestReceiver *self) {
    const FileListFilter *filter = filter_of(self);
    bool is_null = false;
    const bool is_directory = DatumGetBool(slot_getattr(row, 3, &is_null));
    const Datum path = slot_getattr(row, 1, &is_null);
    if (!is_null && is_omitted(TextDatumGetCString(path), is_directory, filter->own))
        return true;
    return filter->client->receiveSlot(row, filter->client);
}

void begin_list(DestReceiver *self, int operation, TupleDesc columns) {
    filter_of(self)->client->rStartup(filter_of(self)->client, operation, columns);
}

void end_list(DestReceiver *self) { filter_of(self)->client->rShutdown(filter_of(self)->client); }

// The file list is the one result of pg_rewind whose third column is a boolean.
bool is_file_list(const QueryDesc *query) {
    const TupleDescData *columns = query->tupDesc;
    return query->dest->mydest == DestRemote && columns != nullptr && columns->natts >= 3 &&
           TupleDescAttr(query->tupDesc, 0)->atttypid == TEXTOID &&
           TupleDescAttr(query->tupDesc, 2)->atttypid == BOOLOID;
}

} // namespace

void rewind_source_install() {
    DefineCustomStringVariable(own_segments_setting, "The WAL segments that the target of pg_rewind has.", nullptr,
                               &own_segments, "", PGC_BACKEND,
                               GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE | GUC_DISALLOW_IN_FILE, nullptr, nullptr, nullptr);
}

[[gnu::hot]] void filter_file_list(QueryDesc *query) {
    OwnSegments own;
    if (own_segments[0] == '\0' || !is_file_list(query) ||
        sscanf(own_segments, "%llu-%llu", &own.first, &own.with_fork) != 2)
        return;
    auto *filter =
        static_cast<FileListFilter *>(MemoryContextAlloc(query->estate->es_query_cxt, sizeof(FileListFilter)));
    *filter = {{pass_file, begin_list, end_list, nullptr, DestRemote}, query->dest, own};
    query->dest = &filter->receiver;
}

} // namespace pg_ha
