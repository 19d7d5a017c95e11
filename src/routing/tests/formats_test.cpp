// SPDX-License-Identifier: PostgreSQL
//
// Router messages and commit marks between releases: 1.2 to 1.6, whose bytes are in test/releases; this one; and
// a later one, whose records have one more field.
#include "routing/commit_mark.hpp"
#include "samples_1_6.hpp"

#include <gtest/gtest.h>

#include <fstream>
#include <map>

namespace pg_ha::routing {
namespace {

// Each line has a name, and bytes in hexadecimal.
std::map<std::string, std::string> written_by(const std::string &release, const std::string &file) {
    std::map<std::string, std::string> records;
    std::ifstream lines(PG_HA_SOURCE_DIR "/test/releases/" + release + "/" + file);
    for (std::string name, digits; lines >> name >> digits;)
        for (std::size_t i = 0; i < digits.size(); i += 2)
            records[name] += static_cast<char>(std::stoi(digits.substr(i, 2), nullptr, 16));
    return records;
}

template <class Base> struct Later : Base {
    static constexpr std::uint32_t by_default = 7;
    std::uint32_t more = by_default;
    static auto appended(auto &self) {
        if constexpr (Grown<Base>)
            return std::tuple_cat(Base::appended(self), std::tie(self.more));
        else
            return std::tie(self.more);
    }
};

std::string bytes_of(const auto &record) {
    std::string bytes;
    encode_fields(bytes, record);
    return bytes;
}

// Calls visit(sample, its fields as 1.2 has written them).
void for_each_record(auto visit) {
    const std::map<std::string, std::string> messages = written_by("1.2", "router_messages");
    const std::map<std::string, std::string> marks = written_by("1.2", "commit_marks");
    std::size_t count = 0;
    const auto check = [&](const char *name, const auto &sample, const std::string &bytes) {
        SCOPED_TRACE(name);
        count++;
        visit(sample, bytes);
    };
    samples::for_each_message([&](const char *name, const auto &sample) {
        EXPECT_EQ(messages.at(name).front(), sample.kind) << name;
        check(name, sample, messages.at(name).substr(1));
    });
    samples::for_each_request([&](const char *name, const Request &sample) { check(name, sample, messages.at(name)); });
    samples::for_each_mark<CommitMark>(
        [&](const char *name, const CommitMark &sample) { check(name, sample, marks.at(name)); });
    EXPECT_EQ(count, messages.size() + marks.size());
}

TEST(Release1_2, ItsRecordsAreReadWhole) {
    for_each_record([]<class Type>(const Type &sample, const std::string &theirs) {
        Type read;
        ASSERT_TRUE(decode_fields(theirs, read));
        EXPECT_EQ(bytes_of(read), bytes_of(sample));
    });
}

// Its decoder ignores the bytes after a record.
TEST(Release1_2, OurRecordsAndLaterOnesBeginWithItsBytes) {
    for_each_record([]<class Type>(const Type &sample, const std::string &theirs) {
        EXPECT_EQ(bytes_of(sample).substr(0, theirs.size()), theirs);
        EXPECT_EQ(bytes_of(Later<Type>{sample, 99}).substr(0, theirs.size()), theirs);
    });
}

TEST(Release1_2, NoneOfItsFieldsTakesADefault) {
    for_each_record([]<class Type>(const Type & /*sample*/, const std::string &theirs) {
        for (std::size_t size = 0; size < theirs.size(); size++) {
            Later<Type> read;
            EXPECT_FALSE(decode_fields(std::string_view(theirs).substr(0, size), read)) << size;
        }
    });
}

TEST(Release1_2, ItHasNoCapabilities) {
    const std::map<std::string, std::string> messages = written_by("1.2", "router_messages");
    Hello hello{.capabilities = own_capabilities};
    Welcome welcome{.capabilities = own_capabilities};
    ASSERT_TRUE(decode_message(messages.at("Hello"), hello));
    ASSERT_TRUE(decode_message(messages.at("Welcome"), welcome));
    EXPECT_EQ(hello.capabilities, 0U);
    EXPECT_EQ(welcome.capabilities, 0U);
}

TEST(Release1_2, EachOfItsReportsIsReadable) {
    for (const auto &[name, body] : written_by("1.2", "router_messages")) {
        const bool is_report = name != "Hello" && name != "Resume" && name != "Welcome" && !name.starts_with("Request");
        EXPECT_EQ(is_readable_report(body), is_report) << name;
    }
}

// Calls visit(sample, the same as its release has written it).
void for_each_record_since_1_3(auto visit) {
    const auto check_release = [&visit](const std::string &release, auto for_each_sample) {
        const std::map<std::string, std::string> records = written_by(release, "router_records");
        std::size_t count = 0;
        for_each_sample([&](const char *name, const auto &sample) {
            SCOPED_TRACE(release + " " + name);
            count++;
            visit(sample, records.at(name));
        });
        EXPECT_EQ(count, records.size()) << release;
    };
    check_release("1.3", [](auto check) { samples::for_each_record_of_1_3(check); });
    check_release("1.4", [](auto check) { samples::for_each_record_of_1_4(check); });
    check_release("1.6", [](auto check) { samples::for_each_record_of_1_6(check); });
}

TEST(ReleasesSince1_3, TheirRecordsAreReadWhole) {
    for_each_record_since_1_3([]<class Type>(const Type &sample, const std::string &theirs) {
        Type read;
        if constexpr (samples::IsMessage<Type>)
            ASSERT_TRUE(decode_message(theirs, read));
        else
            ASSERT_TRUE(decode_fields(theirs, read));
        EXPECT_EQ(bytes_of(read), bytes_of(sample));
    });
}

// A PoolReport differs in the length of its nested figures, which are also a sample.
TEST(ReleasesSince1_3, OurRecordsBeginWithTheirBytes) {
    for_each_record_since_1_3([]<class Type>(const Type &sample, const std::string &theirs) {
        if constexpr (!std::same_as<Type, PoolReport>) {
            EXPECT_EQ(samples::bytes_with_kind(sample).substr(0, theirs.size()), theirs);
        }
    });
}

TEST(Release1_6, EachOfItsCapabilitiesIsAnnounced) {
    EXPECT_EQ(own_capabilities & samples::capabilities_of_1_6, samples::capabilities_of_1_6);
}

// Equal bytes do not show that each value has reached its own field.
TEST(Release1_6, ItsNewFieldsAreRead) {
    const std::map<std::string, std::string> records = written_by("1.6", "router_records");
    Mobility mobility;
    ASSERT_TRUE(decode_message(records.at("Mobility.ends_with_transaction"), mobility));
    EXPECT_EQ(mobility, (Mobility{.idle_timeout_ms = 8000, .ends_with_transaction = true}));
    ASSERT_TRUE(decode_message(records.at("Mobility.hidden_pin"), mobility));
    EXPECT_EQ(mobility, (Mobility{.pin = Pin::listen, .hidden_pin = Pin::unlogged_tables}));
    PoolFigures figures;
    ASSERT_TRUE(decode_fields(records.at("PoolFigures"), figures));
    EXPECT_EQ(figures.pinned_clients, 6U);
    EXPECT_TRUE(figures.is_paused);
}

TEST(LaterRelease, ItReadsOlderRecordsWithADefault) {
    for_each_record([]<class Type>(const Type &sample, const std::string &of_1_2) {
        for (const std::string &older : {of_1_2, bytes_of(sample)}) {
            Later<Type> read{{}, 99};
            ASSERT_TRUE(decode_fields(older, read));
            EXPECT_EQ(bytes_of(read), bytes_of(Later<Type>{sample}));
        }
    });
}

TEST(LaterRelease, ItsRecordsAreReadAsFarAsTheyAreKnown) {
    for_each_record([]<class Type>(const Type &sample, const std::string & /*of_1_2*/) {
        const std::string later = bytes_of(Later<Type>{sample, 99});
        Type read;
        ASSERT_TRUE(decode_fields(later, read));
        EXPECT_EQ(bytes_of(read), bytes_of(sample));
        Later<Type> whole;
        ASSERT_TRUE(decode_fields(later, whole));
        EXPECT_EQ(whole.more, 99U);
        EXPECT_FALSE(decode_fields(std::string_view(later).substr(0, later.size() - 1), whole)) << "a cut field";
    });
}

struct Item {
    std::string_view name{};
    static auto fields(auto &self) { return std::tie(self.name); }
};

TEST(LaterRelease, ANewNestedRecordCanGrow) {
    const std::string later = samples::list_of(Later<Item>{{"a"}, 1}, Later<Item>{{"b"}, 2});
    const std::string older = samples::list_of(Item{"a"}, Item{"b"});
    std::string read;
    std::string_view rest = later;
    for (Item item; decode(rest, item);)
        read += item.name;
    rest = older;
    for (Later<Item> item; decode(rest, item);)
        read += std::string(item.name) + std::to_string(item.more);
    EXPECT_EQ(read, "aba7b7");
}

TEST(Unreadable, ARequestWithAnUnknownValue) {
    Request read;
    EXPECT_FALSE(decode_fields(bytes_of(Request{.purpose = Purpose{3}}), read));
    EXPECT_FALSE(decode_fields(bytes_of(Request{.splitting = Splitting{3}}), read));
}

TEST(Unreadable, AListWithACutItem) {
    const std::string cut = samples::list_of(NamedValue{"work_mem", "8192"}) + "x";
    Settings settings;
    Status status;
    EXPECT_FALSE(decode_fields(bytes_of(Settings{.values = cut}), settings));
    EXPECT_FALSE(decode_fields(bytes_of(Status{.tags = cut}), status));
    EXPECT_FALSE(decode_fields(bytes_of(Status{.members = cut}), status));
}

TEST(Unreadable, AReportOfAnUnknownKindOrWithAThirdTruthValue) {
    EXPECT_FALSE(is_readable_report(""));
    EXPECT_FALSE(is_readable_report("?"));
    EXPECT_TRUE(is_readable_report("T\1"));
    EXPECT_FALSE(is_readable_report("T\2"));
}

TEST(Unreadable, AMarkIsNeverTakenForAnotherRecord) {
    const std::string commit = written_by("1.2", "commit_marks").at("commit");
    CommitMark mark;
    EXPECT_EQ(read_commit_mark(commit, mark), MarkReading::read);
    EXPECT_EQ(read_commit_mark(commit + "more", mark), MarkReading::read);
    EXPECT_EQ(read_commit_mark("haM2" + commit.substr(4), mark), MarkReading::unreadable);
    for (std::size_t size = 3; size < commit.size(); size++)
        EXPECT_EQ(read_commit_mark(std::string_view(commit).substr(0, size), mark), MarkReading::unreadable) << size;
    EXPECT_EQ(read_commit_mark("xyz1" + commit.substr(4), mark), MarkReading::no_mark);
    EXPECT_EQ(read_commit_mark("", mark), MarkReading::no_mark);
}

} // namespace
} // namespace pg_ha::routing
