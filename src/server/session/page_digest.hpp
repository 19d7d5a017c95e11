// SPDX-License-Identifier: PostgreSQL
//
// A digest of a page that is equal on a primary and on a standby that has replayed the same WAL.
#pragma once

#include "driver/page_digest.hpp"

namespace pg_ha {

// `is_from_disk`: the page should have a valid checksum. Raises no error, whatever the page contains.
PageDigest digest_of_page(const char *page, std::uint32_t block, bool is_from_disk);

// True for a freed overflow page of a hash index, and for the page that reserves its new buckets.
bool is_unused_hash_page(const char *page);

// False if the index has never written this block, according to its metapage.
bool hash_index_has_page(const char *metapage, std::uint32_t block);

} // namespace pg_ha
