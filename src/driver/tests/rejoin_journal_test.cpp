// SPDX-License-Identifier: PostgreSQL
//
// The journal of a rejoin: what was written is read back, and a file that is cut off or damaged is refused, never taken
// for "nothing to do": the data directory may be half a server.  Neighbouring versions read what the other has
// finished.
#include "driver/rejoin_journal.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <iterator>
#include <set>
#include <unistd.h>

namespace pg_ha {
namespace {

namespace fs = std::filesystem;

RejoinJournal full_journal() {
    RejoinJournal j;
    j.phase = RejoinPhase::rewinding;
    j.postmaster = 4711;
    j.postmaster_started = 1234567890123;
    j.data_directory = "/data dir/100 %/line\nbreak";
    j.config_file = "/etc/postgresql.conf";
    j.program_directory = "/usr/lib/postgresql/15/bin";
    j.system_identifier = 0xfedcba9876543210;
    j.clone = "paris no longer has the WAL";
    j.self = static_cast<NodeId>(0x8000000000000001);
    j.primary = "paris";
    j.conninfo = "user=replicator passfile='/x y' host=paris port=5432";
    j.term = static_cast<Term>(7);
    j.timeline = static_cast<Timeline>(7);
    j.own = {static_cast<Timeline>(6), static_cast<Lsn>(0x1000000028)};
    j.fork = {static_cast<Timeline>(5), static_cast<Lsn>(0xffffffffff)};
    j.candidates = {{"paris", "host=paris"}, {"a name", "host=rome"}};
    j.parameters = {{"max_connections", "100"}};
    j.restore_command = "cp '/archive dir/%f' \"%p\"";
    j.aside = "/data.pg_ha/diverged/7-1";
    j.rewinds = 2;
    j.rewinds_failed = 1;
    j.hidden = true;
    j.failures = 3;
    j.at = 1800000000;
    j.text = "100 % done\tand more";
    j.reported = true;
    j.began_at = 1799999999;
    return j;
}

TEST(RejoinVouchesFrom, CoversAllThatTheMemberMayHaveAcknowledged) {
    RejoinJournal j = full_journal(); // of term 7, with own WAL of timeline 6
    const Timeline seventh = j.timeline;
    const auto ninth = static_cast<Term>(9);
    EXPECT_EQ((Position{seventh, end_of_timeline}), rejoin_vouches_from(j, j.term)) << "a clone";
    j.clone.clear();
    EXPECT_EQ((Position{seventh, Lsn::none}), rejoin_vouches_from(j, j.term)) << "a rewind";
    EXPECT_EQ((Position{seventh, Lsn::none}), rejoin_vouches_from(j, ninth)) << "the voter has stored that term";
    j.phase = RejoinPhase::requested;
    EXPECT_EQ((Position{timeline_of(ninth), end_of_timeline}), rejoin_vouches_from(j, ninth)) << "an outdated request";
    j.own.timeline = seventh;
    EXPECT_EQ((Position{seventh, end_of_timeline}), rejoin_vouches_from(j, j.term));
}

class RejoinJournalTest : public ::testing::Test {
protected:
    void SetUp() override {
        std::string pattern = "/tmp/pg_ha-journal-XXXXXX";
        ASSERT_NE(nullptr, ::mkdtemp(pattern.data()));
        directory_ = pattern;
    }
    void TearDown() override { fs::remove_all(directory_); }
    std::string text() const {
        std::ifstream in(directory_ + "/rejoin", std::ios::binary);
        return {std::istreambuf_iterator<char>(in), {}};
    }
    std::string changed(const std::string &from, const std::string &to) const {
        std::string whole = text();
        const std::size_t at = whole.find(from);
        EXPECT_NE(std::string::npos, at) << from;
        return whole.replace(at, from.size(), to);
    }
    void put(const std::string &text) const { std::ofstream(directory_ + "/rejoin", std::ios::trunc) << text; }

