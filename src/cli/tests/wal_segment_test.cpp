// SPDX-License-Identifier: PostgreSQL
#include "cli/backup/wal_segment.hpp"

#include "os/descriptor.hpp"

#include <gtest/gtest.h>

#include <cstring>
#include <string>
#include <vector>

using namespace pg_ha;
using namespace pg_ha::cli;

namespace {

constexpr std::size_t wal_page = 1024;
constexpr std::size_t wal_file = 2 * wal_page;
constexpr std::uint64_t wal_start = 1U << 20U;

template <class Value> std::string bytes_of(Value value) {
    std::string bytes(sizeof value, '\0');
    std::memcpy(bytes.data(), &value, sizeof value);
    return bytes;
}

std::string wal_record(char manager, char info, const std::string &data, std::uint32_t transaction = 700) {
    const auto size = static_cast<std::uint32_t>(data.size());
    const std::string body = (size < 256 ? "\xFF" + bytes_of<std::uint8_t>(size) : "\xFE" + bytes_of(size)) + data;
    return bytes_of<std::uint32_t>(24 + body.size()) + bytes_of(transaction) + std::string(8, '\0') + info + manager +
           std::string(6, '\0') + body;
}

std::string linked(std::string record, std::uint64_t previous) {
    record.replace(8, 8, bytes_of(previous));
    return record.replace(20, 4, bytes_of(crc32c(crc32c(0, &record[24], record.size() - 24), record.data(), 20)));
}

// The time is in seconds since 2000.
std::string commit_at(std::int64_t time) { return wal_record(1, 0, bytes_of(time * one_second)); }

// Two segments of two pages each.
std::vector<unsigned char> wal_of(const std::vector<std::string> &records) {
    std::string wal;
    std::uint64_t previous = 0;
    for (const std::string &unlinked : records) {
        const std::string record = linked(unlinked, previous);
        wal.resize((wal.size() + 7) / 8 * 8);
        for (std::size_t i = 0; i < record.size(); i++) {
            if (wal.size() % wal_page == 0) {
                const bool is_first = wal.size() % wal_file == 0;
                wal += bytes_of<std::uint16_t>(0xD110) + bytes_of<std::uint16_t>(i > 0 ? 1 : 0) + bytes_of(1U) +
                       bytes_of(wal_start + wal.size()) + bytes_of<std::uint32_t>(i > 0 ? record.size() - i : 0) +
                       std::string(4, '\0');
                wal += is_first ? std::string(12, '\0') + bytes_of<std::uint32_t>(wal_page) : "";
            }
            previous = i == 0 ? wal_start + wal.size() : previous;
            wal += record[i];
        }
    }
    wal.resize(2 * wal_file);
    return {wal.begin(), wal.end()};
}

std::vector<unsigned char> without_tablespaces(std::vector<unsigned char> wal) {
    disable_tablespace_records(std::span(wal).first(wal_file));
    disable_tablespace_records(std::span(wal).last(wal_file));
    return wal;
}

// In an order in which recovery may fetch the segments.
TargetSearch searched(std::vector<unsigned char> wal, std::int64_t time) {
    TargetSearch search(wal_start + 40, (946'684'800 + time) * one_second);
    for (const std::size_t segment : {1, 0, 0, 1})
        search.read(std::span(wal).subspan(segment * wal_file, wal_file));
    return search;
}

} // namespace

TEST(WalSegment, DisablesCreateTablespaceAcrossPagesAndSegments) {
    for (const std::string &path : {std::string("oid./srv/fast"), "oid./" + std::string(300, 'x')}) {
        const std::string create = wal_record(5, 0, path);
        const std::string drop = wal_record(5, 0x10, "oid.");
        for (std::size_t size = create.size(); size < wal_file + 100; size += 8) {
            const std::string row = wal_record(10, 0, create + std::string(size - create.size(), 'r'));
            const std::vector<unsigned char> wal = wal_of({row, create, drop});
            ASSERT_EQ(without_tablespaces(wal), wal_of({row, wal_record(0, 0x20, path), drop})) << size;
        }
    }
}

TEST(WalSegment, FindsTheLastCompleteRecord) {
    const std::string small = wal_record(10, 0, "123456");
    const auto last_of = [](const std::vector<unsigned char> &wal) {
        return searched(wal, 0).last_record() - wal_start;
    };
    EXPECT_EQ(last_of(wal_of({small, small, wal_record(10, 0, std::string(2 * wal_file, 'r'))})), 72U);
    EXPECT_EQ(last_of(wal_of({small, small, wal_record(10, 0, std::string(wal_file, 'r'))})), 104U);
    std::vector<unsigned char> recycled = wal_of({small, small});
    std::ranges::copy(linked(small, 4711), recycled.begin() + 104);
    EXPECT_EQ(last_of(recycled), 72U);
    EXPECT_EQ(last_record_in(std::span(recycled).first(wal_file)), wal_start + 72);
    EXPECT_EQ(last_record_in(std::span(recycled).last(wal_file)), 0U);
    const std::vector<unsigned char> garbage(2 * wal_file, 0xFF);
    EXPECT_EQ(searched(garbage, 0).last_record(), 0U);
    EXPECT_EQ(without_tablespaces(garbage), garbage);
}

TEST(WalSegment, FindsADropDatabaseThatCommitsAfterTheTarget) {
    for (std::size_t size = 0; size < wal_file + 100; size += 8) {
        const std::vector<unsigned char> wal = wal_of(
            {commit_at(10), wal_record(10, 0, std::string(size, 'r')), wal_record(4, 0x20, "oid."), commit_at(20)});
        ASSERT_FALSE(searched(wal, 9).has_late_removal()) << size;
        ASSERT_EQ(searched(wal, 19).last_transaction_end(), wal_start + 40) << size;
        ASSERT_TRUE(searched(wal, 19).has_late_removal()) << size;
        ASSERT_TRUE(searched(wal, 19).is_found()) << size;
        ASSERT_FALSE(searched(wal, 20).has_late_removal()) << size;
        ASSERT_FALSE(searched(wal, 20).is_found()) << size;
    }
    const std::vector<unsigned char> moved = wal_of({commit_at(10), wal_record(4, 0x20, "oid.", 0), commit_at(20)});
    EXPECT_FALSE(searched(moved, 15).has_late_removal());
}
