// SPDX-License-Identifier: PostgreSQL
//
// The journals of a restore and of an upgrade since release 1.2, and the requests and replies of 1.6, whose bytes are
// in test/releases; and those of a later release.
#include "client/failure.hpp"
#include "os/files.hpp"
#include "procedure_samples.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <unistd.h>

namespace pg_ha::cli {
namespace {

nlohmann::json recorded(const std::string &file) {
    return nlohmann::json::from_cbor(os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/" + file));
}

void for_each_record(auto visit) {
    samples::for_each_restore_journal(visit);
    samples::for_each_upgrade_journal(visit);
    samples::for_each_step_message(visit);
}

template <class Base> struct WithOneMoreKey : Base {
    int more = 7;
    static void keys(auto &self, auto &key) {
        Base::keys(self, key);
        key.optional("more", self.more);
    }
};

// A release needs no other keys than its own, and ignores the rest.
bool has_all_of(const nlohmann::json &ours, const nlohmann::json &theirs) {
    return std::ranges::all_of(nlohmann::json::diff(theirs, ours),
                               [](const nlohmann::json &change) { return change.at("op") == "add"; });
}

TEST(RestoreFormats, EachReleasedRecordIsReadWholeAndKeepsItsKeys) {
    for_each_record([]<class Type>(const std::string &file, const Type &sample) {
        EXPECT_TRUE(write_record(read_record<Type>(recorded(file))) == write_record(sample)) << file;
        EXPECT_TRUE(has_all_of(write_record(sample), recorded(file))) << file;
    });
}

TEST(RestoreFormats, AnOptionalKeyIsReadInBothDirections) {
    for_each_record([]<class Type>(const std::string &file, const Type &sample) {
        EXPECT_EQ(read_record<WithOneMoreKey<Type>>(recorded(file)).more, 7);
        EXPECT_EQ(read_record<WithOneMoreKey<Type>>(write_record(sample)).more, 7);
        const nlohmann::json later = write_record(WithOneMoreKey<Type>{sample, 99});
        EXPECT_EQ(read_record<WithOneMoreKey<Type>>(later).more, 99);
        EXPECT_TRUE(write_record(read_record<Type>(later)) == write_record(sample));
        EXPECT_TRUE(has_all_of(later, recorded(file)));
    });
}

template <class Type> void expect_each_key_is_required(const nlohmann::json &whole) {
    for (const auto &entry : whole.items()) {
        nlohmann::json lacking = whole;
        lacking.erase(entry.key());
        EXPECT_THROW(read_record<Type>(lacking), nlohmann::json::exception) << entry.key();
    }
}

TEST(RestoreFormats, NoKeyOfAJournalOf1_2TakesADefault) {
    expect_each_key_is_required<MemberJournal>(recorded("1.2/restore/member"));
    expect_each_key_is_required<RestoreJournal>(recorded("1.2/restore/journal"));
}

// 258 would be cut to 2, which stops the server.
TEST(RestoreFormats, AnUnknownStepIsRefused) {
    nlohmann::json request = recorded("1.6/restore/request");
    for (const int kind : {8, 258, -1}) {
        request["kind"] = kind;
        EXPECT_THROW(read_record<StepRequest>(request), FromLaterRelease) << kind;
    }
}

class RestoreJournalFiles : public testing::Test {
protected:
    void SetUp() override {
        server.directory = testing::TempDir() + "pg_hactl-journals-" + std::to_string(::getpid());
        std::filesystem::copy(PG_HA_SOURCE_DIR "/test/releases/1.2/restore", restore_directory(server));
    }
    void TearDown() override { std::filesystem::remove_all(restore_directory(server)); }

    std::string refusal_of(const std::string &name, const nlohmann::json &content) {
        std::string bytes;
        nlohmann::json::to_cbor(content, bytes);
        os::write_file(restore_directory(server) + "/" + name, bytes);
        try {
            name == "member" ? (void)read_member_journal(server) : (void)read_restore_journal(server);
            return "";
        } catch (const Failure &failure) {
            return failure.what() + ("\n" + failure.hint());
        }
    }

    LocalServer server;
};

TEST_F(RestoreJournalFiles, AnUnfinishedRestoreOf1_2Continues) {
    EXPECT_TRUE(read_member_journal(server).is_unfinished());
    RestoreJournal journal = read_restore_journal(server);
    EXPECT_TRUE(journal.must_be_finished());
    journal.stage = RestoreStage::done;
    write_journal(server, journal);
    nlohmann::json expected = recorded("1.2/restore/journal");
    expected.update({{"stage", 7}, {"format", 1}});
    EXPECT_TRUE(
        has_all_of(nlohmann::json::from_cbor(os::read_whole_file(restore_directory(server) + "/journal")), expected));
}

// The hint for a damaged journal says to remove it.
TEST_F(RestoreJournalFiles, ALaterFormatOrStageIsRefusedAndNotCalledDamaged) {
    for (const std::string name : {"member", "journal"}) {
        nlohmann::json staged = recorded("1.2/restore/" + name);
        staged["stage"] = name == "member" ? 5 : 8;
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "has stage", refusal_of(name, staged));
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "has format 2", refusal_of(name, {{"format", 2}}));
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "finish the restore", refusal_of(name, {{"format", 2}}));
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "is damaged", refusal_of(name, {{"format", 1}}));
    }
}

} // namespace
} // namespace pg_ha::cli
