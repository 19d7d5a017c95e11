// SPDX-License-Identifier: PostgreSQL
//
// The copy of WAL to the second repository. A script stands in for pgBackRest, so that a test can state what each
// repository holds. t/backup/second.pl uses the real program.
#include "cli/backup/pgbackrest.hpp"
#include "cli/backup/repository_arguments.hpp"
#include "cli/backup/wal_copy.hpp"
#include "cli/backup/writer.hpp"
#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "os/files.hpp"

#include <gtest/gtest.h>
#include <ranges>

#include <filesystem>
#include <fstream>

namespace pg_ha::cli {
namespace {

using Texts = std::vector<std::string>;

constexpr std::uint64_t test_segment_bytes = 1U << 20U;

// A repository is the directory CONFIG.d. The files "info" and "upgraded" hold the output of "pgbackrest info".
constexpr const char *fake_pgbackrest = R"sh(
cd "${1#--config=}.d" || exit
while [ "${1#--}" != "$1" ]; do shift; done
case $1 in
info) cat info ;;
repo-ls) [ ! -d "$2" ] || ls "$2" ;;
repo-get) cat "$2" || exit 55 ;;
stanza-upgrade) mv upgraded info && mkdir archive/main/17 ;;
archive-push)
    while [ $# -gt 2 ]; do shift; done
    name=${2##*/} to=archive/main/$(ls archive/main | tail -n 1)
    [ ${#name} != 24 ] || { to=$to/${name%????????} name=$name-$(sha1sum <"$2" | cut -c -40); }
    mkdir -p "$to" && cp "$2" "$to/$name" ;;
esac
)sh";

std::string wal_name(std::uint32_t timeline, std::uint64_t segment) {
    return WalArchive{"", test_segment_bytes, {}}.segment_name(timeline, segment);
}

// A backup that lies within one segment, whose number has one digit.
Json backup_in(std::uint32_t timeline, std::uint64_t segment) {
    const std::string lsn = "0/" + std::to_string(segment) + "00100";
    return {{"label", wal_name(timeline, segment)},
            {"type", "full"},
            {"database", {{"id", 1}}},
            {"timestamp", {{"start", segment}, {"stop", segment}}},
            {"archive", {{"start", wal_name(timeline, segment)}, {"stop", wal_name(timeline, segment)}}},
            {"lsn", {{"start", lsn}, {"stop", lsn}}},
            {"info", {{"size", 1}, {"repository", {{"delta", 1}}}}}};
}

// A stanza that has had these major versions. The backups are of the first one.
std::string stanza_json(const std::vector<int> &versions, const std::vector<Json> &backups) {
    Json stanza = {{"status", {{"code", 0}}}, {"backup", backups}};
    for (std::size_t i = 0; i < versions.size(); i++) {
        const std::string version = std::to_string(versions[i]);
        stanza["db"].push_back({{"id", i + 1}, {"version", version}, {"system-id", versions[i]}});
        stanza["archive"].push_back({{"id", version}, {"database", {{"id", i + 1}}}});
    }
    return Json::array({stanza}).dump();
}

// The cluster "old" runs PostgreSQL 17 on timeline 1, and has archived the segments before 9.
class WalCopy : public testing::Test {
public:
    static void SetUpTestSuite() {
        for (const auto &[name, script] : std::map<std::string, std::string>{
                 {"/pgbackrest", fake_pgbackrest}, {"/postgres", "echo 'postgres (PostgreSQL) 17.0'"}}) {
            std::ofstream(program_directory() + name) << "#!/bin/sh\n" << script;
            std::filesystem::permissions(program_directory() + name, std::filesystem::perms::owner_all);
        }
        ::setenv("PATH", (program_directory() + ":/usr/bin:/bin").c_str(), 1);
    }

    void SetUp() override {
        ASSERT_NE(::mkdtemp(directory.data()), nullptr);
        os::make_directory(directory + "/base", 0700);
        const auto install = [this](Which which) {
            return install_repository({"", new_repository_id("main", which, std::nullopt), {}}, directory);
        };
        task = {install(Which::first), install(Which::second), "old", directory, {1}, test_segment_bytes, 9};
        task.require_primary = [] {};
        task.report_gap = [this](const std::string &reason) { gaps.push_back(reason); };
    }

    void TearDown() override { std::filesystem::remove_all(directory); }

    static void set_stanza(const Repository &repository, const std::vector<int> &versions,
                           const std::vector<Json> &backups = {}) {
        const std::string root = repository.config_file() + ".d";
        std::filesystem::create_directories(root + "/archive/main/" + std::to_string(versions.back()));
        std::ofstream(root + "/info") << stanza_json(versions, backups);
    }

    void set_stanzas(int version, const std::vector<Json> &second_backups) const {
        set_stanza(task.first, {version});
        set_stanza(task.second, {version}, second_backups);
        for (const Repository &repository : {task.first, task.second})
            claim_stanza(repository, "old");
    }

    void archive(std::uint32_t timeline, const std::vector<std::uint64_t> &segments) const {
        for (const std::uint64_t segment : segments)
            store(task.first, wal_name(timeline, segment), std::string(test_segment_bytes, 'x'));
    }

    void store(const Repository &repository, const std::string &name, const std::string &bytes) const {
        std::ofstream(directory + "/" + name) << bytes;
        archive_file(repository, {directory + "/" + name});
    }

    [[nodiscard]] std::string second_history() const {
        return read_repository_file(task.second, "archive/main/17/00000002.history").value_or("");
    }

    void fork_timeline_in(std::uint64_t segment) { task.lineage = {2, {{1, segment * test_segment_bytes + 4096}}}; }

    void restore_cluster() {
        hand_over_stanza(task.first, "old", "restored");
        task.cluster = "restored";
    }

    // Only the first repository follows. The new version's record of the writer names no predecessor.
    void upgrade_cluster() const {
        set_stanza(task.first, {15, 17});
        claim_stanza(task.first, task.cluster);
        std::ofstream(task.second.config_file() + ".d/upgraded") << stanza_json({15, 17}, {});
    }

    [[nodiscard]] bool is_copied(std::uint32_t timeline, std::uint64_t segment) const {
        return is_archived(task.second, read_stanza(task.second), wal_name(timeline, segment));
    }

    [[nodiscard]] std::string second_writer() const {
        return read_writer(task.second, read_stanza(task.second)).value_or(StanzaWriter{}).cluster;
    }

    // The gaps that one more copy reports.
    Texts copy() {
        gaps.clear();
        copy_wal(task);
        return gaps;
    }

    static Texts gap_at(std::uint64_t segment) {
        return {"WAL file " + wal_name(1, segment) + " was lost or expired before it was copied, which leaves a gap"};
    }

    std::string directory = testing::TempDir() + "pg_ha_wal_copy.XXXXXX";
    WalCopyTask task;
    Texts gaps;
};

TEST_F(WalCopy, AGapIsReportedUntilTheReportIsStored) {
    set_stanzas(17, {backup_in(1, 6)});
    archive(1, {6, 8});
    WalCopyTask interrupted = task;
    interrupted.report_gap = [](const std::string &reason) { throw Failure(reason); };
    EXPECT_THROW(copy_wal(interrupted), Failure);
    EXPECT_EQ(copy(), gap_at(7));
    EXPECT_EQ(copy(), Texts{});
    EXPECT_TRUE(is_copied(1, 8));
}

TEST_F(WalCopy, MoreFilesThanTransfersAtOnceAreAllCopied) {
    set_stanzas(17, {backup_in(1, 3)});
    task.first_unarchived = 24;
    archive(1, std::views::iota(std::uint64_t{3}, task.first_unarchived) | std::ranges::to<std::vector>());
    EXPECT_EQ(copy(), Texts{});
    for (std::uint64_t segment = 3; segment < task.first_unarchived; segment++)
        EXPECT_TRUE(is_copied(1, segment));
}

TEST_F(WalCopy, WalBetweenAGapAndTheNextBackupIsNotCopied) {
    set_stanzas(17, {backup_in(1, 1), backup_in(1, 5)});
    archive(1, {1, 2, 4, 5, 7, 8});
    EXPECT_EQ(copy(), gap_at(6));
    for (const std::uint64_t segment : {1, 2, 4, 5, 7, 8})
        EXPECT_EQ(is_copied(1, segment), segment != 4 && segment != 7) << segment;
}

TEST_F(WalCopy, WalOfAnAbsentFirstRepositoryStaysWanted) {
    set_stanzas(17, {backup_in(1, 6)});
    archive(1, {6, 7});
    os::make_directory(directory + "/pg_wal", 0700);
    std::ofstream(directory + "/pg_wal/" + wal_name(1, 8)) << std::string(test_segment_bytes, 'x');
    os::move(task.first.config_file() + ".d", directory + "/away");
    task.reads_pg_wal = true;
    EXPECT_EQ(copy().size(), 1U);
    EXPECT_TRUE(is_copied(1, 8));
    EXPECT_EQ(first_uncopied_segment(task.second, task.cluster), wal_name(1, 6));
    os::move(directory + "/away", task.first.config_file() + ".d");
    EXPECT_EQ(copy(), Texts{});
    EXPECT_TRUE(is_copied(1, 6));
}

TEST_F(WalCopy, ADamagedFileIsNotCopied) {
    set_stanzas(17, {backup_in(1, 8)});
    archive(1, {8});
    const std::string files = task.first.config_file() + ".d/archive/main/17/0000000100000000/";
    std::ofstream(files + os::entries(files).at(0)) << std::string(test_segment_bytes, 'y');
    EXPECT_EQ(copy(), gap_at(8));
    EXPECT_FALSE(is_copied(1, 8));
}

TEST_F(WalCopy, AFileWithAnotherChecksumIsNoCopy) {
    set_stanzas(17, {backup_in(1, 7)});
    archive(1, {7, 8});
    store(task.second, wal_name(1, 7), "of another cluster");
    EXPECT_THROW(copy(), Failure);
    EXPECT_EQ(gaps.size(), 1U);
    EXPECT_FALSE(is_copied(1, 8));
}

TEST_F(WalCopy, OnlyTheHistoryOfATimelineWithoutForeignWalIsReplaced) {
    const std::string own = "1\t0/701000\town\n", other = "1\t0/501000\tother\n";
    set_stanzas(17, {backup_in(1, 6)});
    fork_timeline_in(7);
    task.is_thorough = true;
    store(task.first, "00000002.history", own);
    store(task.second, "00000002.history", other);
    copy();
    EXPECT_EQ(second_history(), own);
    store(task.second, "00000002.history", other);
    store(task.second, wal_name(2, 5), "of another cluster");
    EXPECT_THROW(copy(), Failure);
    EXPECT_EQ(second_history(), other);
}

// The restore has rolled back the run that recorded the gap.
TEST_F(WalCopy, ARestoredClusterReportsAnOldGapAgain) {
    set_stanzas(17, {backup_in(1, 6)});
    archive(1, {6, 8});
    EXPECT_EQ(copy(), gap_at(7));
    restore_cluster();
    fork_timeline_in(9);
    EXPECT_EQ(copy(), gap_at(7));
    EXPECT_EQ(second_writer(), "restored");
}

TEST_F(WalCopy, ARestoreToATimeBeforeAllItsBackupsIsAGap) {
    set_stanzas(17, {backup_in(1, 8)});
    archive(1, {8});
    EXPECT_EQ(copy(), Texts{});
    restore_cluster();
    fork_timeline_in(7);
    archive(2, {7, 8});
    EXPECT_EQ(copy(), Texts{"none of its backups leads to the primary's timeline"});
}

TEST_F(WalCopy, AThoroughCopyFindsLateWalOfAnOldTimeline) {
    set_stanzas(17, {backup_in(1, 5), backup_in(2, 8)});
    fork_timeline_in(7);
    archive(1, {5});
    archive(2, {7, 8});
    EXPECT_EQ(copy(), Texts{});
    archive(1, {6});
    task.is_thorough = true;
    EXPECT_EQ(copy(), Texts{});
    EXPECT_TRUE(is_copied(1, 6));
}

TEST_F(WalCopy, TheStanzaFollowsARestoreAndAnUpgradeThatItHasBothMissed) {
    set_stanzas(15, {backup_in(1, 8)});
    restore_cluster();
    upgrade_cluster();
    EXPECT_EQ(copy(), Texts{"it has no backup since the change of the major version"});
    EXPECT_EQ(read_stanza(task.second).postgres_major, 17);
    EXPECT_EQ(second_writer(), "restored");
}

TEST_F(WalCopy, AnUpgradeDoesNotTakeTheStanzaOfAnotherCluster) {
    set_stanzas(15, {backup_in(1, 8)});
    hand_over_stanza(task.second, "old", "another");
    restore_cluster();
    upgrade_cluster();
    EXPECT_THROW(copy(), Failure);
    EXPECT_EQ(read_stanza(task.second).postgres_major, 15);
    EXPECT_EQ(second_writer(), "another");
}

TEST_F(WalCopy, TheWriterOfAnEarlierReleaseIsReadWholeAndKeepsItsKeys) {
    set_stanza(task.first, {17});
    task.first.options = {{"repo1-retention-full", "2"}};
    const std::map<std::string, std::optional<std::int64_t>> retentions = {{"1.4", std::nullopt}, {"1.5", 604800}};
    for (const auto &[release, retention_seconds] : retentions) {
        SCOPED_TRACE(release);
        const std::string theirs = os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/" + release + "/pg_ha.writer");
        store(task.first, "pg_ha.writer", theirs);
        const StanzaWriter writer = read_writer(task.first, read_stanza(task.first)).value_or(StanzaWriter{});
        EXPECT_EQ(writer.cluster, "bbec7e0cebc797cf47914bafab311221");
        EXPECT_EQ(writer.retention, task.first.options);
        EXPECT_EQ(writer.released_timeline, 3U);
        EXPECT_EQ(writer.predecessors, std::set<std::string>{"8e14a159776e1c847a33c301bd803524"});
        EXPECT_EQ(writer.retention_seconds, retention_seconds);

        hand_over_stanza(task.first, writer.cluster, writer.cluster);
        const Json ours = Json::parse(read_repository_file(task.first, "archive/main/17/pg_ha.writer").value_or(""));
        for (const Json &change : Json::diff(Json::parse(theirs), ours))
            EXPECT_EQ(change.at("op"), "add") << change;
    }
}

} // namespace
} // namespace pg_ha::cli
