// SPDX-License-Identifier: PostgreSQL
#include "wal_copy.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/progress_line.hpp"
#include "member/wal_files.hpp"
#include "os/files.hpp"
#include "pgbackrest.hpp"
#include "stored_wal.hpp"
#include "wal_batch.hpp"
#include "writer.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

// A shorter copy shows no progress.
constexpr std::size_t quiet_segments_max = 10;

// It has one line: the IDs of the repository and the cluster, the directory of the major version, and a segment's name.
std::string position_file(const Repository &second) { return second.work_directory() + "/copied"; }

// The path of each segment by its name. A path in pg_wal is absolute, and one in the first repository is not.
using SegmentSources = std::map<std::string, std::string>;

// The copy of the archive of one database system.
class ArchiveCopy {
public:
    ArchiveCopy(const WalCopyTask &task, const RepositoryInfo &first, const RepositoryInfo &second)
        : task_(task), local_(local_segments(first)), first_(task.first, first), second_(task.second, second),
          upload_(task.second, task.data_directory, task.segment_bytes, task.require_primary),
          position_key_(task.second.id + " " + task.cluster + " " + second.archive_id + " ") {
        for (const Backup &backup : second.backups)
            if (task.lineage.contains(backup))
                base_ = backup;
        start_ = first_wanted_segment();
    }

    // A restore must find a timeline's history before its WAL, and all new timelines or none.
    void copy_files() {
        SegmentSources segments = uncopied_segments();
        const std::map<std::string, std::string> histories = uncopied_histories();
        for (auto history = histories.rbegin(); history != histories.rend(); ++history) {
            upload_.add(history->first, history->second);
            upload_.finish();
        }
        drop_useless(segments);
        ProgressLine progress("copying WAL to the second repository", segments.size() > quiet_segments_max);
        std::size_t done = 0;
        for (const auto &[name, path] : segments) {
            copy_segment(name, path);
            progress.show(++done * 100 / segments.size());
        }
        upload_.finish();
    }

    // The position advances only after the report, so an interruption cannot hide a gap. It stays while the first
    // repository is away, which may return with WAL that the second one lacks.
    void finish() {
        const bool has_first = first_.info().has_stanza;
        if (!base_ && !second_.info().backups.empty())
            task_.report_gap("none of its backups leads to the primary's timeline");
        if (const std::string name = first_gap(); !name.empty())
            task_.report_gap("WAL file " + name +
                             (has_first ? " was lost or expired before it was copied"
                                        : " cannot be read from the first repository") +
                             ", which leaves a gap");
        os::write_file(position_file(task_.second),
                       position_key_ + (has_first ? name_of(task_.first_unarchived) : start_));
    }

private:
    [[nodiscard]] std::string name_of(std::uint64_t segment) const {
        const auto timeline = static_cast<Timeline>(task_.lineage.timeline_of(segment, task_.segment_bytes));
        return segment_name({timeline, segment}, task_.segment_bytes);
    }

    // Names sort by timeline first, as in pgBackRest's expiry. WAL before the oldest backup is of no use.
    [[nodiscard]] std::string first_wanted_segment() const {
        const std::string position = os::read_for_edit(position_file(task_.second));
        std::string start = position.starts_with(position_key_) ? position.substr(position_key_.size()) : "";
        const std::vector<Backup> &backups = second_.info().backups;
        // pgBackRest begins a backup only once it finds the last complete segment.
        if (backups.empty())
            return start.empty() ? name_of(task_.first_unarchived - 1) : start;
        const std::string oldest = std::ranges::min(backups, {}, &Backup::start_wal).start_wal;
        return task_.is_thorough ? oldest : std::max(start, oldest);
    }

    // They are listed before the first repository, so a file that moves there meanwhile is in one of the lists.
    [[nodiscard]] SegmentSources local_segments(const RepositoryInfo &first) const {
        SegmentSources segments;
        const std::string directory = task_.data_directory + "/pg_wal/";
        if (task_.reads_pg_wal && first.continuing_major == 0)
            for (const std::string &name : os::entries(directory))
                if (const auto segment = parse_segment(name, task_.segment_bytes);
                    segment && segment->number < task_.first_unarchived && name == name_of(segment->number))
                    segments[name] = directory + name;
        return segments;
    }

    [[noreturn]] void refuse_other_file(const std::string &name) const {
        task_.report_gap(other_history(task_.second, name).what());
        throw other_history(task_.second, name);
    }

