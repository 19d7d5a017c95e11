// SPDX-License-Identifier: PostgreSQL
#include "stored_segment.hpp"

#include "pgbackrest.hpp"

#include "os/strings.hpp"

#include <archive.h>
#include <openssl/sha.h>

#include <array>
#include <memory>

namespace pg_ha::cli {

bool has_checksum_of(const std::string &path, std::span<const unsigned char> segment) {
    std::array<unsigned char, SHA_DIGEST_LENGTH> digest{};
    ::SHA1(segment.data(), segment.size(), digest.data());
    return path.find(os::to_hex(digest)) != std::string::npos;
}

std::vector<unsigned char> read_stored_segment(const Repository &repository, const std::string &path,
                                               std::uint64_t segment_bytes) {
    const std::string stored = read_repository_file(repository, path).value_or("");
    const std::unique_ptr<::archive, int (*)(::archive *)> reader(::archive_read_new(), ::archive_read_free);
    for (const auto support :
         {::archive_read_support_filter_zstd, ::archive_read_support_filter_gzip, ::archive_read_support_filter_lz4,
          ::archive_read_support_filter_bzip2, ::archive_read_support_format_raw})
        support(reader.get());
    std::vector<unsigned char> segment(segment_bytes);
    ::archive_entry *entry = nullptr;
    if (::archive_read_open_memory(reader.get(), stored.data(), stored.size()) != ARCHIVE_OK ||
        ::archive_read_next_header(reader.get(), &entry) != ARCHIVE_OK ||
        ::archive_read_data(reader.get(), segment.data(), segment.size()) < 0 || !has_checksum_of(path, segment))
        segment.clear();
    return segment;
}

} // namespace pg_ha::cli
