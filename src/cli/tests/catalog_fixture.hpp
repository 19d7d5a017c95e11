// SPDX-License-Identifier: PostgreSQL
//
// A stanza in memory. Times are in seconds. Each segment ends with one commit, which is at 100 N for segment N of
// timeline 1.
#pragma once

#include "cli/backup/catalog.hpp"

#include <gtest/gtest.h>

namespace pg_ha::cli {

class CatalogTest : public testing::Test {
public:
    CatalogTest() {
        catalog.archive.segment_bytes = 1U << 24U;
        catalog.lineage_of = [this](std::uint32_t timeline) {
            return Lineage{timeline, parse_history(histories[timeline])};
        };
        catalog.defect_of = [this](const std::string &label) { return defects[label]; };
        catalog.times_in = [](const std::string &file, std::uint64_t) {
            const WallTime time = std::stoll(file) * one_second;
            return WalTimes{time, time, time};
        };
        add_segments(1, 1, 9, 100);
        add_backup("first", 1, 2, 150);
        add_backup("second", 1, 6, 550);
    }

    SegmentFiles &segments(std::uint32_t timeline) { return catalog.archive.timelines[timeline].segments; }

    void add_segments(std::uint32_t timeline, std::uint64_t first, std::uint64_t last, std::int64_t time) {
        for (std::uint64_t segment = first; segment <= last; segment++, time += 100)
            segments(timeline)[segment] = std::to_string(time);
    }

    // A label with an underscore is that of a differential backup.
    void add_backup(const std::string &label, std::uint32_t timeline, unsigned segment, std::int64_t stop) {
        Backup &backup = catalog.info.backups.emplace_back();
        backup.label = label;
        backup.type = label.find('_') == std::string::npos ? "full" : "diff";
        backup.prior = backup.type == "full" ? "" : label.substr(0, label.find('_'));
        backup.timeline = timeline;
        backup.start = backup.stop = stop;
        backup.start_lsn = "0/" + std::to_string(segment) + "000028";
        backup.stop_lsn = "0/" + std::to_string(segment) + "000100";
    }

    void add_timeline(std::uint32_t timeline, const std::string &history) {
        catalog.archive.timelines[timeline].has_history = true;
        histories[timeline] = history;
    }

    // A restore to segment 3 of timeline 1, whose cluster first commits at `time`.
    void add_restore(std::uint32_t timeline, std::int64_t time) {
        add_timeline(timeline, "1\t0/3800000\tany text\n\n# pg_ha:restore\n");
        add_segments(timeline, 3, 6, time);
    }

    Catalog catalog;
    std::map<std::uint32_t, std::string> histories;
    std::map<std::string, std::string> defects;
};

} // namespace pg_ha::cli