    // Either file may be a placeholder, which stands for a timeline without WAL.
    bool may_replace_history(std::uint32_t timeline) {
        const SegmentSources stored = second_.segments_on(timeline);
        const auto is_shared = [this](const auto &file) {
            return is_same_segment(file.second, first_.path_of(file.first));
        };
        if (stored.empty() || std::ranges::any_of(stored, is_shared))
            return true;
        if (task_.lineage.contains(timeline, 0) || !first_.segments_on(timeline).empty())
            refuse_other_file(history_file_name(timeline));
        return false;
    }

    // The text of each by its name.
    std::map<std::string, std::string> uncopied_histories() {
        std::set<std::string> names(first_.names().begin(), first_.names().end());
        if (!local_.empty())
            for (const TimelineFork &fork : task_.lineage.forks)
                names.insert(history_file_name(task_.lineage.child_of(fork)));
        const std::string oldest = second_.info().backups.empty()
                                       ? start_.substr(0, timeline_digits)
                                       : history_file_name(oldest_needed_timeline(second_.info()));
        names.erase(names.begin(), names.lower_bound(oldest));
        std::map<std::string, std::string> histories;
        for (const std::string &name : names) {
            const bool is_old = name.substr(0, timeline_digits) <= start_.substr(0, timeline_digits);
            if (!is_history_file(name) || (second_.has(name) && is_old && !task_.is_thorough))
                continue;
            const std::string text =
                first_.has(name) ? first_.text_of(name) : os::read_for_edit(task_.data_directory + "/pg_wal/" + name);
            const std::vector<TimelineFork> forks = parse_history(text), stored = parse_history(second_.text_of(name));
            if (!forks.empty() && forks != stored &&
                (stored.empty() || may_replace_history(std::stoul(name, nullptr, 16))))
                histories[name] = text;
        }
        return histories;
    }

    // A file in pg_wal has no checksum in its name, and a long outage would have each copy read thousands of them.
    [[nodiscard]] bool differs(const std::string &path, const std::string &copy) const {
        return path.starts_with('/') ? task_.is_thorough && !has_checksum_of(copy, bytes_of(path))
                                     : !is_same_segment(path, copy);
    }

    SegmentSources uncopied_segments() {
        SegmentSources segments = first_.segments_from(start_);
        segments.insert(local_.lower_bound(start_), local_.end());
        std::erase_if(segments, [this](const auto &segment) {
            const auto &[name, path] = segment;
            const std::string copy = second_.path_of(name);
            if (!copy.empty() && differs(path, copy))
                refuse_other_file(name);
            return !copy.empty();
        });
        return segments;
    }

    // No restore can use the WAL between a gap and the next backup, and that backup must not wait for its copy.
    void drop_useless(SegmentSources &segments) {
        if (!base_ || !first_.info().is_last_system())
            return;
        std::set<std::uint64_t> starts;
        for (const Backup &backup : second_.info().backups)
            starts.insert(lsn_value(backup.start_lsn) / task_.segment_bytes);
        bool is_useful = true;
        for (std::uint64_t segment = *starts.begin(); segment + 1 < task_.first_unarchived; segment++) {
            const std::string name = name_of(segment);
            is_useful = (is_useful || starts.contains(segment)) &&
                        (name < start_ || segments.contains(name) || is_copied(name));
            if (!is_useful)
                segments.erase(name);
        }
    }

    // PostgreSQL renames a segment before it reuses it.
    [[nodiscard]] std::vector<unsigned char> bytes_of(const std::string &path) const {
        if (!path.starts_with('/'))
            return read_stored_segment(task_.first, path, task_.segment_bytes);
        const std::string bytes = os::read_for_edit(path);
        if (!os::exists(path) || bytes.size() != task_.segment_bytes)
            throw Failure("WAL file \"" + path + "\" was removed during the copy", "Run the command again.");
        return {bytes.begin(), bytes.end()};
    }

    // A segment that is damaged, or has just expired, becomes a gap.
    void copy_segment(const std::string &name, const std::string &path) {
        const std::vector<unsigned char> bytes = bytes_of(path);
        if (bytes.empty())
            return;
        upload_.add(name, {reinterpret_cast<const char *>(bytes.data()), bytes.size()});
        uploaded_.insert(name);
    }

    bool is_copied(const std::string &name) { return uploaded_.contains(name) || !second_.path_of(name).empty(); }

