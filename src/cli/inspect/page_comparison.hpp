// SPDX-License-Identifier: PostgreSQL
//
// The rules by which pg_hactl verify compares one page of several members, while the primary may change it. Pure.
#pragma once

#include "driver/page_digest.hpp"

#include <string_view>
#include <vector>

namespace pg_ha::cli {

// From the result of ha_page_digests() in hexadecimal digits.
std::vector<PageDigest> parse_page_digests(std::string_view hex);

bool have_same_content(const PageDigest &one, const PageDigest &other);

// Three readings in this order, with the standby's after it has replayed all WAL of the first one.
struct PageReadings {
    PageDigest primary_before;
    PageDigest standby;
    PageDigest primary_after;
};

// False if the standby's page cannot be a version of the primary's. The file must be one that counts.
bool is_consistent(const PageReadings &page);

// For a page that is not consistent: whether the primary's is the wrong one.
bool is_primary_wrong(const PageDigest &primary, const std::vector<PageDigest> &standbys);

// A phrase such as "is zeros".
const char *describe_wrong_page(const PageDigest &page);

} // namespace pg_ha::cli
