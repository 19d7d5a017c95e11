// SPDX-License-Identifier: PostgreSQL
#include "cli/inspect/page_comparison.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {
namespace {

constexpr PageDigest missing_page{PageKind::missing};
constexpr PageDigest zero_page{PageKind::empty};
constexpr PageDigest invalid_page{PageKind::invalid};

constexpr PageDigest page_at(std::uint32_t lsn) { return {PageKind::data, lsn, lsn}; }

TEST(PageComparison, ParsesDigests) {
    const std::vector<PageDigest> expected = {{PageKind::data, 0x100000002, 0xdeadbeef}, invalid_page};
    EXPECT_EQ(parse_page_digests("030000000100000002deadbeef"
                                 "09000000000000000000000000"),
              expected);
}

TEST(PageComparison, AcceptsOnlyVersionsOfThePrimarysPage) {
    EXPECT_TRUE(is_consistent({page_at(10), page_at(10), page_at(30)}));
    EXPECT_TRUE(is_consistent({page_at(10), page_at(20), page_at(30)}));
    EXPECT_TRUE(is_consistent({page_at(10), missing_page, missing_page}));
    EXPECT_TRUE(is_consistent({zero_page, missing_page, zero_page}));
    EXPECT_FALSE(is_consistent({page_at(10), page_at(5), page_at(30)}));
    EXPECT_FALSE(is_consistent({page_at(10), page_at(40), page_at(30)}));
    EXPECT_FALSE(is_consistent({page_at(10), {PageKind::data, 10, 99}, page_at(10)}));
    EXPECT_FALSE(is_consistent({page_at(10), zero_page, page_at(30)}));
    EXPECT_FALSE(is_consistent({invalid_page, page_at(5), page_at(30)}));
    EXPECT_FALSE(is_consistent({invalid_page, invalid_page, invalid_page}));
}

// initdb writes such pages, and so does a load with wal_level = minimal. GiST gives them the LSN 1.
TEST(PageComparison, APageWithoutWalMustNotBeMissing) {
    EXPECT_FALSE(is_consistent({page_at(0), missing_page, page_at(0)}));
    EXPECT_FALSE(is_consistent({page_at(1), missing_page, page_at(1)}));
    EXPECT_FALSE(is_consistent({missing_page, page_at(0), missing_page}));
    EXPECT_FALSE(is_consistent({missing_page, page_at(10), missing_page}));
    EXPECT_FALSE(is_consistent({page_at(0), zero_page, page_at(0)}));
}

// Returns a letter for each copy: right, wrong or undecided. The WAL ends at 100.
std::string page_verdicts(const std::vector<PageDigest> &copies) {
    std::string letters;
    for (const PageDigest &page : copies)
        letters += "rwu"[static_cast<int>(judge_page(page, copies, 100))];
    return letters;
}

TEST(PageComparison, EvidenceCountsAgainstAnyMajority) {
    EXPECT_EQ(page_verdicts({zero_page, page_at(10), zero_page}), "wrw");
    EXPECT_EQ(page_verdicts({missing_page, page_at(0), missing_page}), "wrw");
    EXPECT_EQ(page_verdicts({page_at(5), page_at(10), page_at(5)}), "wrw");
    EXPECT_EQ(page_verdicts({page_at(10), page_at(5), page_at(5)}), "rww");
    EXPECT_EQ(page_verdicts({invalid_page, page_at(5), zero_page}), "wrw");
    EXPECT_EQ(page_verdicts({invalid_page, invalid_page}), "ww");
}

TEST(PageComparison, BlamesNoMemberWithoutEvidence) {
    constexpr PageDigest other{PageKind::data, 10, 99};
    EXPECT_EQ(page_verdicts({page_at(10), other}), "uu");
    EXPECT_EQ(page_verdicts({page_at(10), other, other}), "uuu");
    EXPECT_EQ(page_verdicts({zero_page, page_at(10), other}), "wuu");
    EXPECT_EQ(page_verdicts({invalid_page, zero_page}), "wu");
    EXPECT_EQ(page_verdicts({page_at(10), page_at(101)}), "uu");
}

} // namespace
} // namespace pg_ha::cli
