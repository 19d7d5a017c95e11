// SPDX-License-Identifier: PostgreSQL
#include "data_comparison.hpp"

#include "client/wait.hpp"
#include "member/wal_files.hpp"
#include "os/process.hpp"
#include "relation_names.hpp"

#include <algorithm>
#include <future>
#include <sstream>
#include <thread>

namespace pg_ha::cli {

namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

// The pauses before each further reading. A primary drops or truncates a file a moment after its standbys do.
constexpr std::array confirmation_pauses = {milliseconds(50), milliseconds(500), milliseconds(2500)};

constexpr std::chrono::seconds exclusive_lock_timeout{60};

// Of databases that exist. CREATE DATABASE may copy files before it writes WAL.
std::map<RelationId, std::uint64_t> files_of(Connection &member) {
    const Answer files = member.session.ask("SELECT * FROM " + member.schema +
                                            "ha_data_files() WHERE database = 0"
                                            " OR database IN (SELECT oid FROM pg_catalog.pg_database)");
    const auto oid = [&files](std::size_t row, const char *column) {
        return static_cast<unsigned>(number(files.text(row, column)));
    };
    std::map<RelationId, std::uint64_t> blocks;
    for (std::size_t row = 0; row < files.rows(); row++)
        blocks[{oid(row, "tablespace"), oid(row, "database"), oid(row, "filenode")}] =
            number(files.text(row, "blocks"));
    return blocks;
}

} // namespace

DataComparison::DataComparison(Cluster &cluster, ComparedMember &primary, std::vector<ComparedMember *> standbys,
                               const WaitReport &report_wait)
    : primary_(primary), standbys_(std::move(standbys), report_wait), catalog_(cluster, *primary.connection),
      report_wait_(report_wait) {}

bool DataComparison::needs(const RelationId &relation) const {
    return !excused_.contains(relation) && !standbys_.are_all_left_out();
}

std::map<RelationId, std::uint64_t> DataComparison::list_relations() {
    std::map<RelationId, std::uint64_t> relations = files_of(*primary_.connection);
    await_replay();
    std::vector<std::map<RelationId, std::uint64_t>> lists(standbys_.size());
    standbys_.run("list its files", [&lists](std::size_t i, Connection &standby) { lists[i] = files_of(standby); });
    for (const auto &list : lists)
        for (const auto &[id, blocks] : list)
            relations[id] = std::max(relations[id], blocks);
    return relations;
}

// Returns the digests of each range, which are empty for an unlogged relation.
std::vector<DataComparison::Digests> DataComparison::read(Connection &connection, const std::vector<Range> &ranges) {
    std::ostringstream rows;
    for (const auto &[id, first, blocks] : ranges)
        rows << ",{" << id.tablespace << "," << id.database << "," << id.file << "," << first << "," << blocks << "}";
    const Answer answer = connection.session.ask(
        "SELECT pg_catalog.encode(" + connection.schema +
            "ha_page_digests(r[i][1]::oid, r[i][2]::oid, r[i][3]::oid, r[i][4], r[i][5]::int4), 'hex') AS digests"
            " FROM (SELECT $1::int8[] AS r) ranges, pg_catalog.generate_subscripts(r, 1) i ORDER BY i",
        {"{" + rows.str().substr(1) + "}"});
    std::vector<Digests> digests(ranges.size());
    for (std::size_t row = 0; row < ranges.size(); row++)
        digests[row] = parse_page_digests(answer.text(row, "digests"));
    return digests;
}

// Returns the digests by range and then by standby. They are empty for a standby that is left out.
std::vector<std::vector<DataComparison::Digests>> DataComparison::read_standbys(const std::vector<Range> &ranges) {
    std::vector<std::vector<Digests>> digests(ranges.size(), std::vector<Digests>(standbys_.size()));
    standbys_.run("read its pages", [&](std::size_t i, Connection &standby) {
        std::vector<Digests> own = read(standby, ranges);
        for (std::size_t range = 0; range < ranges.size(); range++)
            digests[range][i] = std::move(own[range]);
    });
    return digests;
}

