// SPDX-License-Identifier: PostgreSQL
#include "page_comparison.hpp"

#include <algorithm>
#include <charconv>

namespace pg_ha::cli {

namespace {

std::uint64_t hex_number(std::string_view digits) {
    std::uint64_t value = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), value, 16);
    return value;
}

// A relation is extended without WAL, so a standby may lack the primary's empty pages.
bool has_no_content(const PageDigest &page) { return page.kind == PageKind::missing || page.kind == PageKind::empty; }

} // namespace

std::vector<PageDigest> parse_page_digests(std::string_view hex) {
    std::vector<PageDigest> digests;
    for (; hex.size() >= 2 * page_digest_bytes; hex.remove_prefix(2 * page_digest_bytes)) {
        const std::uint64_t kind = hex_number(hex.substr(0, 2));
        digests.push_back(
            {kind <= static_cast<unsigned>(PageKind::data) ? static_cast<PageKind>(kind) : PageKind::invalid,
             hex_number(hex.substr(2, 16)), static_cast<std::uint32_t>(hex_number(hex.substr(18, 8)))});
    }
    return digests;
}

bool have_same_content(const PageDigest &one, const PageDigest &other) {
    if (one.kind == PageKind::data && other.kind == PageKind::data)
        return one.crc == other.crc;
    return has_no_content(one) && has_no_content(other);
}

bool is_consistent(const PageReadings &page) {
    const auto &[before, standby, after] = page;
    if (have_same_content(before, standby) || have_same_content(after, standby))
        return true;
    // The page keeps changing, and replay has just written it. It began with a full image since the last checkpoint.
    return standby.kind == PageKind::data && before.kind != PageKind::invalid && before.lsn < standby.lsn &&
           standby.lsn < after.lsn;
}

PageVerdict judge_page(const PageDigest &page, const std::vector<PageDigest> &copies, std::uint64_t lsn_limit) {
    const auto is_better = [lsn_limit](const PageDigest &one, const PageDigest &other) {
        if (one.kind != PageKind::data || have_same_content(one, other))
            return false;
        return other.kind != PageKind::data || (other.lsn < one.lsn && one.lsn <= lsn_limit);
    };
    if (page.kind == PageKind::invalid)
        return PageVerdict::wrong;
    if (std::ranges::any_of(copies, [&](const PageDigest &copy) { return is_better(copy, page); }))
        return PageVerdict::wrong;
    const auto yields = [&](const PageDigest &copy) { return have_same_content(page, copy) || is_better(page, copy); };
    return std::ranges::all_of(copies, yields) ? PageVerdict::right : PageVerdict::undecided;
}

const char *describe_wrong_page(const PageDigest &page) {
    switch (page.kind) {
    case PageKind::missing:
        return "is missing";
    case PageKind::empty:
        return "is zeros";
    case PageKind::invalid:
        return "is invalid or unreadable";
    case PageKind::data:
        break;
    }
    return "has other content";
}

} // namespace pg_ha::cli
