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

enum class PageVerdict { right, wrong, undecided };

// Judges one of the members' `copies` of a page. How many members have a copy is no evidence, because one may be a
// clone of another. Neither is a member's role, nor an LSN above `lsn_limit`.
PageVerdict judge_page(const PageDigest &page, const std::vector<PageDigest> &copies, std::uint64_t lsn_limit);

// A phrase such as "is zeros".
const char *describe_wrong_page(const PageDigest &page);

} // namespace pg_ha::cli
