// SPDX-License-Identifier: PostgreSQL
//
// What ha_page_digests() returns for each page, and pg_hactl verify compares. In the result, each one has 13 bytes:
// the kind, the LSN and the CRC, the numbers with their most significant byte first.
#pragma once

#include <cstddef>
#include <cstdint>

namespace pg_ha {

enum class PageKind : std::uint8_t {
    missing = 0, // behind the end of the file
    empty = 1,   // zeros, or initialized without WAL and without content
    invalid = 2, // a wrong header or checksum, or an I/O error
    data = 3,
};

struct PageDigest { // NOLINT(clang-analyzer-optin.performance.Padding): in the order of its encoding
    PageKind kind = PageKind::missing;
    std::uint64_t lsn = 0;
    std::uint32_t crc = 0;

    bool operator==(const PageDigest &) const = default;
};

inline constexpr std::size_t page_digest_bytes = 13;
inline constexpr std::uint32_t page_digests_max = 4096; // of one call

} // namespace pg_ha
