// SPDX-License-Identifier: PostgreSQL
//
// The proof for pg_hactl promote. Each case takes one fact away from a site that has all of them.
#include "cli/promote/proof.hpp"

#include <gtest/gtest.h>

#include <functional>

namespace pg_ha::cli {
namespace {

SiteReport site_after_clean_stop() {
    SiteReport site = {"a", {{{"old1", 5432}, true, "", true}, {{"old2", 5432}, true, "", true}}, {}};
    for (const char *name : {"a", "b"})
        site.servers.push_back({.name = name,
                                .peer = {},
                                .postgres = {},
                                .position = {Timeline{1}, Lsn{100}},
                                .ends_with_shutdown = true,
                                .has_watched_source = true,
                                .is_alive = true});
    return site;
}

using SiteChange = std::function<void(SiteReport &)>;

SiteReport site_with(const SiteChange &change) {
    SiteReport site = site_after_clean_stop();
    change(site);
    return site;
}

void start_stream(SiteReport &site) {
    site.servers[1].streams_from_source = site.servers[1].upstream_is_primary = true;
}

TEST(PromotionProof, NeedsEachFactAboutTheWal) {
    const std::vector<SiteChange> gaps = {
        [](SiteReport &site) { site.servers.clear(); },
        [](SiteReport &site) { site.servers[0].ends_with_shutdown = false; },
        [](SiteReport &site) { site.servers[0].has_watched_source = false; },
        [](SiteReport &site) { site.servers[0].halt = Halt::lacks_wal; },
        [](SiteReport &site) { site.servers[1].halt = Halt::promoting; },
        [](SiteReport &site) { site.servers[1].is_alive = false; },
        [](SiteReport &site) { site.servers[1].position.lsn = Lsn{101}; },
        start_stream,
    };
    for (const bool is_stopped_by_caller : {false, true}) {
        EXPECT_EQ(why_unproven(site_after_clean_stop(), {{}, is_stopped_by_caller}), "");
        for (std::size_t i = 0; i < gaps.size(); i++)
            EXPECT_NE(why_unproven(site_with(gaps[i]), {{}, is_stopped_by_caller}), "") << i;
    }
}

TEST(PromotionProof, NeedsEachHostStoppedUnlessTheCallerHasFencedThem) {
    const SiteReport site = site_with([](SiteReport &changed) { changed.source[1].is_stopped = false; });
    EXPECT_NE(why_unproven(site, {}), "");
    EXPECT_EQ(why_unproven(site, {.is_stopped_by_caller = true}), "");
}

TEST(PromotionProof, TakesFollowersThatHaveNoMoreWal) {
    const SiteReport site = site_with([](SiteReport &changed) { changed.servers[0].has_watched_source = false; });
    EXPECT_EQ(why_unproven(site, {{site_after_clean_stop()}}), "");
    for (const SiteChange &gap : std::vector<SiteChange>{
             [](SiteReport &other) { other.servers.clear(); },
             [](SiteReport &other) { other.source[1].is_standby = false; },
             [](SiteReport &other) { other.servers[1].position = {}; },
             [](SiteReport &other) { other.servers[1].position.lsn = Lsn{101}; },
             [](SiteReport &other) { other.servers[1].halt = Halt::promoting; },
             [](SiteReport &other) { other.servers[1].is_alive = false; },
         })
        EXPECT_NE(why_unproven(site, {{site_with(gap)}}), "");
}

TEST(PromotionProof, ForceWaitsOnlyForWhatTheSiteHas) {
    const auto is_ahead = [](SiteReport &site) { site.servers[1].position.lsn = Lsn{101}; };
    EXPECT_NE(why_not_forcible(site_with(is_ahead)), "");
    EXPECT_EQ(why_not_forcible(site_with([&](SiteReport &site) { is_ahead(site), start_stream(site); })), "");
    EXPECT_EQ(why_not_forcible(site_with([](SiteReport &site) { site.servers[1].is_alive = false; })), "");
}

} // namespace
} // namespace pg_ha::cli