void DataComparison::await_replay() {
    const std::string lsn = flush_wal(*primary_.connection);
    wal_end_ = raw(parse_lsn(lsn).value_or(Lsn::none));
    standbys_.run("replay the WAL up to " + lsn,
                  [&lsn](std::size_t, Connection &standby) { await_replay_of(standby.session, lsn); });
}

void DataComparison::compare(const std::vector<Range> &ranges) {
    auto reader = std::async(std::launch::async, [&] { return read(*primary_.connection, ranges); });
    const std::vector<std::vector<Digests>> standbys = read_standbys(ranges);
    const std::vector<Digests> primary = reader.get();
    std::vector<Suspicion> suspicions;
    for (std::size_t i = 0; i < ranges.size(); i++) {
        Suspicion suspicion = find_suspects(ranges[i], primary[i], standbys[i]);
        // This reading comes before the catalog, because it clears nearly every suspect.
        if (!suspicion.suspects.empty())
            read_again(suspicion);
        if (suspicion.suspects.empty())
            continue;
        suspicion.status = catalog_.look_up(ranges[i].relation);
        if (suspicion.status.kind == FileStatus::Kind::does_not_count)
            excused_.insert(ranges[i].relation);
        else
            suspicions.push_back(std::move(suspicion));
    }
    confirm(std::move(suspicions));
}

DataComparison::Suspicion DataComparison::find_suspects(const Range &range, const Digests &primary,
                                                        const std::vector<Digests> &standbys) {
    Suspicion suspicion{{}, range, primary, standbys, primary};
    for (std::size_t page = 0; page < primary.size(); page++) {
        const std::size_t earlier = suspicion.suspects.size();
        for (std::size_t i = 0; i < standbys.size(); i++)
            if (page < standbys[i].size() && !have_same_content(primary[page], standbys[i][page]) &&
                !uncompared_.contains({range.relation, i}))
                suspicion.suspects.emplace_back(range.first + page, i);
        if (suspicion.suspects.size() > earlier && new_findings(suspicion, range.first + page).empty())
            suspicion.suspects.resize(earlier);
    }
    return suspicion;
}

// Removes the suspects whose page is consistent now.
void DataComparison::read_again(Suspicion &suspicion) {
    Range &range = suspicion.range;
    range.first = suspicion.suspects.front().first;
    range.blocks = static_cast<std::uint32_t>(suspicion.suspects.back().first - range.first + 1);
    suspicion.primary_before = read(*primary_.connection, {range}).front();
    const Digests &before = suspicion.primary_before;
    await_replay();
    suspicion.standbys = read_standbys({range}).front();
    suspicion.primary = read(*primary_.connection, {range}).front();
    std::erase_if(suspicion.suspects, [&](const Suspect &suspect) {
        const std::size_t page = suspect.first - range.first;
        const Digests &standby = suspicion.standbys[suspect.second];
        return before.empty() || standby.empty() || suspicion.primary.empty() ||
               is_consistent({before[page], standby[page], suspicion.primary[page]});
    });
}

void DataComparison::confirm(std::vector<Suspicion> suspicions) {
    for (const milliseconds pause : confirmation_pauses) {
        if (suspicions.empty())
            return;
        if (pause == confirmation_pauses.back())
            for (const Suspicion &suspicion : suspicions)
                await_drops(suspicion);
        std::this_thread::sleep_for(pause);
        for (Suspicion &suspicion : suspicions)
            read_again(suspicion);
        std::erase_if(suspicions, [](const Suspicion &suspicion) { return suspicion.suspects.empty(); });
    }
    for (const Suspicion &suspicion : suspicions)
        conclude(suspicion);
}

// A file that counts only after the readings may have been under construction, and one that counts only before them
// may have been dropped.
void DataComparison::conclude(const Suspicion &suspicion) {
    const RelationId &relation = suspicion.range.relation;
    const FileStatus &before = suspicion.status;
    const FileStatus after = catalog_.look_up(relation);
    if (after.kind == FileStatus::Kind::does_not_count)
        excused_.insert(relation);
    else if (after.kind == FileStatus::Kind::unknown)
        leave_uncompared(suspicion, after.reason);
    else if (before.kind == FileStatus::Kind::unknown)
        leave_uncompared(suspicion, before.reason);
    else
        blame(suspicion);
}

