// SPDX-License-Identifier: PostgreSQL
//
// A digest of a page that is equal on a primary and on a standby that has replayed the same WAL.
#pragma once

#include "driver/page_digest.hpp"

namespace pg_ha {

// `is_from_disk`: the page should have a valid checksum. Raises no error, whatever the page contains.
PageDigest digest_of_page(const char *page, std::uint32_t block, bool is_from_disk);

} // namespace pg_ha
