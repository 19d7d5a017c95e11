// SPDX-License-Identifier: PostgreSQL
//
// A line of the text has the five numbers of a RegionId, and a bit for each block in hexadecimal digits.
#include "working_set.hpp"

#include "os/strings.hpp"
#include "shared/compat_buffers.hpp"

extern "C" {
#include "catalog/catversion.h"
#include "catalog/pg_tablespace_d.h"
#include "common/hashfn.h"
#include "common/relpath.h"
}

#include <algorithm>
#include <array>
#include <fcntl.h>
#include <format>
#include <sstream>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cache {

namespace {

static_assert(RELSEG_SIZE % region_blocks == 0, "a region must lie within one file");
constexpr std::size_t regions_per_file = RELSEG_SIZE / region_blocks;
constexpr int buffers_between_checks = 65536;

std::string path_of(const RegionId &id) {
    std::string path = "global";
    if (id.tablespace == DEFAULTTABLESPACE_OID)
        path = std::format("base/{}", id.database);
    else if (id.tablespace != GLOBALTABLESPACE_OID)
        path = std::format("pg_tblspc/{}/{}/{}", id.tablespace, TABLESPACE_VERSION_DIRECTORY, id.database);
    path += std::format("/{}", id.filenode);
    if (id.fork != MAIN_FORKNUM && id.fork <= MAX_FORKNUM)
        path += std::format("_{}", forkNames[id.fork]);
    return id.number < regions_per_file ? path : std::format("{}.{}", path, id.number / regions_per_file);
}

std::string line_of(const RegionId &id, const Blocks &blocks) {
    std::vector<unsigned char> bytes;
    for (std::size_t block = 0; block < region_blocks; block++)
        if (blocks[block]) {
            bytes.resize(block / 8 + 1);
            bytes.back() |= 1U << (block % 8);
        }
    return std::format("{} {} {} {} {} {}\n", id.tablespace, id.database, id.filenode, id.fork, id.number,
                       os::to_hex(bytes));
}

Region region_in(const std::string &line) {
    Region region;
    RegionId &id = region.id;
    std::string digits;
    std::istringstream(line) >> id.tablespace >> id.database >> id.filenode >> id.fork >> id.number >> digits;
    const std::string bytes = os::from_hex(digits).value_or("");
    if (bytes.empty() || bytes.size() * 8 > region_blocks)
        throw std::runtime_error("the primary has sent an invalid list of blocks");
    for (std::size_t block = 0; block < bytes.size() * 8; block++)
        region.blocks[block] = (static_cast<unsigned char>(bytes[block / 8]) & 1U << (block % 8)) != 0;
    return region;
}

} // namespace

std::size_t RegionHash::operator()(const RegionId &id) const {
    return hash_bytes(reinterpret_cast<const unsigned char *>(&id), sizeof(id));
}

BufferedBlocks buffered_blocks(void (*check)()) {
    BufferedBlocks found;
    for (int id = 0; id < NBuffers; id++) {
        if (id % buffers_between_checks == 0)
            check();
        if (!buffer_has(id, BM_VALID | BM_PERMANENT))
            continue;
        const BufferTag tag = GetBufferDescriptor(id)->tag;
        const auto [tablespace, database, filenode] = locator_of(tag);
        const auto number = static_cast<uint32>(tag.blockNum / region_blocks);
        found[{tablespace, database, filenode, static_cast<uint32>(tag.forkNum), number}].set(tag.blockNum %
                                                                                              region_blocks);
    }
    return found;
}

RegionFile::RegionFile(const RegionId &id)
    : file_(open(path_of(id).c_str(), O_RDONLY | O_CLOEXEC)),
      start_(static_cast<off_t>(id.number % regions_per_file * region_blocks * BLCKSZ)) {
    if (struct stat status = {}; fstat(file_.get(), &status) == 0)
        count_ = std::clamp<off_t>((status.st_size - start_) / BLCKSZ, 0, region_blocks);
}

// The mapping is never accessed, so a truncation of the file does no harm.
Blocks RegionFile::cached() const {
    static const auto page_bytes = static_cast<std::size_t>(sysconf(_SC_PAGESIZE));
    const std::size_t bytes = count_ * BLCKSZ;
    std::vector<unsigned char> pages(bytes / page_bytes + 1);
    void *mapping = mmap(nullptr, bytes, PROT_NONE, MAP_SHARED, file_.get(), start_);
    if (mapping == MAP_FAILED)
        return {};
    (void)mincore(mapping, bytes, pages.data());
    munmap(mapping, bytes);
    Blocks blocks;
    for (std::size_t block = 0; block < count_; block++)
        blocks[block] = (pages[block * BLCKSZ / page_bytes] & pages[((block + 1) * BLCKSZ - 1) / page_bytes] & 1U) != 0;
    return blocks;
}

// A request to read ahead would return at once, and could fill the device's queue.
bool RegionFile::read(std::size_t first, std::size_t count) {
    (void)posix_fadvise(file_.get(), 0, 0, POSIX_FADV_RANDOM);
    buffer_.resize(count * BLCKSZ);
    return pread(file_.get(), buffer_.data(), buffer_.size(), start_ + static_cast<off_t>(first * BLCKSZ)) ==
           std::ssize(buffer_);
}

std::string describe_working_set(void (*check)()) {
    std::vector<std::pair<double, std::string>> lines;
    for (const auto &[id, buffered] : buffered_blocks(check)) {
        check();
        const Blocks blocks = buffered | RegionFile(id).cached();
        lines.emplace_back(static_cast<double>(buffered.count()) / static_cast<double>(blocks.count()),
                           line_of(id, blocks));
    }
    std::ranges::sort(lines, std::greater());
    std::string text;
    for (const auto &[share, line] : lines)
        text += line;
    return text;
}

std::vector<Region> parse_working_set(std::string_view text) {
    std::vector<Region> regions;
    for (const std::string &line : os::lines_of(text))
        regions.push_back(region_in(line));
    return regions;
}

} // namespace pg_ha::cache
