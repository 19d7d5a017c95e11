// SPDX-License-Identifier: PostgreSQL
//
// FILE.ready: to be archived.  FILE.done: archived, or received from a primary that archives it.
#include "archive_status.hpp"

#include "shared/backend.hpp"
#include "core/retention.hpp"

extern "C" {
#include "postgres.h"
#include "access/xlog.h"
#include "access/xlog_internal.h"
#include "access/xlogarchive.h"
#include "storage/fd.h"
}

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <stdexcept>
#include <unistd.h>
#include <unordered_set>

namespace pg_ha {

namespace {

constexpr char status_directory[] = XLOGDIR "/archive_status";

std::vector<std::string> names_in(const char *directory) {
    std::vector<std::string> names;
    for (const auto &entry : std::filesystem::directory_iterator(directory))
        names.push_back(entry.path().filename().string());
    return names;
}

void remove_mark(const std::string &name, const char *status) {
    const std::string path = status_directory + ("/" + name) + status;
    if (unlink(path.c_str()) != 0 && errno != ENOENT)
        throw std::runtime_error("could not remove " + path + ": " + std::strerror(errno));
}

} // namespace

std::uint64_t segment_of(Lsn lsn) {
    return raw(lsn) / static_cast<uint64>(wal_segment_size);
}

std::vector<Segment> segments_of(const History &history) {
    std::vector<Segment> segments;
    const std::vector<std::string> found = names_in(status_directory);
    const std::unordered_set<std::string> marks(found.begin(), found.end());
    for (std::string &name : names_in(XLOGDIR)) {
        TimeLineID timeline;
        XLogSegNo number;
        Segment segment = {0, Timeline::none, std::move(name), false, false};
        if (!IsXLogFileName(segment.name.c_str()))
            continue;
        XLogFromFileName(segment.name.c_str(), &timeline, &number, wal_segment_size);
        segment.number = number;
        segment.timeline = static_cast<Timeline>(timeline);
        const auto end = static_cast<Lsn>((number + 1) * static_cast<uint64>(wal_segment_size));
        if (!ends_within(segment.timeline, end, history))
            continue;
        segment.done = marks.contains(segment.name + ".done");
        segment.ready = !segment.done && marks.contains(segment.name + ".ready");
        segments.push_back(std::move(segment));
    }
    std::sort(segments.begin(), segments.end(), [](const Segment &a, const Segment &b) {
        return std::tie(a.number, a.timeline) < std::tie(b.number, b.timeline);
    });
    while (!segments.empty() && !segments.back().done && !segments.back().ready)
        segments.pop_back();
    return segments;
}

Position archived_by(const std::vector<Segment> &segments, Timeline timeline) {
    if (segments.empty())
        return {};
    const auto lacking =
        std::find_if(segments.begin(), segments.end(), [](const Segment &segment) { return !segment.done; });
    const std::uint64_t next = lacking == segments.end() ? segments.back().number + 1 : lacking->number;
    return {timeline, static_cast<Lsn>(next * static_cast<uint64>(wal_segment_size))};
}

void mark_done(Segment &segment) {
    const char *name = segment.name.c_str();
    guarded([name] { XLogArchiveForceDone(name); });
    segment.done = true;
    segment.ready = false;
}

void mark_done_before(Timeline current) {
    const std::vector<std::string> marks = names_in(status_directory);
    char first[MAXFNAMELEN];
    XLogFileName(first, raw(current), 0, wal_segment_size);
    for (const std::string &name : names_in(XLOGDIR))
        if (IsXLogFileName(name.c_str()) && name < first && std::ranges::count(marks, name + ".ready") == 0)
            guarded([file = name.c_str()] { XLogArchiveForceDone(file); });
}

// In this order: whatever is cut off, the file is not taken for archived.
void mark_ready(Segment &segment) {
    remove_mark(segment.name, ".done");
    const char *name = segment.name.c_str();
    guarded([name] { XLogArchiveNotify(name); });
    segment.done = false;
    segment.ready = true;
}

void mark_neither(Segment &segment) {
    remove_mark(segment.name, ".ready");
    segment.ready = false;
}

void make_marks_durable() {
    guarded([] { fsync_fname(status_directory, true); });
}

} // namespace pg_ha
