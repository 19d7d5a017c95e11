// SPDX-License-Identifier: PostgreSQL
//
// A server's working set: the blocks in shared_buffers, and the blocks near them in the kernel's cache. A large scan
// passes through a small ring of buffers, so what it has left in the kernel's cache is not part of the set.
//
// Must never take a lock or write to shared memory, because a child without a PGPROC uses it. So each result may be
// outdated, or name a file that does not exist.
#pragma once

#include "os/descriptor.hpp"

#include <bitset>
#include <unordered_map>
#include <vector>

namespace pg_ha::cache {

// A region is an aligned part of a relation's fork with this many blocks, which is usually 16 MB.
inline constexpr std::size_t region_blocks = 2048;
using Blocks = std::bitset<region_blocks>;

struct RegionId {
    std::uint32_t tablespace, database, filenode, fork, number;

    bool operator==(const RegionId &) const = default;
};

struct RegionHash {
    std::size_t operator()(const RegionId &id) const;
};

using BufferedBlocks = std::unordered_map<RegionId, Blocks, RegionHash>;

// The blocks of permanent relations in this server's shared_buffers. It calls `check`, which may throw, now and then.
BufferedBlocks buffered_blocks(void (*check)());

// A region of this server's files. It has no blocks if its file cannot be opened.
class RegionFile {
public:
    explicit RegionFile(const RegionId &id);

    [[nodiscard]] Blocks existing() const { return ~Blocks() >> (region_blocks - count_); }

    // The blocks in the kernel's cache. This reads nothing from the disk.
    [[nodiscard]] Blocks cached() const;

    // Brings these blocks, and no others, into the kernel's cache. Returns false unless it has read them all.
    bool read(std::size_t first, std::size_t count);

private:
    Fd file_;
    off_t start_;
    std::size_t count_ = 0;
    std::vector<char> buffer_;
};

struct Region {
    RegionId id{};
    Blocks blocks;
};

// This server's working set, with a line for each region. The region with the largest share in shared_buffers is first.
std::string describe_working_set(void (*check)());

// Throws if a line is invalid.
std::vector<Region> parse_working_set(std::string_view text);

} // namespace pg_ha::cache
