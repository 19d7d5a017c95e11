// SPDX-License-Identifier: PostgreSQL
//
// The file is one block of 40 bytes, far below a sector, written in place: it is the old one or the new
// one.  Should a disk tear it all the same, its checksum fails, and the node merely loses its vote.
#include "state_echo.hpp"

#include "core/planted.hpp"
#include "os/descriptor.hpp"

#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr std::uint32_t echo_magic = 0x45684770; // "pGhE"
constexpr std::uint32_t echo_format = 1;

struct Block {
    std::uint32_t magic = 0;
    std::uint32_t format = 0;
    std::uint64_t node = 0;
    std::uint64_t saves = 0;
    std::uint32_t by_hand = 0;
    std::uint32_t checksum = 0; // CRC-32C of what stands before it
    // Release 1.0 neither reads nor writes the rest.  What it leaves standing there fails the second checksum.
    std::uint32_t writes_on = 0;
    std::uint32_t whole_checksum = 0;
};
constexpr std::size_t first_part = offsetof(Block, writes_on);
static_assert(first_part == 32 && sizeof(Block) == 40);

std::uint32_t checksum(const Block &block) { return crc32c(0, &block, offsetof(Block, checksum)); }
// Goes on from the first: over bytes that end with their own checksum, a CRC is always the same.
std::uint32_t whole_checksum(const Block &block) { return crc32c(block.checksum, &block.writes_on, sizeof(block.writes_on)); }

} // namespace

const char *describe(StateCondition condition) {
    switch (condition) {
    case StateCondition::valid: return "it is valid";
    case StateCondition::missing: return "the state file does not exist";
    case StateCondition::corrupt: return "its checksum or its format is wrong";
    case StateCondition::foreign_data: return "the data directory was cloned, restored or rewound since it was saved";
    case StateCondition::old_state: return "it is an old copy: the data directory has seen a newer one";
    case StateCondition::old_data: return "the data directory is an old copy: its WAL may lack what this node confirmed";
    case StateCondition::made_by_hand: return "the server was promoted manually, or has run as a primary without pg_ha";
    }
    return "unknown";
}

const char *advice(StateCondition condition) {
    switch (condition) {
    case StateCondition::old_state:
        return "Never restore a state directory. Remove the file \"state\" in it instead, and the server joins as a new member.";
    case StateCondition::old_data:
    case StateCondition::foreign_data:
        return "No action is needed if the data directory was replaced on purpose. Next time, also remove the file \"state\" in the state directory.";
    case StateCondition::made_by_hand:
        return "The server rejoins as a standby, and its own writes are discarded. To keep them, stop it now and copy its data directory.";
    default:
        return "If this happens at each start, the state directory does not survive restarts.";
    }
}

Echo echo_of(const DurableState &state) {
    return {state.self, state.saves, planted(Bug::by_hand_forgotten) ? Timeline::none : state.by_hand, state.writes_on};
}

Echo echo_for_standby(Echo echo, Timeline timeline, bool wrote) {
    if (!echo.writes_on || echo.writes_on == timeline)
        return echo;
    if (wrote && echo.by_hand == Timeline::none && !planted(Bug::by_hand_unnoticed))
        return {NodeId::none, 0, timeline, Timeline::none};
    echo.writes_on = Timeline::none; // that term is over, also if it never opened for it
    return echo;
}

Timeline elected_timeline(const std::optional<Echo> &echo, NodeId self, Timeline written) {
    if (!echo || !echo->writes_on)
        return written;                                                                          // nothing tells otherwise
    return echo->node == self || echo->writes_on == written ? *echo->writes_on : Timeline::none; // a clone has its primary's echo
}

StateCondition judge(const DurableState &state, const std::optional<Echo> &echo) {
    if (planted(Bug::echo_ignored))
        return StateCondition::valid;
    if (echo && echo->node == NodeId::none)
        return StateCondition::made_by_hand;
    if (!echo || echo->node != state.self)
        return StateCondition::foreign_data;
    if (state.saves < echo->saves)
        return StateCondition::old_state;
    return state.saves > echo->saves + 1 ? StateCondition::old_data : StateCondition::valid;
}

std::optional<Echo> read_echo(const std::string &path) {
    const Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
    if (fd.get() < 0 && errno == ENOENT)
        return std::nullopt;
    if (fd.get() < 0)
        fail("open file", path);
    const std::string bytes = read_up_to(fd.get(), sizeof(Block), path);
    Block block;
    if (bytes.size() < first_part)
        return std::nullopt;
    std::memcpy(&block, bytes.data(), bytes.size());
    if (block.magic != echo_magic || block.format != echo_format || block.checksum != checksum(block))
        return std::nullopt;
    Echo echo{static_cast<NodeId>(block.node), block.saves, static_cast<Timeline>(block.by_hand)};
    if (bytes.size() == sizeof(block) && block.whole_checksum == whole_checksum(block))
        echo.writes_on = static_cast<Timeline>(block.writes_on);
    return echo;
}

bool write_echo(const std::string &path, const Echo &echo) {
    Block block{echo_magic, echo_format, raw(echo.node), echo.saves, raw(echo.by_hand), 0, raw(echo.writes_on.value_or(Timeline::none)), 0};
    block.checksum = checksum(block);
    block.whole_checksum = whole_checksum(block);
    const std::string_view bytes(reinterpret_cast<const char *>(&block), echo.writes_on ? sizeof(block) : first_part);
    const Fd fd(::open(path.c_str(), O_WRONLY | O_CLOEXEC));
    if (fd.get() >= 0)
        return write_at(fd.get(), bytes, 0) && ::fdatasync(fd.get()) == 0;
    return errno == ENOENT && Fd(create_durably(path, bytes)).get() >= 0;
}

} // namespace pg_ha
