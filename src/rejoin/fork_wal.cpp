// SPDX-License-Identifier: PostgreSQL
#include "fork_wal.hpp"

#include "archive.hpp"
#include "driver/timeline_history.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "source.hpp"
#include "member/wal_files.hpp"
#include "os/strings.hpp"

namespace pg_ha::rejoin {

namespace {

void restore_fork_segment(const RejoinJournal &journal, const std::string &name, const std::string &directory,
                          std::uint64_t segment_bytes) {
    const std::string missing = journal.primary + " no longer has WAL segment " + name + ", where the timelines fork";
    if (journal.restore_command.empty())
        throw CannotRewind(missing);
    try {
        restore_segment(journal.restore_command, name, directory, segment_bytes, restore_patience(segment_bytes));
    } catch (const std::runtime_error &error) {
        os::leave_if_stopped();
        throw CannotRewind(missing + "; " + error.what());
    }
}

} // namespace

// The segment in which a timeline ends belongs to the next timeline.
std::string segment_in_history(const std::string &history, Timeline timeline, Lsn lsn, std::uint64_t segment_bytes) {
    const std::uint64_t number = raw(lsn) / segment_bytes;
    for (const std::string &line : os::lines_of(history))
        if (const auto entry = parse_history_line(line.c_str()); entry && number < raw(entry->end) / segment_bytes)
            return segment_name({entry->timeline, number}, segment_bytes);
    return segment_name({timeline, number}, segment_bytes);
}

// pg_rewind would remove a restored file, so the archive is only tested here.
std::string find_fork_segment(const Places &places, const RejoinJournal &journal, std::uint64_t segment_bytes) {
    std::string name = segment_in_history(source_history(journal), journal.timeline, journal.fork.lsn, segment_bytes);
    if (!source_has_segment(journal, name)) {
        restore_fork_segment(journal, name, places.hidden, segment_bytes);
        os::remove_tree(places.hidden + "/" + name);
    }
    return name;
}

// The primary may also have removed the file during the rewind, and pg_rewind ignores that.
void require_fork_segment(const Places &places, const RejoinJournal &journal, const std::string &name,
                          std::uint64_t segment_bytes) {
    const std::string directory = places.hidden + "/pg_wal";
    if (os::exists(directory + "/" + name) && os::size_of(directory + "/" + name) == segment_bytes)
        return;
    restore_fork_segment(journal, name, directory, segment_bytes);
    os::say("took " + name + " from the archive");
}

} // namespace pg_ha::rejoin
