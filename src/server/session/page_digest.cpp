// SPDX-License-Identifier: PostgreSQL
//
// Hint bits and unused space differ between members. The masks of wal_consistency_checking remove them. The special
// space shows which mask applies, so no catalog is needed. Of any other kind of page, only the LSN is compared.
#include "page_digest.hpp"

extern "C" {
#include "postgres.h"

#include "access/hash.h"
#include "access/rmgr.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "port/pg_crc32c.h"
#include "storage/bufpage.h"
#include "storage/checksum.h"
}

#include <optional>

namespace pg_ha {

namespace {

// The last two bytes of an index page. See the *_PAGE_ID constants of the access methods.
constexpr uint16 btree_cycle_id_max = 0xFF7F;
constexpr uint16 hash_page_id = 0xFF80;
constexpr uint16 gist_page_id = 0xFF81;
constexpr uint16 spgist_page_id = 0xFF82;
constexpr uint16 first_brin_page_type = 0xF091;
constexpr uint16 last_brin_page_type = 0xF093;
constexpr uint16 gin_flags_max = 0xFF;
constexpr uint32 sequence_magic = 0x1717;

// A mask follows line pointers without a check. Their offset and length have 15 bits each, so they stay in here.
alignas(MAXIMUM_ALIGNOF) char masked_page[(2 << 15) + BLCKSZ];

std::optional<RmgrId> resource_manager_of(const char *page, uint32 block) {
    const uint16 special = reinterpret_cast<const PageHeaderData *>(page)->pd_special;
    uint16 id = 0;
    memcpy(&id, page + BLCKSZ - sizeof(id), sizeof(id));
    if (special == BLCKSZ)
        return RM_HEAP_ID;
    if (special == BLCKSZ - 16) {
        if (id == hash_page_id)
            return RM_HASH_ID;
        if (id == gist_page_id)
            return RM_GIST_ID;
        return id <= btree_cycle_id_max ? std::optional<RmgrId>(RM_BTREE_ID) : std::nullopt;
    }
    if (special != BLCKSZ - 8)
        return std::nullopt;
    // A sequence and the metapage of SP-GiST change without WAL.
    if (memcmp(page + special, &sequence_magic, sizeof(sequence_magic)) == 0)
        return std::nullopt;
    if (id == spgist_page_id && block != 0)
        return RM_SPGIST_ID;
    if (id >= first_brin_page_type && id <= last_brin_page_type)
        return RM_BRIN_ID;
    return id <= gin_flags_max ? std::optional<RmgrId>(RM_GIN_ID) : std::nullopt;
}

bool has_valid_header(const PageHeaderData &header) {
    return (header.pd_flags & ~PD_VALID_FLAG_BITS) == 0 && header.pd_lower >= SizeOfPageHeaderData &&
           header.pd_lower <= header.pd_upper && header.pd_upper <= header.pd_special && header.pd_special <= BLCKSZ &&
           header.pd_special == MAXALIGN(header.pd_special);
}

// Returns the LH_*_PAGE type of a hash index's page, and nothing for any other page.
std::optional<int> hash_page_type(const char *page) {
    HashPageOpaqueData opaque = {};
    memcpy(&opaque, page + BLCKSZ - sizeof(opaque), sizeof(opaque));
    if (resource_manager_of(page, 0) != RM_HASH_ID)
        return std::nullopt;
    return opaque.hasho_flag & LH_PAGE_TYPE;
}

} // namespace

bool is_unused_hash_page(const char *page) { return hash_page_type(page) == LH_UNUSED_PAGE; }

// The blocks are the metapage, and for each split point its buckets and then its overflow pages. Of the buckets that
// the newest split point has not used yet, only the last one has a page.
bool hash_index_has_page(const char *metapage, std::uint32_t block) {
    HashMetaPageData meta = {};
    memcpy(&meta, metapage + MAXALIGN(SizeOfPageHeaderData), sizeof(meta));
    const uint32 split_point = meta.hashm_ovflpoint;
    // A damaged metapage excuses nothing.
    if (hash_page_type(metapage) != LH_META_PAGE || split_point == 0 || split_point >= HASH_MAX_SPLITPOINTS)
        return true;
    const uint64 buckets = _hash_get_totalbuckets(split_point);
    const uint64 earlier_overflow_pages = meta.hashm_spares[split_point - 1];
    const uint64 last_used_bucket = 1 + earlier_overflow_pages + meta.hashm_maxbucket;
    const uint64 last_bucket = earlier_overflow_pages + buckets;
    const uint64 last_block = meta.hashm_spares[split_point] + buckets;
    return block <= last_used_bucket || (block >= last_bucket && block <= last_block);
}

PageDigest digest_of_page(const char *page, std::uint32_t block, bool is_from_disk) {
    memcpy(masked_page, page, BLCKSZ);
    const PageHeaderData &header = *reinterpret_cast<const PageHeaderData *>(masked_page);
    if (header.pd_upper == 0)
        return {page[0] == 0 && memcmp(page, page + 1, BLCKSZ - 1) == 0 ? PageKind::empty : PageKind::invalid};
    if (!has_valid_header(header) ||
        (is_from_disk && DataChecksumsEnabled() && pg_checksum_page(masked_page, block) != header.pd_checksum))
        return {PageKind::invalid};
    const XLogRecPtr lsn = PageGetLSN(masked_page);
    if (lsn == InvalidXLogRecPtr && header.pd_lower == SizeOfPageHeaderData && header.pd_special == BLCKSZ)
        return {PageKind::empty};

    pg_crc32c crc = 0;
    INIT_CRC32C(crc);
    if (const std::optional<RmgrId> manager = resource_manager_of(page, block)) {
        GetRmgr(*manager).rm_mask(masked_page, block);
        COMP_CRC32C(crc, masked_page, BLCKSZ);
    } else {
        COMP_CRC32C(crc, &lsn, sizeof(lsn));
    }
    FIN_CRC32C(crc);
    return {PageKind::data, lsn, crc};
}

} // namespace pg_ha
