// SPDX-License-Identifier: PostgreSQL
#include "data_comparison.hpp"

#include "os/process.hpp"

#include <algorithm>
#include <future>
#include <thread>

namespace pg_ha::cli {

namespace {

using std::chrono::milliseconds;
using std::chrono::steady_clock;

// The pauses before each further reading. A primary drops or truncates a file a moment after its standbys do.
constexpr std::array confirmation_pauses = {milliseconds(0), milliseconds(50), milliseconds(500), milliseconds(2500)};

constexpr std::chrono::seconds replay_stall_timeout{60};
constexpr std::chrono::seconds exclusive_lock_timeout{60};
constexpr unsigned first_normal_oid = 16384;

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

void await_replay_of(Connection &standby, const std::string &lsn) {
    std::string replayed;
    for (auto deadline = steady_clock::now();; std::this_thread::sleep_for(milliseconds(2))) {
        os::leave_if_stopped();
        const Answer now = standby.session.ask("SELECT l AS lsn, l >= $1::pg_catalog.pg_lsn AS has_all"
                                               " FROM pg_catalog.pg_last_wal_replay_lsn() l"
                                               " WHERE pg_catalog.pg_is_in_recovery()",
                                               {lsn});
        if (now.rows() == 0)
            throw Failure("it has become the primary");
        if (now.is_true(0, "has_all"))
            return;
        if (std::exchange(replayed, now.text(0, "lsn")) != now.text(0, "lsn"))
            deadline = steady_clock::now() + replay_stall_timeout;
        if (steady_clock::now() >= deadline)
            throw Failure("its WAL replay has not advanced for 60 s");
    }
}

template <class Work> void on_standby(ComparedMember &standby, Work work) {
    try {
        if (standby.connection)
            work(*standby.connection);
    } catch (const Failure &failure) {
        standby.problem = failure.what();
        standby.connection.reset();
    }
}

} // namespace

DataComparison::DataComparison(ComparedMember &primary, std::vector<ComparedMember *> standbys)
    : primary_(primary), standbys_(std::move(standbys)) {
    drop_failed_standbys();
}

void DataComparison::drop_failed_standbys() {
    std::erase_if(standbys_, [](const ComparedMember *standby) { return !standby->connection; });
}

std::map<RelationId, std::uint64_t> DataComparison::list_relations() {
    std::map<RelationId, std::uint64_t> relations = files_of(*primary_.connection);
    await_replay();
    for (ComparedMember *standby : standbys_)
        on_standby(*standby, [&relations](Connection &connection) {
            for (const auto &[id, blocks] : files_of(connection))
                relations[id] = std::max(relations[id], blocks);
        });
    drop_failed_standbys();
    return relations;
}

// Empty for an unlogged relation.
DataComparison::Digests DataComparison::read(ComparedMember &member, const Range &range) {
    Connection &connection = *member.connection;
    const RelationId &id = range.relation;
    return parse_page_digests(
        connection.session.value("SELECT pg_catalog.encode(" + connection.schema +
                                     "ha_page_digests($1::oid, $2::oid, $3::oid, $4::int8, $5::int4), 'hex')",
                                 {std::to_string(id.tablespace), std::to_string(id.database), std::to_string(id.file),
                                  std::to_string(range.first), std::to_string(range.blocks)}));
}

// Empty for a standby that has failed.
std::vector<DataComparison::Digests> DataComparison::read_standbys(const Range &range) {
    std::vector<Digests> digests(standbys_.size());
    std::vector<std::future<void>> readers;
    for (std::size_t i = 0; i < standbys_.size(); i++)
        readers.push_back(std::async(std::launch::async, [&, i] {
            on_standby(*standbys_[i], [&](Connection &) { digests[i] = read(*standbys_[i], range); });
        }));
    for (std::future<void> &reader : readers)
        reader.get();
    return digests;
}

void DataComparison::await_replay() {
    Connection &primary = *primary_.connection;
    const std::string lsn = primary.session.value("SELECT " + primary.schema + "ha_flush_wal()");
    for (ComparedMember *standby : standbys_)
        on_standby(*standby, [&lsn](Connection &connection) { await_replay_of(connection, lsn); });
}

void DataComparison::compare(const RelationId &relation, std::uint64_t first_block, std::uint32_t blocks) {
    const Range range{relation, first_block, blocks};
    std::future<Digests> reader = std::async(std::launch::async, [&] { return read(primary_, range); });
    const std::vector<Digests> standbys = read_standbys(range);
    const Digests primary = reader.get();
    std::vector<Suspect> suspects;
    for (std::size_t page = 0; page < primary.size(); page++)
        for (std::size_t i = 0; i < standbys.size(); i++) {
            if (page >= standbys[i].size() || have_same_content(primary[page], standbys[i][page]))
                continue;
            // One wrong page is enough for each member and relation.
            const bool is_known = standbys[i][page].kind == PageKind::data && primary[page].kind != PageKind::data
                                      ? primary_.wrong.contains(relation)
                                      : standbys_[i]->wrong.contains(relation);
            if (!is_known)
                suspects.emplace_back(first_block + page, i);
        }
    if (!suspects.empty())
        confirm(relation, std::move(suspects));
    drop_failed_standbys();
}

// `suspects` is sorted by block.
void DataComparison::confirm(const RelationId &relation, std::vector<Suspect> suspects) {
    Range range{relation};
    Digests after;
    std::vector<Digests> standbys;
    for (const milliseconds pause : confirmation_pauses) {
        std::this_thread::sleep_for(pause);
        if (pause == confirmation_pauses.back())
            await_drops(range, standbys, suspects);
        range.first = suspects.front().first;
        range.blocks = static_cast<std::uint32_t>(suspects.back().first - range.first + 1);
        const Digests before = read(primary_, range);
        await_replay();
        standbys = read_standbys(range);
        after = read(primary_, range);
        std::erase_if(suspects, [&](const Suspect &suspect) {
            const std::size_t page = suspect.first - range.first;
            const Digests &standby = standbys[suspect.second];
            return before.empty() || standby.empty() || after.empty() ||
                   is_consistent({before[page], standby[page], after[page]}, relation.file < first_normal_oid);
        });
        if (suspects.empty())
            return;
    }
    if (is_being_moved(relation.database))
        return;
    for (const auto &[block, index] : suspects) {
        const std::size_t page = block - range.first;
        Digests others;
        for (const Digests &standby : standbys)
            if (!standby.empty())
                others.push_back(standby[page]);
        const bool blames_primary = is_primary_wrong(after[page], others);
        if (blames_primary)
            primary_.wrong.try_emplace(relation, WrongPage{block, after[page]});
        if (!blames_primary || standbys[index][page].kind == PageKind::invalid)
            standbys_[index]->wrong.try_emplace(relation, WrongPage{block, standbys[index][page]});
    }
}

// A standby drops a file when it replays the commit, and the primary only when its wait for the quorum has ended. So
// this waits for the transactions that hold an exclusive lock now. If they stay, the standby counts as not compared.
void DataComparison::await_drops(const Range &range, const std::vector<Digests> &standbys,
                                 const std::vector<Suspect> &suspects) {
    const auto is_missing = [&](const Suspect &suspect) {
        return standbys[suspect.second][suspect.first - range.first].kind == PageKind::missing;
    };
    if (std::ranges::none_of(suspects, is_missing))
        return;
    Session &primary = primary_.connection->session;
    const std::string locks = " FROM pg_catalog.pg_locks WHERE locktype = 'relation' AND granted"
                              " AND mode = 'AccessExclusiveLock' AND database = $1::oid";
    const std::string oid = std::to_string(range.relation.database);
    const std::string holders =
        primary.value("SELECT coalesce(pg_catalog.array_agg(DISTINCT virtualtransaction), '{}')" + locks, {oid});
    const std::string any_left = "SELECT EXISTS (SELECT" + locks + " AND virtualtransaction = ANY ($2::text[]))";
    const auto deadline = steady_clock::now() + exclusive_lock_timeout;
    for (; primary.value(any_left, {oid, holders}) == "t"; std::this_thread::sleep_for(milliseconds(100))) {
        os::leave_if_stopped();
        if (steady_clock::now() < deadline)
            continue;
        for (const Suspect &suspect : suspects)
            if (is_missing(suspect))
                on_standby(*standbys_[suspect.second], [](Connection &) {
                    throw Failure("it lacks pages that a transaction with an exclusive lock may be dropping");
                });
        return;
    }
}

// ALTER DATABASE SET TABLESPACE and DROP DATABASE change the files long before or after their WAL.
bool DataComparison::is_being_moved(unsigned database) {
    return database != 0 &&
           primary_.connection->session.value(
               "SELECT NOT EXISTS (SELECT FROM pg_catalog.pg_database WHERE oid = $1::oid)"
               " OR EXISTS (SELECT FROM pg_catalog.pg_locks WHERE locktype = 'object' AND objid = $1::oid AND granted"
               " AND classid = 'pg_catalog.pg_database'::pg_catalog.regclass AND mode = 'AccessExclusiveLock')",
               {std::to_string(database)}) == "t";
}

} // namespace pg_ha::cli
