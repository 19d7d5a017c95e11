// SPDX-License-Identifier: PostgreSQL
//
// Questions about the tree of WAL branches.  Chains are as long as there were promotions: short.
#include "wal.hpp"

#include <algorithm>

namespace pg_ha::sim {

std::uint64_t WalTree::shared_until(WalPoint head, BranchId branch_id) const {
    std::uint64_t end = head.lsn;
    for (BranchId b = head.branch; b != no_branch; b = branch(b).fork.branch) {
        if (b == branch_id)
            return end;
        end = std::min(end, branch(b).fork.lsn);
    }
    return 0;
}

bool WalTree::contains(WalPoint head, WalPoint point) const {
    return point.lsn <= shared_until(head, point.branch);
}

WalPoint WalTree::at(WalPoint head, std::uint64_t lsn) const {
    const std::uint64_t wanted = std::min(lsn, head.lsn);
    BranchId b = head.branch;
    while (branch(b).fork.branch != no_branch && branch(b).fork.lsn >= wanted)
        b = branch(b).fork.branch;
    return {b, wanted};
}

void WalTree::add_record(WalPoint end) {
    std::vector<std::uint64_t> &ends = branch(end.branch).record_ends;
    if (const auto place = std::ranges::lower_bound(ends, end.lsn); place == ends.end() || *place != end.lsn)
        ends.insert(place, end.lsn);
}

std::uint64_t WalTree::record_before(WalPoint head, std::uint64_t lsn) const {
    const WalPoint point = at(head, lsn);
    const Branch &own = branch(point.branch);
    const auto after = std::ranges::upper_bound(own.record_ends, point.lsn);
    if (after != own.record_ends.begin())
        return *std::prev(after);
    return own.record_ends.empty() || own.fork.branch == no_branch ? point.lsn : own.fork.lsn;
}

History WalTree::history(WalPoint head) const {
    History history;
    history.reserve(branches_.size());
    Lsn end = Lsn::none;
    for (BranchId b = head.branch; b != no_branch; b = branch(b).fork.branch) {
        history.push_back({branch(b).timeline, end});
        end = static_cast<Lsn>(branch(b).fork.lsn);
    }
    std::reverse(history.begin(), history.end());
    if (history.size() > history_entries_max)
        history.erase(history.begin(), history.end() - history_entries_max);
    return history;
}

} // namespace pg_ha::sim
