// SPDX-License-Identifier: PostgreSQL
//
// Router messages between releases: 1.6, whose bytes are in test/releases; this one; and a later one, whose records
// have one more field. The WAL can also have the commit marks and reservations of earlier releases.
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

// Calls visit(sample, its fields as 1.6 has written them).
void for_each_record(auto visit) {
    const std::map<std::string, std::string> records = written_by("1.6", "router_records");
    std::size_t count = 0;
    samples::for_each_record_of_1_6([&]<class Type>(const char *name, const Type &sample) {
        SCOPED_TRACE(name);
        count++;
        std::string theirs = records.at(name);
        if constexpr (samples::IsMessage<Type>) {
            EXPECT_EQ(theirs.front(), Type::kind);
            theirs.erase(0, 1);
        }
        visit(sample, theirs);
    });
    EXPECT_EQ(count, records.size());
}

TEST(Release1_6, ItsRecordsAreReadWhole) {
    for_each_record([]<class Type>(const Type &sample, const std::string &theirs) {
        Type read;
        ASSERT_TRUE(decode_fields(theirs, read));
        EXPECT_EQ(bytes_of(read), bytes_of(sample));
    });
}

// Its decoder ignores the bytes after a record.
TEST(Release1_6, OurRecordsAndLaterOnesBeginWithItsBytes) {
    for_each_record([]<class Type>(const Type &sample, const std::string &theirs) {
        EXPECT_EQ(bytes_of(sample).substr(0, theirs.size()), theirs);
        EXPECT_EQ(bytes_of(Later<Type>{sample, 99}).substr(0, theirs.size()), theirs);
    });
}

TEST(Release1_6, OnlyAnAppendedFieldTakesADefault) {
    for_each_record([]<class Type>(const Type & /*sample*/, const std::string &theirs) {
        Later<Type> read;
        std::string_view appended = theirs;
        ASSERT_TRUE(decode_first_fields(appended, read));
        for (std::size_t size = 0; size < theirs.size() - appended.size(); size++)
            EXPECT_FALSE(decode_fields(std::string_view(theirs).substr(0, size), read)) << size;
    });
}

TEST(Release1_6, EachOfItsReportsIsReadable) {
    const std::map<std::string, std::string> records = written_by("1.6", "router_records");
    samples::for_each_report_of_1_6([&]<class Type>(const char *name, const Type & /*sample*/) {
        EXPECT_EQ(is_readable_report(records.at(name)), samples::IsMessage<Type>) << name;
    });
    for (const char *name : {"Hello", "Resume", "Welcome", "Request.session"})
        EXPECT_FALSE(is_readable_report(records.at(name))) << name;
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

TEST(StoredRecords, TheCommitMarksOfRelease1_2AreReadWhole) {
    const std::map<std::string, std::string> marks = written_by("1.2", "commit_marks");
    samples::for_each_mark([&marks](const std::string &name, const CommitMark &sample) {
        CommitMark read;
        ASSERT_EQ(read_commit_mark(marks.at(name.substr(name.find('.') + 1)), read), MarkReading::read);
        EXPECT_EQ(bytes_of(read), bytes_of(sample));
    });
}

TEST(StoredRecords, AReservationOfRelease1_3IsReadWhole) {
    ReservationRecord read;
    ASSERT_TRUE(decode_fields(written_by("1.3", "reservation").at("ReservationRecord"), read));
    EXPECT_EQ(bytes_of(read),
              bytes_of(ReservationRecord{ReservationRecord::format, 5, 10, 0x0102, 0x0304, 2, 3, true}));
}

TEST(LaterRelease, ItReadsOlderRecordsWithADefault) {
    for_each_record([]<class Type>(const Type &sample, const std::string &of_1_6) {
        for (const std::string &older : {of_1_6, bytes_of(sample)}) {
            Later<Type> read{{}, 99};
            ASSERT_TRUE(decode_fields(older, read));
            EXPECT_EQ(bytes_of(read), bytes_of(Later<Type>{sample}));
        }
    });
}

TEST(LaterRelease, ItsRecordsAreReadAsFarAsTheyAreKnown) {
    for_each_record([]<class Type>(const Type &sample, const std::string & /*of_1_6*/) {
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