    // The first segment since the newest backup that the primary has archived, and the second repository lacks.
    std::string first_gap() {
        if (!base_)
            return "";
        for (std::uint64_t segment = lsn_value(base_->start_lsn) / task_.segment_bytes;
             segment < task_.first_unarchived; segment++)
            if (std::string name = name_of(segment); name >= start_ && !is_copied(name))
                return name;
        return "";
    }

    const WalCopyTask &task_;
    SegmentSources local_;
    StoredWal first_, second_;
    WalUpload upload_;
    std::set<std::string> uploaded_;
    std::string position_key_;
    std::optional<Backup> base_; // the second repository's newest backup that leads to the primary's timeline
    std::string start_;          // the name of the first segment to copy
};

struct FirstStanza {
    RepositoryInfo info;
    std::set<std::string> predecessors;
};

// Has no stanza if pg_wal has to do without it.
RepositoryInfo read_first_info(const WalCopyTask &task) try {
    constexpr std::chrono::seconds hang_timeout{30};
    return task.reads_pg_wal ? read_info(task.first, std::nullopt, hang_timeout) : read_stanza(task.first);
} catch (const Failure &) {
    if (!task.reads_pg_wal)
        throw;
    return {};
}

FirstStanza read_first_stanza(const WalCopyTask &task) try {
    const RepositoryInfo info = read_first_info(task);
    if (!info.has_stanza)
        return {};
    const StanzaWriter writer = read_writer(task.first, info).value_or(StanzaWriter{task.cluster});
    if (writer.cluster != task.cluster)
        throw other_writer(task.first);
    if (!info.is_last_system() || info.postgres_major != local_version() / 10000)
        throw Failure("its stanza is not upgraded yet");
    return {info, writer.predecessors};
} catch (const Failure &failure) {
    throw Failure(std::string("cannot copy WAL from the first repository: ") + failure.what());
}

// A restore has passed on only the first stanza, because it must not wait for another site.
void claim_second_stanza(const WalCopyTask &task, const RepositoryInfo &info, const FirstStanza &first) {
    const std::optional<StanzaWriter> writer = read_writer(task.second, info);
    if (writer && writer->cluster == task.cluster)
        return;
    // Without a record, only the system identifier shows whose stanza it is.
    if (writer ? !first.predecessors.contains(writer->cluster) : info.system_identifier != first.info.system_identifier)
        throw other_writer(task.second);
    task.require_primary();
    hand_over_stanza(task.second, writer ? writer->cluster : task.cluster, task.cluster);
}

// pgBackRest accepts only WAL of a stanza's last database system, so the rest of the former one's comes first.
void upgrade_second_stanza(const WalCopyTask &task, FirstStanza first) {
    const RepositoryInfo former = read_info(task.second, last_system);
    const RepositoryInfo source = read_info(task.first, former.postgres_major);
    const bool has_source = source.system_identifier == former.system_identifier;
    // Each major version has its own record, and the new one does not name the clusters before an earlier restore.
    if (const std::optional<StanzaWriter> writer = has_source ? read_writer(task.first, source) : std::nullopt;
        writer && (writer->cluster == task.cluster || first.predecessors.contains(writer->cluster)))
        first.predecessors.insert(writer->predecessors.begin(), writer->predecessors.end());
    claim_second_stanza(task, former, first);
    if (has_source && !former.backups.empty())
        ArchiveCopy(task, source, former).copy_files();
    task.report_gap("it has no backup since the change of the major version");
    task.require_primary();
    run_pgbackrest(task.second, {"stanza-upgrade", {"--no-online", "--pg1-path=" + task.data_directory}});
}

} // namespace

void copy_wal(const WalCopyTask &task) {
    const FirstStanza first = read_first_stanza(task);
    RepositoryInfo second = read_stanza(task.second);
    if (!first.info.has_stanza && (!second.is_last_system() || second.postgres_major != local_version() / 10000))
        throw Failure("the second repository cannot follow the change of the major version without the first");
    if (first.info.has_stanza &&
        (!second.is_last_system() || second.system_identifier != first.info.system_identifier)) {
        upgrade_second_stanza(task, first);
        second = read_stanza(task.second);
    }
    claim_second_stanza(task, second, first);
    ArchiveCopy copy(task, first.info, second);
    copy.copy_files();
    copy.finish();
}

std::string first_uncopied_segment(const Repository &second, const std::string &cluster) {
    const std::string position = os::read_for_edit(position_file(second));
    const std::string key = second.id + " " + cluster + " " + std::to_string(local_version() / 10000);
    return position.starts_with(key) ? position.substr(position.rfind(' ') + 1) : "";
}

} // namespace pg_ha::cli
