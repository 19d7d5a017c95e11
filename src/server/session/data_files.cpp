// SPDX-License-Identifier: PostgreSQL
//
// The server's part of pg_hactl verify: ha_data_files(), ha_page_digests() and ha_flush_wal().
//
// They read files and take no lock on a relation, so one session covers all databases, and replay never waits. The
// file counts, and not its cached copy, unless that is dirty. A page that is being written can look invalid once.
//
// Nothing here has a destructor, so an ERROR may leave from anywhere.
#include "page_digest.hpp"
#include "shared/compat_buffers.hpp"
#include "shared/shmem.hpp"
#include "shared/wal_files.hpp"

extern "C" {
#include "access/xlog.h"
#include "catalog/catversion.h"
#include "catalog/pg_tablespace_d.h"
#include "common/relpath.h"
#include "fmgr.h"
#include "funcapi.h"
#include "libpq/pqformat.h"
#include "miscadmin.h"
#include "storage/buf_internals.h"
#include "storage/bufmgr.h"
#include "storage/fd.h"
#include "utils/pg_lsn.h"
#include "utils/tuplestore.h"

PG_FUNCTION_INFO_V1(ha_data_files);
PG_FUNCTION_INFO_V1(ha_page_digests);
PG_FUNCTION_INFO_V1(ha_flush_wal);
}

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr uint32 pages_per_read = 32;

struct RelationFile {
    Oid tablespace;
    Oid database;
    Oid filenode;
};

// Such a role can read all of these files with a base backup.
void require_file_reader() {
    if (!superuser() && !has_rolreplication(GetUserId()))
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE), errmsg("permission denied to compare data files"),
                        errhint("Connect as a superuser, or as a role with the REPLICATION attribute.")));
}

bool is_unlogged(const char *path) { return access(psprintf("%s_init", path), F_OK) == 0; }

// InvalidOid unless the name begins with a number. `rest` is set to what follows.
Oid number_in(const char *name, const char **rest) {
    *rest = name + strspn(name, "0123456789");
    return *rest == name ? InvalidOid : atooid(name);
}

// A directory that has been dropped meanwhile has no entries.
template <class Visit> void each_entry(const char *directory, Visit visit) {
    DIR *listing = AllocateDir(directory);
    if (listing == nullptr && (errno == ENOENT || errno == ENOTDIR))
        return;
    while (const dirent *entry = ReadDir(listing, directory)) {
        CHECK_FOR_INTERRUPTS();
        const char *rest = nullptr;
        if (const Oid number = number_in(entry->d_name, &rest); OidIsValid(number))
            visit(number, rest);
    }
    FreeDir(listing);
}

// The main fork ends with its first segment that is not full.
int64 blocks_in(const char *path) {
    int64 blocks = 0;
    for (struct stat file = {}; blocks % RELSEG_SIZE == 0;) {
        const int64 segment = blocks / RELSEG_SIZE;
        const char *name = segment == 0 ? path : psprintf("%s." INT64_FORMAT, path, segment);
        if (stat(name, &file) != 0 || file.st_size < BLCKSZ)
            break;
        blocks += file.st_size / BLCKSZ;
    }
    return blocks;
}

void list_database(ReturnSetInfo *result, Oid tablespace, Oid database) {
    const char *directory = GetDatabasePath(database, tablespace);
    each_entry(directory, [=](Oid filenode, const char *rest) {
        char *path = psprintf("%s/%u", directory, filenode);
        if (*rest == '\0' && !is_unlogged(path)) {
            Datum values[] = {ObjectIdGetDatum(tablespace), ObjectIdGetDatum(database), ObjectIdGetDatum(filenode),
                              Int64GetDatum(blocks_in(path))};
            bool nulls[lengthof(values)] = {};
            tuplestore_putvalues(result->setResult, result->setDesc, values, nulls);
        }
        pfree(path);
    });
}

void list_tablespace(ReturnSetInfo *result, Oid tablespace, const char *directory) {
    each_entry(directory, [=](Oid database, const char *rest) {
        if (*rest == '\0')
            list_database(result, tablespace, database);
    });
}

// Returns false unless shared buffers have a version of the page that is newer than the file.
bool copy_dirty_page(const RelationFile &file, BlockNumber block, char *into) {
    RelationLocator locator = {file.tablespace, file.database, file.filenode};
    BufferTag tag = main_fork_tag(locator, block);
    const uint32 hash = BufTableHashCode(&tag);
    LWLockAcquire(BufMappingPartitionLock(hash), LW_SHARED);
    const int id = BufTableLookup(&tag, hash);
    LWLockRelease(BufMappingPartitionLock(hash));
    if (id < 0 || !buffer_has(id, BM_DIRTY) || !ReadRecentBuffer(locator, MAIN_FORKNUM, block, id + 1))
        return false;
    LockBuffer(id + 1, BUFFER_LOCK_SHARE);
    memcpy(into, BufferGetPage(id + 1), BLCKSZ);
    UnlockReleaseBuffer(id + 1);
    return true;
}

