// SPDX-License-Identifier: PostgreSQL
//
// The journals, requests and replies of a restore and of an upgrade between releases: 1.2 to 1.6, whose bytes are in
// test/releases; this one; and a later one.
#include "client/failure.hpp"
#include "os/files.hpp"
#include "procedure_samples_1_4.hpp"
#include "procedure_samples_1_5.hpp"
#include "procedure_samples_1_6.hpp"

#include <gtest/gtest.h>

#include <filesystem>
#include <unistd.h>

namespace pg_ha::cli {
namespace {

nlohmann::json record_of_1_2(const std::string &name) {
    return nlohmann::json::from_cbor(os::read_whole_file(PG_HA_SOURCE_DIR "/test/releases/1.2/restore/" + name));
}

// Calls visit(sample, the same as 1.2 has written it).
void for_each_restore_record(auto visit) {
    visit(samples::member_journal(), record_of_1_2("member"));
    visit(samples::restore_journal(), record_of_1_2("journal"));
    visit(samples::request(), record_of_1_2("request"));
    visit(samples::reply(), record_of_1_2("reply"));
}

template <class Base> struct WithOneMoreKey : Base {
    int more = 7;
    static void keys(auto &self, auto &key) {
        Base::keys(self, key);
        key.optional("more", self.more);
    }
};

// Release 1.2 needs each of its keys, and ignores all others.
bool has_all_of(const nlohmann::json &ours, const nlohmann::json &theirs) {
    return std::ranges::all_of(nlohmann::json::diff(theirs, ours),
                               [](const nlohmann::json &change) { return change.at("op") == "add"; });
}

TEST(RestoreFormats, Release1_2AndThisOneReadEachOther) {
    for_each_restore_record([]<class Type>(const Type &sample, const nlohmann::json &theirs) {
        EXPECT_TRUE(write_record(read_record<Type>(theirs)) == write_record(sample));
        EXPECT_TRUE(has_all_of(write_record(sample), theirs));
    });
}

// Returns a function that compares a sample with the file in which that release has written it.
auto comparison_with(const std::string &release) {
    return [release]<class Type>(const std::string &file, const Type &sample) {
        const std::string path = PG_HA_SOURCE_DIR "/test/releases/" + release + "/" + file;
        const auto theirs = nlohmann::json::from_cbor(os::read_whole_file(path));
        EXPECT_TRUE(write_record(read_record<Type>(theirs)) == write_record(sample)) << path;
        EXPECT_TRUE(has_all_of(write_record(sample), theirs)) << path;
    };
}

TEST(RestoreFormats, ReleasesSince1_3AndThisOneReadEachOthersRestoresAndUpgrades) {
    samples::for_each_restore_record_of_1_3(comparison_with("1.3"));
    samples::for_each_upgrade_record_of_1_3(comparison_with("1.3"));
    samples::for_each_procedure_record_of_1_4(comparison_with("1.4"));
    samples::for_each_procedure_record_of_1_5(comparison_with("1.5"));
    samples::for_each_restore_record_of_1_6(comparison_with("1.6"));
    samples::for_each_upgrade_record_of_1_6(comparison_with("1.6"));
}

TEST(RestoreFormats, AnOptionalKeyIsReadInBothDirections) {
    for_each_restore_record([]<class Type>(const Type &sample, const nlohmann::json &of_1_2) {
        EXPECT_EQ(read_record<WithOneMoreKey<Type>>(of_1_2).more, 7);
        EXPECT_EQ(read_record<WithOneMoreKey<Type>>(write_record(sample)).more, 7);
        const nlohmann::json later = write_record(WithOneMoreKey<Type>{sample, 99});
        EXPECT_EQ(read_record<WithOneMoreKey<Type>>(later).more, 99);
        EXPECT_TRUE(write_record(read_record<Type>(later)) == write_record(sample));
        EXPECT_TRUE(has_all_of(later, of_1_2));
    });
}

TEST(RestoreFormats, NoKeyOf1_2TakesADefault) {
    for_each_restore_record([]<class Type>(const Type & /*sample*/, const nlohmann::json &theirs) {
        for (const auto &entry : theirs.items()) {
            nlohmann::json lacking = theirs;
            lacking.erase(entry.key());
            EXPECT_THROW(read_record<Type>(lacking), nlohmann::json::exception) << entry.key();
        }
    });
}

// 258 would be cut to 2, which stops the server.
TEST(RestoreFormats, AnUnknownStepIsRefused) {
    nlohmann::json request = record_of_1_2("request");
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
    nlohmann::json expected = record_of_1_2("journal");
    expected.update({{"stage", 7}, {"format", 1}});
    EXPECT_TRUE(
        has_all_of(nlohmann::json::from_cbor(os::read_whole_file(restore_directory(server) + "/journal")), expected));
}

// The hint for a damaged journal says to remove it.
TEST_F(RestoreJournalFiles, ALaterFormatOrStageIsRefusedAndNotCalledDamaged) {
    for (const std::string name : {"member", "journal"}) {
        nlohmann::json staged = record_of_1_2(name);
        staged["stage"] = name == "member" ? 5 : 8;
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "has stage", refusal_of(name, staged));
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "has format 2", refusal_of(name, {{"format", 2}}));
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "finish the restore", refusal_of(name, {{"format", 2}}));
        EXPECT_PRED_FORMAT2(testing::IsSubstring, "is damaged", refusal_of(name, {{"format", 1}}));
    }
}

} // namespace
} // namespace pg_ha::cli
