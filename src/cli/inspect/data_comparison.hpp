// SPDX-License-Identifier: PostgreSQL
//
// Compares the pages of the members' relation files. It changes nothing on a member.
//
// A page is read once on all members at the same time. If the results differ, it is read again with WAL replay
// awaited, and counts as wrong only if it differs each time.
#pragma once

#include "cli/cluster/cluster.hpp"
#include "page_comparison.hpp"
#include "wal_summary.hpp"

#include <map>

namespace pg_ha::cli {

struct WrongPage {
    std::uint64_t block = 0;
    PageDigest digest;
};

struct ComparedMember {
    Address address;

    // Absent once the member cannot be compared, and `problem` then has the reason.
    std::optional<Connection> connection;
    std::string problem;

    // The first wrong page of each relation.
    std::map<RelationId, WrongPage> wrong;
};

// The methods throw Failure if the primary fails. A standby that fails is left out from then on.
class DataComparison {
public:
    DataComparison(ComparedMember &primary, std::vector<ComparedMember *> standbys);

    // The relations of all members, each with the greatest number of blocks that a member has.
    std::map<RelationId, std::uint64_t> list_relations();

    void compare(const RelationId &relation, std::uint64_t first_block, std::uint32_t blocks);

    [[nodiscard]] bool has_standbys() const { return !standbys_.empty(); }

private:
    using Digests = std::vector<PageDigest>;

    struct Range {
        RelationId relation;
        std::uint64_t first = 0;
        std::uint32_t blocks = 0;
    };

    // A block, and the index of a standby.
    using Suspect = std::pair<std::uint64_t, std::size_t>;

    static Digests read(ComparedMember &member, const Range &range);
    std::vector<Digests> read_standbys(const Range &range);
    void await_replay();
    void confirm(const RelationId &relation, std::vector<Suspect> suspects);
    void await_drops(const Range &range, const std::vector<Digests> &standbys, const std::vector<Suspect> &suspects);
    bool is_being_moved(unsigned database);
    void drop_failed_standbys();

    ComparedMember &primary_;
    std::vector<ComparedMember *> standbys_;
};

} // namespace pg_ha::cli
