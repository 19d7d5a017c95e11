// SPDX-License-Identifier: PostgreSQL
#include "kept_wal.hpp"

#include "driver/timeline_history.hpp"
#include "file_lengths.hpp"
#include "os/files.hpp"
#include "member/wal_files.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <cstdio>
#include <fstream>
#include <set>
#include <sstream>
#include <stdexcept>
#include <vector>

namespace pg_ha::rejoin {

namespace {

constexpr std::uint64_t room_to_leave = 64u << 20;

std::string tail(const Places &p) { return p.state + "/rejoin.tail"; }
std::string saved(const Places &p) { return p.state + "/rejoin.wal"; }
std::string wal(const Places &p) { return p.hidden + "/pg_wal"; }
std::string control_file(const Places &p) { return p.hidden + "/global/pg_control"; }

std::string must_read(const std::string &path) {
    std::ifstream in(path);
    std::stringstream text;
    text << in.rdbuf();
    if (!in)
        throw std::runtime_error("could not read \"" + path + "\"");
    return text.str();
}

// Where recovery ends if it reads only up to `timeline`: our own history tells.
Position end_on(const Places &places, Timeline timeline, Position own) {
    if (timeline == own.timeline)
        return own;
    for (const std::string &line : os::lines_of(must_read(wal(places) + "/" + history_name(own.timeline)))) {
        if (const auto read = parse_history_line(line.c_str()); read && read->timeline == timeline)
            return {timeline, read->end};
    }
    throw std::runtime_error("timeline " + std::to_string(raw(timeline)) + " is not part of this server's history");
}

// A recycled segment still has the address of its earlier position in the header of its first page.
bool holds_wal(const Places &places, Segment segment, std::uint64_t segment_bytes) {
    constexpr std::streamoff address_offset = 8; // XLogPageHeaderData::xlp_pageaddr
    std::ifstream in(wal(places) + "/" + segment_name(segment, segment_bytes), std::ios::binary);
    std::uint64_t address = 0;
    in.seekg(address_offset).read(reinterpret_cast<char *>(&address), sizeof address);
    return in && address == segment.number * segment_bytes;
}

using Copier = void (*)(const std::string &from, const std::string &to);

void copy_segments(const std::vector<std::string> &names, const std::string &from, const std::string &to,
                   Copier copy = os::copy_file) {
    for (const std::string &name : names)
        if (!os::exists(to + "/" + name))
            copy(from + "/" + name, to + "/" + name);
    os::sync_directory(to);
}

// pg_waldump is told the segments: left to itself it takes the size of all from whichever it finds first, which may be
// one that was never written.
void write_range(const std::string &directory, const RejoinJournal &journal, Position fork) {
    std::string text;
    text += "This server's WAL that its primary does not have, set aside before the server was rewound.\n";
    text += "primary   " + journal.primary + ", timeline " + std::to_string(raw(journal.timeline)) + "\n";
    text += "timeline  " + std::to_string(raw(journal.own.timeline)) + "\n";
    const bool known = fork.timeline != Timeline::none;
    text += "from      " + (known ? to_string(fork.lsn) : "unknown") + "\n";
    text += "to        " + to_string(journal.own.lsn) + "\n";
    if (known) {
        text += "bytes     " + std::to_string(raw(journal.own.lsn) - raw(fork.lsn)) + "\n";
        const std::vector<WalFile> files = wal_files_in(directory);
        const WalFile *first = file_with({journal.own.timeline, fork.lsn}, files);
        const WalFile *last = file_with({journal.own.timeline, static_cast<Lsn>(raw(journal.own.lsn) - 1)}, files);
        text += "read it with: pg_waldump -p . -t " + std::to_string(raw(journal.own.timeline)) + " -s " + to_string(fork.lsn) +
                " -e " + to_string(journal.own.lsn) + (first && last ? " " + first->name + " " + last->name : "") + "\n";
    }
    os::write_file(directory + "/range.txt", text);
}

std::string set_aside(const Places &places, const RejoinJournal &journal, const std::vector<std::string> &names,
                      const std::string &from, Position fork, Copier copy) {
    os::make_directory(places.state + "/diverged", 0700);
    const std::string aside =
        places.state + "/diverged/" + std::to_string(raw(journal.timeline)) + "-" + std::to_string(journal.began_at);
    os::make_directory(aside, 0700);
    copy_segments(names, from, aside, copy);
    write_range(aside, journal, fork);
    return aside;
}

} // namespace

std::optional<Divergence> parse_divergence(const std::string &output) {
    const auto position_after = [&output](const std::string &words) -> std::optional<Position> {
        const std::size_t at = output.find(words);
        unsigned high, low, timeline;
        if (at == std::string::npos ||
            std::sscanf(output.c_str() + at + words.size(), "%X/%X on timeline %u", &high, &low, &timeline) != 3)
            return std::nullopt;
        return Position{static_cast<Timeline>(timeline), static_cast<Lsn>(static_cast<std::uint64_t>(high) << 32 | low)};
    };
    const auto fork = position_after("servers diverged at WAL location ");
    const auto checkpoint = position_after("rewinding from last common checkpoint at ");
    if (!fork || !checkpoint)
        return std::nullopt;
    return Divergence{*fork, *checkpoint};
}

std::optional<std::uint64_t> parse_need_mb(const std::string &output) {
    const std::string words = "need to copy ";
    const std::size_t at = output.find(words);
    unsigned long long mb;
    if (at == std::string::npos || std::sscanf(output.c_str() + at + words.size(), "%llu MB", &mb) != 1)
        return std::nullopt;
    return mb;
}

std::string parse_missing_manager(const std::string &output) {
    const std::size_t begin = output.find("resource manager with ID "), end = output.find(" not registered", begin);
    return end == std::string::npos ? "" : output.substr(begin, end - begin);
}

std::optional<Lsn> parse_redo(const std::string &output) {
    const std::string words = "desc: CHECKPOINT_";
    const std::size_t record = output.find(words), at = output.find(" redo ", record);
    if (record == std::string::npos || at == std::string::npos)
        return std::nullopt;
    return parse_lsn(output.substr(at + 6));
}

// Recovery appends behind the end, or behind an incomplete record that follows it and may span many segments: in the last
// segment with WAL, or in the one after it.
void keep_tail(const Places &places, const ControlData &control, Position own) {
    if (os::exists(tail(places) + "/present"))
        return;
    os::remove_tree(tail(places));
    os::make_directory(tail(places), 0700);
    os::copy_file(control_file(places), tail(places) + "/pg_control");
    const Position end = end_on(places, control.recovery_timeline, own);
    const std::uint64_t first = (raw(end.lsn) - 1) / control.segment_bytes;
    std::uint64_t last = first;
    while (holds_wal(places, {end.timeline, last + 1}, control.segment_bytes))
        last++;
    std::string present;
    for (std::uint64_t number = first; number <= last + 1; number++) {
        const std::string name = segment_name({end.timeline, number}, control.segment_bytes);
        const bool there = os::exists(wal(places) + "/" + name);
        present += name + (there ? " yes\n" : " no\n");
        if (there)
            os::copy_file(wal(places) + "/" + name, tail(places) + "/" + name);
    }
    os::write_file(tail(places) + "/present", present);
}

void put_back_tail(const Places &places) {
    if (!os::exists(tail(places) + "/present") || !os::exists(wal(places)))
        return; // recovery has not begun, or all is back already
    std::istringstream lines(must_read(tail(places) + "/present"));
    for (std::string name, there; lines >> name >> there;) {
        if (there == "yes")
            os::copy_file(tail(places) + "/" + name, wal(places) + "/" + name);
        else
            os::remove_tree(wal(places) + "/" + name);
    }
    os::sync_directory(wal(places));
    os::copy_file(tail(places) + "/pg_control", control_file(places));
}

static void require_room(const Places &places, std::uint64_t needed) {
    if (const std::uint64_t free = os::free_bytes(places.state); free < needed)
        throw std::runtime_error("not enough disk space to keep the diverged WAL: " + std::to_string(needed >> 20) + " MB needed in \"" +
                                 places.state + "\", " + std::to_string(free >> 20) + " MB free");
}

// Copies may take half of the free space, so that they never prevent a rewind.
Lsn oldest_wal_to_keep(const Places &places, std::uint64_t segment_bytes, Lsn redo) {
    std::multiset<std::uint64_t> present;
    for (const std::string &name : os::entries(wal(places)))
        if (const auto segment = parse_segment(name, segment_bytes))
            present.insert(segment->number);
    const bool links = os::on_one_disk(wal(places), places.state);
    std::uint64_t files_left = links ? present.size() : os::free_bytes(places.state) / 2 / segment_bytes;
    std::uint64_t first = raw(redo) / segment_bytes;
    for (; first > 0 && present.contains(first - 1) && present.count(first - 1) <= files_left; first--)
        files_left -= present.count(first - 1);
    return static_cast<Lsn>(first * segment_bytes);
}

std::string own_segments(const Places &places, std::uint64_t segment_bytes, Lsn from, Lsn fork) {
    const std::uint64_t first = raw(from) / segment_bytes, with_fork = raw(fork) / segment_bytes;
    std::set<std::uint64_t> present;
    for (const std::string &name : os::entries(wal(places)))
        if (const auto segment = parse_segment(name, segment_bytes); segment && segment->number >= first && segment->number < with_fork)
            present.insert(segment->number);
    return present.size() == with_fork - first ? std::to_string(first) + "-" + std::to_string(with_fork) : "";
}

std::string keep_diverged_wal(const Places &places, const RejoinJournal &journal, std::uint64_t segment_bytes,
                              const Divergence &found, Lsn oldest) {
    const std::uint64_t first = raw(std::min(oldest, found.checkpoint.lsn)) / segment_bytes;
    const std::uint64_t fork = raw(found.fork.lsn) / segment_bytes;
    const std::uint64_t end = raw(journal.own.lsn) / segment_bytes + 1;    // recovery's checkpoint may lie behind our end
    const std::uint64_t last = (raw(journal.own.lsn) - 1) / segment_bytes; // what comes after may be empty
    std::vector<std::string> common, all, diverged, histories;
    for (const std::string &name : os::entries(wal(places))) {
        const auto segment = parse_segment(name, segment_bytes);
        if (segment && segment->number >= first && segment->number < fork)
            common.push_back(name);
        else if (is_history_file(name) && name >= history_name(found.checkpoint.timeline)) // the primary has the earlier ones
            histories.push_back(name);
        else if (segment && segment->number >= first && (segment->number <= end || holds_wal(places, *segment, segment_bytes)))
            all.push_back(name);
        if (segment && segment->number >= fork && segment->number <= last && segment->timeline >= found.fork.timeline)
            diverged.push_back(name);
    }
    // pg_rewind writes only the files that the primary lists, so a link keeps the others.
    const bool links = !journal.own_segments.empty() && os::on_one_disk(wal(places), places.state);
    const std::uint64_t needed = (all.size() + (links ? 0 : common.size())) * segment_bytes + room_to_leave;
    if (!os::exists(saved(places)))
        require_room(places, needed);
    os::make_directory(saved(places), 0700);
    copy_segments(common, wal(places), saved(places), links ? os::link_file : os::copy_file);
    copy_segments(all, wal(places), saved(places));
    copy_segments(histories, wal(places), saved(places));
    os::copy_file(control_file(places), saved(places) + "/pg_control");
    return set_aside(places, journal, diverged, saved(places), found.fork, os::link_file); // those are only read, too
}

// The fork is unknown if our timeline was never part of the primary's history: then all of it is kept.
std::string keep_diverged_wal(const Places &places, const RejoinJournal &journal) {
    std::vector<std::string> diverged;
    std::uint64_t needed = room_to_leave;
    for (const std::string &name : os::entries(wal(places))) {
        const std::uint64_t bytes = name.size() == 24 ? os::size_of(wal(places) + "/" + name) : 0;
        const auto segment = parse_segment(name, bytes);
        if (segment && segment->timeline == journal.own.timeline && segment->number >= raw(journal.fork.lsn) / bytes &&
            segment->number <= raw(journal.own.lsn) / bytes)
            diverged.push_back(name), needed += bytes;
        else if (is_history_file(name) && name >= history_name(journal.own.timeline))
            diverged.push_back(name);
    }
    require_room(places, needed);
    return set_aside(places, journal, diverged, wal(places), journal.fork, os::copy_file);
}

void remove_spare_segments(const Places &places, Position own, std::uint64_t segment_bytes) {
    const std::uint64_t end = raw(own.lsn) / segment_bytes + 1; // as above
    for (const std::string &name : os::entries(wal(places)))
        if (const auto segment = parse_segment(name, segment_bytes); segment && segment->number > end && !holds_wal(places, *segment, segment_bytes))
            os::remove_tree(wal(places) + "/" + name);
}

void put_back_saved_wal(const Places &places) {
    for (const std::string &name : os::entries(saved(places)))
        if (name != "pg_control")
            os::copy_file(saved(places) + "/" + name, wal(places) + "/" + name);
    os::copy_file(saved(places) + "/pg_control", control_file(places));
}

void add_older_wal(const Places &places, Position fork) {
    if (!os::exists(wal(places)))
        return; // the directories are back already
    for (const std::string &name : os::entries(saved(places))) {
        const std::uint64_t bytes = os::size_of(saved(places) + "/" + name);
        const auto segment = parse_segment(name, bytes);
        if (segment && segment->timeline <= fork.timeline && segment->number < raw(fork.lsn) / bytes &&
            !os::exists(wal(places) + "/" + name))
            os::link_file(saved(places) + "/" + name, wal(places) + "/" + name);
    }
    os::sync_directory(wal(places));
}

void remove_kept(const Places &places) {
    os::remove_tree(tail(places));
    os::remove_tree(saved(places));
    forget_file_lengths(places);
}

} // namespace pg_ha::rejoin