    std::string directory_;
};

TEST_F(RejoinJournalTest, NoFileMeansNothingWasAsked) {
    EXPECT_EQ(RejoinPhase::none, read_rejoin_journal(directory_).phase);
}

TEST_F(RejoinJournalTest, EverythingIsReadBack) {
    const RejoinJournal wrote = full_journal();
    write_rejoin_journal(directory_, wrote);
    const RejoinJournal read = read_rejoin_journal(directory_);
    EXPECT_EQ(wrote.phase, read.phase);
    EXPECT_EQ(wrote.postmaster, read.postmaster);
    EXPECT_EQ(wrote.postmaster_started, read.postmaster_started);
    EXPECT_EQ(wrote.data_directory, read.data_directory);
    EXPECT_EQ(wrote.config_file, read.config_file);
    EXPECT_EQ(wrote.program_directory, read.program_directory);
    EXPECT_EQ(wrote.system_identifier, read.system_identifier);
    EXPECT_EQ(wrote.self, read.self);
    EXPECT_EQ(wrote.primary, read.primary);
    EXPECT_EQ(wrote.conninfo, read.conninfo);
    EXPECT_EQ(wrote.term, read.term);
    EXPECT_EQ(wrote.timeline, read.timeline);
    EXPECT_EQ(wrote.own, read.own);
    EXPECT_EQ(wrote.fork, read.fork);
    EXPECT_EQ(wrote.candidates, read.candidates);
    EXPECT_EQ(wrote.parameters, read.parameters);
    EXPECT_EQ(wrote.restore_command, read.restore_command);
    EXPECT_EQ(wrote.aside, read.aside);
    EXPECT_EQ(wrote.rewinds, read.rewinds);
    EXPECT_EQ(wrote.rewinds_failed, read.rewinds_failed);
    EXPECT_EQ(wrote.hidden, read.hidden);
    EXPECT_EQ(wrote.failures, read.failures);
    EXPECT_EQ(wrote.at, read.at);
    EXPECT_EQ(wrote.text, read.text);
    EXPECT_EQ(wrote.reported, read.reported);
    EXPECT_EQ(wrote.began_at, read.began_at);
    write_rejoin_journal(directory_, read);
    EXPECT_EQ(read.text, read_rejoin_journal(directory_).text) << "escaping is stable";
}

TEST_F(RejoinJournalTest, EveryPhaseKeepsItsName) {
    RejoinJournal journal;
    for (int p = 0; p <= static_cast<int>(RejoinPhase::given_up); ++p) {
        journal.phase = static_cast<RejoinPhase>(p);
        write_rejoin_journal(directory_, journal);
        EXPECT_EQ(journal.phase, read_rejoin_journal(directory_).phase) << to_string(journal.phase);
    }
}

TEST_F(RejoinJournalTest, CutOffAnywhereItIsRefused) {
    write_rejoin_journal(directory_, full_journal());
    const std::string whole = text();
    for (std::size_t length = 0; length < whole.size() - 1; ++length) { // the last line break may be missing
        put(whole.substr(0, length));
        EXPECT_THROW(read_rejoin_journal(directory_), std::runtime_error) << length << " of " << whole.size();
    }
}

TEST_F(RejoinJournalTest, DamagedItIsRefused) {
    write_rejoin_journal(directory_, full_journal());
    for (const std::string &broken :
         {changed("rewinds 2", "rewinds two"), changed("leader paris", "leader"), changed("%25", "%2"),
          changed("%0A", "%zz"), changed("own 6/", "own 6"), changed("term 7", "term 99999999999"),
          changed("postmaster 4711", "postmaster 47 11")}) {
        put(broken);
        EXPECT_THROW(read_rejoin_journal(directory_), std::runtime_error) << broken;
    }
}

// An update or its way back must not cost a server that was rewound long ago its start.
TEST_F(RejoinJournalTest, WhatIsFinishedIsReadWhateverItsVersion) {
    for (const RejoinPhase ended : {RejoinPhase::done, RejoinPhase::given_up}) {
        RejoinJournal journal = full_journal();
        journal.phase = ended;
        write_rejoin_journal(directory_, journal);
        put(changed("format 2", "format 3"));
        put(changed("end\n", "reason_code seven\nend\n"));
        const RejoinJournal read = read_rejoin_journal(directory_);
        EXPECT_EQ(ended, read.phase);
        EXPECT_EQ(journal.text, read.text);
        EXPECT_EQ(journal.failures, read.failures);
        EXPECT_TRUE(read.reported);
    }
}

TEST_F(RejoinJournalTest, WhatANewerVersionOnlyAskedForIsAskedForAgain) {
    RejoinJournal journal = full_journal();
    journal.phase = RejoinPhase::requested;
    write_rejoin_journal(directory_, journal);
    put(changed("end\n", "tablespaces apart\nend\n"));
    EXPECT_EQ(RejoinPhase::none, read_rejoin_journal(directory_).phase);
}

TEST_F(RejoinJournalTest, WhatANewerVersionHasUnderWayIsLeftToIt) {
    for (const auto &[from, to] : {std::pair("format 2", "format 3"), std::pair("phase rewinding", "phase mending"),
                                   std::pair("end\n", "tablespaces apart\nend\n")}) {
        write_rejoin_journal(directory_, full_journal());
        put(changed(from, to));
        EXPECT_THROW(read_rejoin_journal(directory_), RejoinOfOtherVersion) << to;
    }
}

// A crash between the two writes of a change leaves the old journal, and the new one's name is used again.
TEST_F(RejoinJournalTest, AnUnfinishedNewFileIsNoJournal) {
    write_rejoin_journal(directory_, full_journal());
    std::ofstream(directory_ + "/rejoin.new") << "format";
    EXPECT_EQ(RejoinPhase::rewinding, read_rejoin_journal(directory_).phase);
    RejoinJournal next = full_journal();
    next.phase = RejoinPhase::finishing;
    write_rejoin_journal(directory_, next);
    EXPECT_EQ(RejoinPhase::finishing, read_rejoin_journal(directory_).phase);
    EXPECT_FALSE(fs::exists(directory_ + "/rejoin.new"));
}

TEST(RejoinPhases, WhileUnfinishedTheServerMayNotOpen) {
    for (const RejoinPhase open : {RejoinPhase::none, RejoinPhase::requested, RejoinPhase::done, RejoinPhase::given_up})
        EXPECT_FALSE(rejoin_unfinished(open)) << to_string(open);
    for (const RejoinPhase shut : {RejoinPhase::hiding, RejoinPhase::recovering, RejoinPhase::saving, RejoinPhase::rewinding,
                                   RejoinPhase::finishing, RejoinPhase::cloning, RejoinPhase::swapping, RejoinPhase::returning})
        EXPECT_TRUE(rejoin_unfinished(shut)) << to_string(shut);
}

} // namespace
} // namespace pg_ha
