// SPDX-License-Identifier: PostgreSQL
//
// test/releases holds what earlier releases have written.  Members of 1.6 and of this release live in one cluster during an
// update and on the way back, so the messages of 1.6 are read and written here as it does it.  Of each release since 1.0, the
// stored files are read whole.
#include "driver/codec.hpp"
#include "driver/outside.hpp"
#include "driver/rejoin_journal.hpp"
#include "driver/state_file.hpp"
#include "os/files.hpp"
#include "samples_1_6.hpp"
#include "wire.pb.h"

#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>
#include <unistd.h>

namespace pg_ha {
namespace {

namespace fs = std::filesystem;

const std::string release_1_0 = PG_HA_SOURCE_DIR "/test/releases/1.0";
const std::string release_1_1 = PG_HA_SOURCE_DIR "/test/releases/1.1";
const std::string release_1_2 = PG_HA_SOURCE_DIR "/test/releases/1.2";
const std::string release_1_3 = PG_HA_SOURCE_DIR "/test/releases/1.3";
const std::string release_1_6 = PG_HA_SOURCE_DIR "/test/releases/1.6";
const std::string release_2_0 = PG_HA_SOURCE_DIR "/test/releases/2.0";

std::string content_of(const std::string &path) {
    std::ifstream in(path, std::ios::binary);
    EXPECT_TRUE(in) << path;
    return {std::istreambuf_iterator<char>(in), {}};
}

std::string from_hex(const std::string &line) {
    std::string bytes;
    for (std::size_t i = 0; i + 1 < line.size(); i += 2)
        bytes += static_cast<char>(std::stoi(line.substr(i, 2), nullptr, 16));
    return bytes;
}

class LastRelease : public ::testing::Test {
protected:
    void SetUp() override {
        std::string pattern = "/tmp/pg_ha-release-XXXXXX";
        ASSERT_NE(nullptr, ::mkdtemp(pattern.data()));
        directory_ = pattern;
    }
    void TearDown() override { fs::remove_all(directory_); }
    std::string directory_;
};

TEST_F(LastRelease, StateAndEchoAreReadAndWouldBeWrittenInTheSameBytes) {
    const StateView view = read_state(release_1_0, release_1_0 + "/pg_ha.echo");
    ASSERT_EQ(StateCondition::valid, view.condition);
    EXPECT_EQ("paris", view.state.node_name);
    EXPECT_EQ(3u, view.state.configuration.members.size());

    const std::string ours = directory_ + "/node", echo = directory_ + "/pg_ha.echo";
    StateFile file(ours, echo);
    DurableState state = view.state;
    for (std::uint32_t term = 1; term <= 3;
         ++term) { // each of them was saved in a term of its own, by the record before
        state.saves = term;
        state.term = static_cast<Term>(term);
        state.configuration.version.term = static_cast<Term>(term - 1);
        ASSERT_TRUE(file.save(state));
    }
    EXPECT_TRUE(content_of(release_1_0 + "/state") == content_of(ours + "/state"));
    // It ignores what stands in the place of by_hand, and behind its own bytes.
    const std::optional<Echo> theirs = read_echo(release_1_0 + "/pg_ha.echo");
    ASSERT_TRUE(theirs);
    EXPECT_EQ(read_echo(echo), (Echo{theirs->node, theirs->saves, state.by_hand, state.writes_on}));
    std::filesystem::remove(echo);
    ASSERT_TRUE(write_echo(echo, *theirs));
    EXPECT_EQ(content_of(release_1_0 + "/pg_ha.echo"), content_of(echo));
}

TEST_F(LastRelease, TheJournalOfARewindIsRead) {
    EXPECT_EQ(RejoinPhase::done, read_rejoin_journal(release_1_0).phase);
    EXPECT_EQ("rewound to timeline 7 of paris", read_rejoin_journal(release_1_0).text);
}

// Throws if the heartbeat is unreadable.
MemberReport sender_of_heartbeat(const std::string &path) {
    return std::get<Heartbeat>(decode_message(content_of(path)).value().body).self;
}

TEST_F(LastRelease, EachMessageOf1_6IsWrittenAndReadAsByThatRelease) {
    std::ifstream frames(release_1_6 + "/frames");
    std::set<std::size_t> kinds;
    outside_board().tell(samples::outside_of_1_6());
    for (const Message &sample : samples::messages_of_1_6()) {
        std::string line;
        frames >> line;
        const std::string theirs = from_hex(line);
        EXPECT_EQ(encode(sample), theirs) << line;
        const std::optional<Message> read = decode_message(theirs);
        EXPECT_EQ(read ? encode(*read) : "unreadable", theirs) << line;
        kinds.insert(sample.body.index());
    }
    outside_board().tell({});
    EXPECT_EQ(kinds.size(), 12U);
    EXPECT_EQ(outside_board().said_by(NodeId{1}), samples::outside_of_1_6());
}

// A primary of 1.6 also lists its schema's requirements, for standbys of 1.5.
TEST_F(LastRelease, TheSchemaResultsOf1_6AreReadBesideItsList) {
    const MemberReport sender = sender_of_heartbeat(release_1_6 + "/listing_heartbeat");
    EXPECT_EQ(outside_board().said_by(sender.id).schema, samples::outside_of_1_6().schema);
}

TEST_F(LastRelease, TheDefectsOf1_6KeepTheirBits) {
    unsigned bit = 26;
    for (const Defect defect : {Defect::certificate_expired, Defect::wraparound_near, Defect::schema_fails,
                                Defect::collation_differs, Defect::copy_running, Defect::lacks_slots})
        EXPECT_EQ(bit_of(defect), DefectSet{1} << bit++);
}

// Bit 40 stands for a defect of a later release.
TEST_F(LastRelease, TheHeartbeatOfAPrimaryOf1_6IsRead) {
    const MemberReport sender = sender_of_heartbeat(release_1_6 + "/heartbeat");
    const DefectSet defects = bit_of(Defect::certificate_expired) | bit_of(Defect::wraparound_near) |
                              bit_of(Defect::copy_running) | DefectSet{1} << 40;
    EXPECT_EQ(sender.fitness, (Fitness{.defects = defects, .detail = "is near wraparound", .flush_unproven = true}));

    Outside expected;
    expected.resources.set(Resource::backup_seconds, 5400);
    expected.schema = {{0x7941d5c0, outcome_passed}, {0x689bbe83, 0xfffffffe}};
    expected.logical_slots = {.for_failover = {1, 0xf0000002}, .at_risk = "audit, feed"};
    EXPECT_EQ(outside_board().said_by(sender.id), expected);
}

TEST_F(LastRelease, TheHeartbeatOfAStandbyOf1_6IsRead) {
    const MemberReport sender = sender_of_heartbeat(release_1_6 + "/standby_heartbeat");
    const Fitness fitness = {
        .defects = bit_of(Defect::schema_fails) | bit_of(Defect::collation_differs) | bit_of(Defect::lacks_slots),
        .detail = "sorts text differently",
        .candidacy = Candidacy::last_resort,
        .schema_unchecked = true};
    EXPECT_EQ(sender.fitness, fitness);

    Outside expected;
    expected.schema = {{0x7941d5c0, outcome_unfinished}, {0x1d3b1bf1, 0x436a51f6}};
    expected.logical_slots = {.copies = {0xf0000002}, .synchronizes = true};
    EXPECT_EQ(outside_board().said_by(sender.id), expected);
}

TEST_F(LastRelease, TheJournalOfAJoinOf1_6IsReadCompletely) {
    const std::string data = "/var/lib/postgresql/15/main";
    const RejoinJournal journal = read_rejoin_journal(release_1_6);
    EXPECT_EQ(journal.phase, RejoinPhase::requested);
    EXPECT_EQ(journal.data_directory, data);
    EXPECT_EQ(journal.old_server, data + ".before_join");
    EXPECT_EQ(journal.extension_files, "base/5/16390,base/5/16395");
    using Texts = std::map<std::string, std::string>;
    EXPECT_EQ(journal.candidates, (Texts{{"db1", "host='db1' port='5432' user='ha_replicator'"}}));
    const std::string secret = "cluster " + std::string(32, '1') + "\nsecret " + std::string(64, '2') + "\n";
    EXPECT_EQ(journal.files, (Texts{{"/etc/postgresql/15/main/site rules.conf", "host all all samenet md5\n"},
                                    {data + ".pg_ha/password", "*:*:*:ha_replicator:not\\:a password\n"},
                                    {data + ".pg_ha/secret", secret},
                                    {data + "/postgresql.auto.conf", "pg_ha.node_name = 'db2'\n"}}));
    write_rejoin_journal(directory_, journal);
    EXPECT_EQ(content_of(directory_ + "/rejoin"), content_of(release_1_6 + "/rejoin"));
}

// With another checksum, pg_ha_rejoin would give up a join that was requested before an update.
TEST_F(LastRelease, TheFilesBeforeAJoinOf1_6HaveTheSameChecksum) {
    const RejoinJournal journal = read_rejoin_journal(release_1_6);
    RejoinJournal moved;
    for (const auto &[path, text] : journal.files)
        moved.files[directory_ + path] = text;
    const std::string data = directory_ + journal.data_directory;
    fs::create_directories(data);
    os::write_file(data + "/postgresql.auto.conf", "work_mem = '8MB'\n");
    EXPECT_EQ(checksum_of_files(moved), journal.files_before);
}

// The files are those of a real server that was rewound after a failover.
TEST_F(LastRelease, StateAndEchoOf1_1AreReadCompletely) {
    const StateView view = read_state(release_1_1, release_1_1 + "/pg_ha.echo");
    ASSERT_EQ(StateCondition::valid, view.condition);
    const Configuration &configuration = view.state.configuration;
    EXPECT_EQ("london", view.state.node_name);
    EXPECT_EQ(3u, configuration.members.size());
    EXPECT_TRUE(configuration.lease_learned);
    EXPECT_EQ(Duration{std::chrono::milliseconds(100)}, configuration.heartbeat_interval);
    EXPECT_EQ(20 * 1024, configuration.retention_mb);
    EXPECT_EQ(12 * 3600, configuration.retention_s);
    EXPECT_EQ((std::map<std::string, std::string>{{"paris", "bad disk"}}), configuration.fences);
    EXPECT_NE(std::string::npos, content_of(release_1_1 + "/state").find(encode(view.state))) << "a field was lost or added";

    const std::optional<Echo> echo = read_echo(release_1_1 + "/pg_ha.echo");
    ASSERT_TRUE(echo);
    EXPECT_EQ(view.state.self, echo->node);
    EXPECT_EQ(view.state.saves, echo->saves);
    EXPECT_TRUE(echo->writes_on);
}

TEST_F(LastRelease, TheJournalOf1_1IsRead) {
    EXPECT_EQ(RejoinPhase::done, read_rejoin_journal(release_1_1).phase);
    EXPECT_TRUE(read_rejoin_journal(release_1_1).text.starts_with("rewound to rome's history"));
}

// As for 1.1, the files are those of a real server that was rewound after a failover.
TEST_F(LastRelease, StateEchoAndJournalOfLaterReleasesAreReadCompletely) {
    for (const std::string &release : {release_1_2, release_1_3, release_1_6 + "/server", release_2_0 + "/server"}) {
        SCOPED_TRACE(release);
        const StateView view = read_state(release, release + "/pg_ha.echo");
        ASSERT_EQ(StateCondition::valid, view.condition);
        const Configuration &configuration = view.state.configuration;
        EXPECT_EQ("london", view.state.node_name);
        EXPECT_EQ(3u, configuration.members.size());
        EXPECT_EQ(20 * 1024, configuration.retention_mb);
        EXPECT_EQ((std::map<std::string, std::string>{{"rome", "bad disk"}}), configuration.fences);
        EXPECT_NE(std::string::npos, content_of(release + "/state").find(encode(view.state))) << "a field was lost or added";

        const std::optional<Echo> echo = read_echo(release + "/pg_ha.echo");
        ASSERT_TRUE(echo);
        ASSERT_TRUE(write_echo(directory_ + "/pg_ha.echo", *echo));
        EXPECT_EQ(content_of(release + "/pg_ha.echo"), content_of(directory_ + "/pg_ha.echo"));

        const RejoinJournal journal = read_rejoin_journal(release);
        EXPECT_EQ(RejoinPhase::done, journal.phase);
        write_rejoin_journal(directory_, journal);
        EXPECT_EQ(content_of(release + "/rejoin"), content_of(directory_ + "/rejoin"));
    }
}

// Our successors will record more than we know.  Two members that pass it on must not have two records of one version.
TEST_F(LastRelease, WhatALaterVersionRecordsIsStoredAndPassedOn) {
    const std::string field = "\xC2\x3E\x03new"; // number 1000, with 3 bytes
    DurableState state = read_state(release_1_0, release_1_0 + "/pg_ha.echo").state;
    const std::string before = encode(state);
    state.configuration.unknown = state.configuration.members[1].unknown = field;
    wire::DurableState later;
    ASSERT_TRUE(later.ParseFromString(before));
    ASSERT_TRUE(later.mutable_configuration()->MergeFromString(field));
    ASSERT_TRUE(later.mutable_configuration()->mutable_members(1)->MergeFromString(field));
    EXPECT_EQ(state, decode_state(later.SerializeAsString()));
    EXPECT_EQ(later.SerializeAsString(), encode(state));

    for (std::size_t i = 0; i < 512 / field.size(); ++i)
        ASSERT_TRUE(later.mutable_configuration()->MergeFromString(field));
    EXPECT_FALSE(decode_state(later.SerializeAsString())) << "so much would not fit the state file";
}

// Release 1.6 drops a whole message over a value of an enumeration that it does not know.  Where this fails, a new value has
// come: it may be sent only where every member knows it, or has to go by an older one's number.
TEST_F(LastRelease, NoValueIsSentThatItWouldDropTheMessageFor) {
    const auto known_to_us = [](auto set) {
        wire::Message message;
        message.set_from(1);
        set(message);
        return decode_message(message.SerializeAsString()).has_value();
    };
    EXPECT_FALSE(known_to_us([](wire::Message &m) { m.mutable_heartbeat()->mutable_self()->set_role(8); })) << "Role";
    EXPECT_FALSE(known_to_us([](wire::Message &m) { m.mutable_vote_reply()->set_refusal(10); })) << "Refusal";
    EXPECT_FALSE(known_to_us([](wire::Message &m) { m.mutable_rejected()->set_why(6); })) << "Rejection";
    EXPECT_FALSE(known_to_us([](wire::Message &m) {
        wire::Member &member = *m.mutable_join_request()->mutable_self();
        member.set_id(1);
        member.set_kind(2);
    })) << "MemberKind";
    EXPECT_FALSE(known_to_us([](wire::Message &m) {
        wire::Rumours &rumours = *m.mutable_heartbeat()->mutable_rumours();
        rumours.add_member(1);
        rumours.add_incarnation(1);
        rumours.add_refutations(0);
        rumours.add_accuser(1);
        rumours.add_state(3);
    })) << "Liveness";
}

} // namespace
} // namespace pg_ha
