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

std::string wal_record(char manager, char info, const std::string &data) {
    const auto size = static_cast<std::uint32_t>(data.size());
    const std::string body = (size < 256 ? "\xFF" + bytes_of<std::uint8_t>(size) : "\xFE" + bytes_of(size)) + data;
    const std::string header =
        bytes_of<std::uint32_t>(24 + body.size()) + std::string(12, '\1') + info + manager + std::string(2, '\0');
    return header + bytes_of(crc32c(crc32c(0, body.data(), body.size()), header.data(), header.size())) + body;
}

// Two segments of two pages each.
std::vector<unsigned char> wal_of(const std::vector<std::string> &records) {
    std::string wal;
    for (const std::string &record : records) {
        wal.resize((wal.size() + 7) / 8 * 8);
        for (std::size_t i = 0; i < record.size(); i++) {
            if (wal.size() % wal_page == 0) {
                const bool is_first = wal.size() % wal_file == 0;
                wal += bytes_of<std::uint16_t>(0xD110) + bytes_of<std::uint16_t>(i > 0 ? 1 : 0) + bytes_of(1U) +
                       bytes_of(wal_start + wal.size()) + bytes_of<std::uint32_t>(i > 0 ? record.size() - i : 0) +
                       std::string(4, '\0');
                wal += is_first ? std::string(12, '\0') + bytes_of<std::uint32_t>(wal_page) : "";
            }
            wal += record[i];
        }
    }
    wal.resize(2 * wal_file);
    return {wal.begin(), wal.end()};
}

std::vector<unsigned char> scanned(std::vector<unsigned char> wal, bool disables_tablespaces) {
    scan_segment(std::span(wal).first(wal_file), disables_tablespaces);
    scan_segment(std::span(wal).last(wal_file), disables_tablespaces);
    return wal;
}

} // namespace

TEST(WalSegment, DisablesCreateTablespaceAcrossPagesAndSegments) {
    for (const std::string &path : {std::string("oid./srv/fast"), "oid./" + std::string(300, 'x')}) {
        const std::string create = wal_record(5, 0, path);
        const std::string drop = wal_record(5, 0x10, "oid.");
        for (std::size_t size = create.size(); size < wal_file + 100; size += 8) {
            const std::string row = wal_record(10, 0, create + std::string(size - create.size(), 'r'));
            const std::vector<unsigned char> wal = wal_of({row, create, drop});
            ASSERT_EQ(scanned(wal, true), wal_of({row, wal_record(0, 0x20, path), drop})) << size;
            ASSERT_EQ(scanned(wal, false), wal) << size;
        }
    }
}

TEST(WalSegment, FindsTheLastCompleteRecord) {
    const std::string small = wal_record(10, 0, "123456");
    std::vector<unsigned char> wal = wal_of({small, small, wal_record(10, 0, std::string(wal_file, 'r'))});
    EXPECT_EQ(scan_segment(std::span(wal).first(wal_file), false), wal_start + 40 + small.size());
    EXPECT_EQ(scan_segment(std::span(wal).last(wal_file), false), 0U);
    std::vector<unsigned char> garbage(wal_file, 0xFF);
    EXPECT_EQ(scan_segment(garbage, true), 0U);
}
