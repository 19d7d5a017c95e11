// SPDX-License-Identifier: PostgreSQL
//
// The layout is that of access/xlog_internal.h and access/xlogrecord.h, which is the same in PostgreSQL 15 to 18.
#include "wal_segment.hpp"

#include "os/descriptor.hpp"

#include <algorithm>
#include <cstring>

namespace pg_ha::cli {

namespace {

using Bytes = std::span<unsigned char>;

// A page header
constexpr std::size_t page_flags_at = 2;
constexpr std::size_t page_address_at = 8;
constexpr std::size_t page_remaining_at = 16;
constexpr std::size_t page_size_at = 36; // on the first page only
constexpr std::size_t short_header_bytes = 24;
constexpr std::size_t long_header_bytes = 40;
constexpr std::uint16_t continues_record = 1;

// A record header ends with one aligned word, which no page boundary splits: info, resource manager, padding, CRC.
constexpr std::size_t word_bytes = 8;
constexpr std::size_t kind_at = 16;
constexpr std::size_t kind_bytes = 4;
constexpr unsigned char operation_mask = 0xF0;
constexpr unsigned char xlog_manager = 0;
constexpr unsigned char xlog_noop = 0x20;
constexpr unsigned char tablespace_manager = 5;
constexpr unsigned char tablespace_create = 0;
constexpr unsigned char short_data = 255;
constexpr unsigned char long_data = 254;

template <class Value> Value read(Bytes bytes, std::size_t at) {
    Value value{};
    std::memcpy(&value, &bytes[at], sizeof value);
    return value;
}

std::size_t aligned(std::size_t size) { return (size + word_bytes - 1) / word_bytes * word_bytes; }

// The CRC covers these four bytes last, and is linear. So it can be corrected without the rest of the record.
void disable_if_tablespace(Bytes word) {
    if (word[1] != tablespace_manager || (word[0] & operation_mask) != tablespace_create)
        return;
    std::uint32_t crc = read<std::uint32_t>(word, kind_bytes) ^ crc32c(0, word.data(), kind_bytes);
    word[0] = xlog_noop;
    word[1] = xlog_manager;
    crc ^= crc32c(0, word.data(), kind_bytes);
    std::memcpy(&word[kind_bytes], &crc, sizeof crc);
}

// How many bytes of the first record are in the previous segment. That matters only if its header is split, and is then
// evident for a record that has nothing but main data: the length of that data must fit.
std::size_t bytes_before(Bytes rest, std::size_t remaining) {
    for (const std::size_t word : {std::size_t{0}, word_bytes}) {
        const std::size_t data = word + word_bytes;
        const bool is_short = rest[data] == short_data && data + 2 + rest[data + 1] == remaining;
        const bool is_long = rest[data] == long_data && data + 5 + read<std::uint32_t>(rest, data + 1) == remaining;
        if ((is_short || is_long) && read<std::uint16_t>(rest, word + 2) == 0)
            return kind_at - word;
    }
    return kind_at + word_bytes;
}

class Scanner {
public:
    explicit Scanner(bool disables_tablespaces) : disables_tablespaces_(disables_tablespaces) {}

    [[nodiscard]] std::uint64_t last_record() const { return last_record_; }

    // Returns false at the end of the WAL.
    bool scan_page(Bytes page, std::uint64_t address, bool is_first) {
        if (read<std::uint64_t>(page, page_address_at) != address)
            return false;
        std::size_t at = is_first ? long_header_bytes : short_header_bytes;
        // Otherwise a crash has cut off the previous record, if it is incomplete.
        if ((read<std::uint16_t>(page, page_flags_at) & continues_record) != 0) {
            const std::size_t remaining = read<std::uint32_t>(page, page_remaining_at);
            if (is_first)
                seen_ = bytes_before(page.subspan(at), remaining);
            at += scan_part(page.subspan(at), remaining);
        }
        while (at < page.size()) {
            const std::size_t length = read<std::uint32_t>(page, at);
            if (length < kind_at + word_bytes)
                return false;
            record_ = address + at;
            seen_ = 0;
            at += scan_part(page.subspan(at), length);
        }
        return true;
    }

private:
    // Returns how much of `rest`, the rest of a page, the current record takes.
    std::size_t scan_part(Bytes rest, std::size_t remaining) {
        const std::size_t here = std::min(remaining, rest.size());
        if (disables_tablespaces_ && seen_ <= kind_at && seen_ + here >= kind_at + word_bytes)
            disable_if_tablespace(rest.subspan(kind_at - seen_, word_bytes));
        seen_ += here;
        if (here == remaining)
            last_record_ = record_;
        return aligned(here);
    }

    bool disables_tablespaces_;
    std::uint64_t record_ = 0;
    std::size_t seen_ = 0; // bytes of the current record
    std::uint64_t last_record_ = 0;
};

} // namespace

std::uint64_t scan_segment(Bytes segment, bool disables_tablespaces) {
    constexpr std::size_t page_bytes_min = 1024;
    const std::size_t page_bytes = segment.size() < page_bytes_min ? 0 : read<std::uint32_t>(segment, page_size_at);
    if (page_bytes < page_bytes_min || segment.size() % page_bytes != 0)
        return 0; // PostgreSQL rejects such a file
    const auto start = read<std::uint64_t>(segment, page_address_at);
    Scanner scanner(disables_tablespaces);
    std::size_t at = 0;
    while (at < segment.size() && scanner.scan_page(segment.subspan(at, page_bytes), start + at, at == 0))
        at += page_bytes;
    return scanner.last_record();
}

} // namespace pg_ha::cli
