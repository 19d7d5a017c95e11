// SPDX-License-Identifier: PostgreSQL
//
// Members of different releases compare their schema results by key and outcome, so the numbers of release 1.6 must
// stay as they are. The heartbeats in test/releases/1.6 have some of these keys.
#include "probes/client_profile.hpp"
#include "probes/requirements.hpp"
#include "probes/schema_comparison.hpp"

#include <gtest/gtest.h>

#include <memory>

namespace pg_ha {
namespace {

TEST(SchemaResultsOf1_6, EachKindOfRequirementKeepsItsKey) {
    struct Sample {
        Requirement kind;
        std::string fields;
        std::uint32_t key;
    };
    const std::vector<Sample> samples = {
        {Requirement::extension, "hstore", 0x7941d5c0},
        {Requirement::library, "$libdir/hstore\thstore_in", 0xb669af64},
        {Requirement::locale, "de_DE.utf8", 0x837f4e0c},
        {Requirement::icu, "", 0x4b091bff},
        {Requirement::sort_order, "c\tde_DE.utf8\t2.36", 0x1d3b1bf1},
        {Requirement::dictionary, "unaccent\t$libdir/unaccent\tunaccent_init\trules = 'unaccent'", 0x1bc5b2d2},
        {Requirement::setting, "TimeZone\tUS/Eastern", 0x3823199f},
        {Requirement::preloading, "session_preload_libraries\tauto_explain", 0x6e75c29e},
        {Requirement::foreign_table, "/srv/import/prices.csv", 0x689bbe83},
    };
    for (const Sample &sample : samples)
        EXPECT_EQ(key_of(static_cast<char>(sample.kind) + sample.fields), sample.key) << sample.fields;
}

TEST(SchemaResultsOf1_6, APrimaryAnswersWithTheSameOutcomes) {
    const std::uint32_t passed_key = 0x7941d5c0;
    const std::uint32_t unlisted_key = 0x689bbe83;
    Outside standby;
    standby.schema = {{unlisted_key, 0x80000000}, {passed_key, 0x80000000}};
    SchemaComparison primary;
    primary.hear_standbys({standby}, 1);

    const auto report = std::make_unique<SchemaReport>();
    report->started_ns = 60'000'000'000;
    report->passed[report->pass_count++] = passed_key;
    primary.take_report(*report);

    Outside answer;
    primary.tell(answer, false);
    const std::vector<SchemaResult> results = answer.schema.value_or(std::vector<SchemaResult>{});
    EXPECT_EQ(std::set(results.begin(), results.end()),
              (std::set<SchemaResult>{{passed_key, 0}, {unlisted_key, 0xfffffffe}}));
}

TEST(ClientProfileOf1_6, KeepsItsPositionsAndLeavesSlotSynchronizationOut) {
    EXPECT_EQ(profile_position("pg_hba.conf"), 0U);
    EXPECT_EQ(profile_position("ssl_crl_file"), 35U);
    EXPECT_STREQ(client_profile_entries.at(36), "sync_replication_slots") << "no other setting may take that position";
    EXPECT_FALSE(profile_position("sync_replication_slots"));
    EXPECT_FALSE(profile_position("work_mem"));
}

} // namespace
} // namespace pg_ha