// One page of each verdict is enough for a member and a relation.
std::vector<DataComparison::PageFinding> DataComparison::new_findings(const Suspicion &suspicion, std::uint64_t block) {
    const std::size_t page = block - suspicion.range.first;
    std::vector<ComparedMember *> holders = {&primary_};
    Digests copies = {suspicion.primary[page]};
    for (std::size_t i = 0; i < standbys_.size(); i++) {
        if (page >= suspicion.standbys[i].size() || uncompared_.contains({suspicion.range.relation, i}))
            continue;
        // A standby that is no suspect has a version of the primary's page, and shares its verdict.
        const bool is_suspect = std::ranges::binary_search(suspicion.suspects, Suspect{block, i});
        holders.push_back(&standbys_[i]);
        copies.push_back(is_suspect ? suspicion.standbys[i][page] : suspicion.primary[page]);
    }
    // While a page changes, its LSNs show only which member was read last.
    const std::uint64_t lsn_limit = suspicion.primary_before[page] == suspicion.primary[page] ? wal_end_ : 0;
    std::vector<PageFinding> findings;
    for (std::size_t i = 0; i < copies.size(); i++) {
        const PageVerdict verdict = judge_page(copies[i], copies, lsn_limit);
        auto &list = verdict == PageVerdict::wrong ? holders[i]->wrong : holders[i]->undecided;
        if (verdict != PageVerdict::right && !list.contains(suspicion.range.relation))
            findings.emplace_back(WrongPage{block, copies[i]}, &list);
    }
    return findings;
}

void DataComparison::blame(const Suspicion &suspicion) {
    for (const Suspect &suspect : suspicion.suspects)
        for (const auto &[page, list] : new_findings(suspicion, suspect.first))
            list->emplace(suspicion.range.relation, page);
}

// Such a standby is neither equal nor damaged. Its other files are still compared.
void DataComparison::leave_uncompared(const Suspicion &suspicion, const std::string &reason) {
    const RelationId &relation = suspicion.range.relation;
    for (const auto &[block, index] : suspicion.suspects) {
        uncompared_.emplace(relation, index);
        if (standbys_[index].problem.empty())
            standbys_[index].problem = "block " + std::to_string(block) + " of " + RelationNames().name_of(relation) +
                                       " is not the primary's, but only a login to its database shows whether that "
                                       "file is in use: " +
                                       reason;
    }
}

// A standby drops a file when it replays the commit, and the primary only when its wait for the quorum has ended. So
// this waits for the transactions that hold an exclusive lock now. If they stay, the standby counts as not compared.
void DataComparison::await_drops(const Suspicion &suspicion) {
    const auto is_missing = [&](const Suspect &suspect) {
        return standbys_[suspect.second].connection &&
               suspicion.standbys[suspect.second][suspect.first - suspicion.range.first].kind == PageKind::missing;
    };
    if (std::ranges::none_of(suspicion.suspects, is_missing))
        return;
    Session &primary = primary_.connection->session;
    const std::string locks = " FROM pg_catalog.pg_locks WHERE locktype = 'relation' AND granted"
                              " AND mode = 'AccessExclusiveLock' AND database = $1::oid";
    const std::string oid = std::to_string(suspicion.range.relation.database);
    const std::string holders =
        primary.value("SELECT coalesce(pg_catalog.array_agg(DISTINCT virtualtransaction), '{}')" + locks, {oid});
    const std::string any_left = "SELECT EXISTS (SELECT" + locks + " AND virtualtransaction = ANY ($2::text[]))";
    const auto have_ended_within = [&](std::chrono::seconds timeout) {
        return poll_until(timeout, [&] { return primary.value(any_left, {oid, holders}) != "t"; });
    };
    if (have_ended_within(silent_wait))
        return;
    report_wait_("transactions on " + primary_.address.name + " to release their exclusive locks");
    if (have_ended_within(exclusive_lock_timeout - silent_wait))
        return;
    for (const Suspect &suspect : suspicion.suspects)
        if (is_missing(suspect))
            leave_out(standbys_[suspect.second],
                      "it lacks pages that a transaction with an exclusive lock may be dropping");
}

} // namespace pg_ha::cli