// Returns the number of bytes read, which is 0 for a missing file, or -1 after an I/O error.
ssize_t read_pages(const char *path, BlockNumber first, uint32 count, char *into) {
    char name[MAXPGPATH];
    snprintf(name, sizeof(name), first < RELSEG_SIZE ? "%s" : "%s.%u", path, first / RELSEG_SIZE);
    const int fd = OpenTransientFile(name, O_RDONLY | PG_BINARY);
    if (fd < 0 && errno == ENOENT)
        return 0;
    if (fd < 0)
        ereport(ERROR, (errcode_for_file_access(), errmsg("could not open file \"%s\": %m", name)));
    const ssize_t bytes = pread(fd, into, size_t{count} * BLCKSZ, static_cast<off_t>(first % RELSEG_SIZE) * BLCKSZ);
    CloseTransientFile(fd);
    return bytes;
}

// A hash index grows by writing the last page of its new buckets past shared buffers, before the WAL is flushed. After
// a crash, only this member may have that page, which the metapage does not know.
PageDigest digest_in_file(const RelationFile &file, const char *path, BlockNumber block, const char *page,
                          bool is_from_disk) {
    const PageDigest digest = digest_of_page(page, block, is_from_disk);
    if (digest.kind != PageKind::data || !is_unused_hash_page(page))
        return digest;
    PGAlignedBlock metapage;
    if (!copy_dirty_page(file, 0, metapage.data) && read_pages(path, 0, 1, metapage.data) != BLCKSZ)
        return digest;
    return hash_index_has_page(metapage.data, block) ? digest : PageDigest{PageKind::empty};
}

// Buffers come first. A page that is clean then is in the file afterwards.
void digest_pages(const RelationFile &file, const char *path, BlockNumber first, uint32 count, char *pages,
                  StringInfo out) {
    PageDigest digests[pages_per_read];
    bool is_dirty[pages_per_read] = {};
    for (uint32 i = 0; i < count; i++) {
        is_dirty[i] = copy_dirty_page(file, first + i, pages);
        if (is_dirty[i])
            digests[i] = digest_in_file(file, path, first + i, pages, false);
    }
    const ssize_t bytes = read_pages(path, first, count, pages);
    for (uint32 i = 0; i < count; i++) {
        if (!is_dirty[i] && bytes < 0)
            digests[i] = {PageKind::invalid};
        else if (!is_dirty[i] && bytes >= ssize_t{i + 1} * BLCKSZ)
            digests[i] = digest_in_file(file, path, first + i, pages + size_t{i} * BLCKSZ, true);
        pq_sendbyte(out, static_cast<uint8>(digests[i].kind));
        pq_sendint64(out, digests[i].lsn);
        pq_sendint32(out, digests[i].crc);
    }
}

} // namespace

} // namespace pg_ha

Datum ha_data_files(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_file_reader();
    InitMaterializedSRF(fcinfo, 0);
    auto *result = reinterpret_cast<ReturnSetInfo *>(fcinfo->resultinfo);
    list_database(result, GLOBALTABLESPACE_OID, InvalidOid);
    list_tablespace(result, DEFAULTTABLESPACE_OID, "base");
    each_entry("pg_tblspc", [result](Oid tablespace, const char * /*rest*/) {
        list_tablespace(result, tablespace, psprintf("pg_tblspc/%u/%s", tablespace, TABLESPACE_VERSION_DIRECTORY));
    });
    PG_RETURN_VOID();
}

Datum ha_page_digests(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_file_reader();
    const RelationFile file = {PG_GETARG_OID(0), PG_GETARG_OID(1), PG_GETARG_OID(2)};
    const int64 first = PG_GETARG_INT64(3);
    const int64 count = PG_GETARG_INT32(4);
    if (first < 0 || count < 0 || count > page_digests_max || first > MaxBlockNumber - count)
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid range of blocks"),
                        errhint("One call reads at most %u blocks.", page_digests_max)));
    if ((file.tablespace == GLOBALTABLESPACE_OID) != (file.database == InvalidOid))
        ereport(ERROR, (errcode(ERRCODE_INVALID_PARAMETER_VALUE), errmsg("invalid tablespace or database"),
                        errhint("Pass a row of ha_data_files().")));
    const char *path = psprintf("%s/%u", GetDatabasePath(file.database, file.tablespace), file.filenode);
    if (is_unlogged(path))
        PG_RETURN_NULL();
    char *pages = static_cast<char *>(palloc(size_t{pages_per_read} * BLCKSZ));
    StringInfoData out;
    pq_begintypsend(&out);
    for (int64 block = first; block < first + count;) {
        CHECK_FOR_INTERRUPTS();
        const int64 now = Min(Min(int64{pages_per_read}, first + count - block), RELSEG_SIZE - block % RELSEG_SIZE);
        digest_pages(file, path, static_cast<BlockNumber>(block), static_cast<uint32>(now), pages, &out);
        block += now;
    }
    PG_RETURN_BYTEA_P(pq_endtypsend(&out));
}

Datum ha_flush_wal(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_file_reader();
    if (RecoveryInProgress())
        ereport(ERROR, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("this server is not the primary")));
    const XLogRecPtr end = end_of_last_record();
    XLogFlush(end);
    PG_RETURN_LSN(end);
}
