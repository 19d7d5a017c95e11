// SPDX-License-Identifier: PostgreSQL
//
// Compares the pages of the members' relation files. It changes nothing on a member.
//
// A page is read once on all members at the same time. If the results differ, it is read again with WAL replay
// awaited. It is wrong only if it differs each time, and if its file counts before and after these readings.
#pragma once

#include "compared_standbys.hpp"
#include "file_catalog.hpp"
#include "page_comparison.hpp"

#include <set>

namespace pg_ha::cli {

// The methods throw Failure if the primary fails.
class DataComparison {
public:
    struct Range {
        RelationId relation;
        std::uint64_t first = 0;
        std::uint32_t blocks = 0;
    };

    DataComparison(Cluster &cluster, ComparedMember &primary, std::vector<ComparedMember *> standbys,
                   const WaitReport &report_wait);

    // The relation files of all members, each with the greatest number of blocks that a member has.
    std::map<RelationId, std::uint64_t> list_relations();

    // The ranges share one query on each member, and the pauses of a confirmation.
    void compare(const std::vector<Range> &ranges);

    // False once the file has turned out not to count, or no standby is left.
    [[nodiscard]] bool needs(const RelationId &relation) const;

private:
    using Digests = std::vector<PageDigest>;

    // A block, and the index of a standby.
    using Suspect = std::pair<std::uint64_t, std::size_t>;

    // The pages that have differed in each reading so far, sorted by block, and the last reading.
    struct Suspicion {
        std::vector<Suspect> suspects;
        Range range;
        Digests primary;
        std::vector<Digests> standbys;

        // The primary's pages before the standbys were read.
        Digests primary_before;
        // The status of the file before the confirmation.
        FileStatus status{};
    };

    // A page, and the member's list in which it belongs.
    using PageFinding = std::pair<WrongPage, std::map<RelationId, WrongPage> *>;

    static std::vector<Digests> read(Connection &connection, const std::vector<Range> &ranges);
    std::vector<std::vector<Digests>> read_standbys(const std::vector<Range> &ranges);
    void await_replay();
    Suspicion find_suspects(const Range &range, const Digests &primary, const std::vector<Digests> &standbys);
    void read_again(Suspicion &suspicion);
    void confirm(std::vector<Suspicion> suspicions);
    void conclude(const Suspicion &suspicion);
    void await_drops(const Suspicion &suspicion);
    std::vector<PageFinding> new_findings(const Suspicion &suspicion, std::uint64_t block);
    void blame(const Suspicion &suspicion);
    void leave_uncompared(const Suspicion &suspicion, const std::string &reason);

    ComparedMember &primary_;
    ComparedStandbys standbys_;
    FileCatalog catalog_;
    WaitReport report_wait_;

    // The files that differ and do not count.
    std::set<RelationId> excused_;

    // The files whose status is unknown, each with the index of a standby on which it differs.
    std::set<std::pair<RelationId, std::size_t>> uncompared_;

    // The end of the primary's WAL at the last wait for WAL replay.
    std::uint64_t wal_end_ = 0;
};

} // namespace pg_ha::cli
