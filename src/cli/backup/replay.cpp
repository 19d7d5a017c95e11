// SPDX-License-Identifier: PostgreSQL
#include "replay.hpp"

#include "cli/host/programs.hpp"
#include "cli/output/progress_line.hpp"
#include "member/two_phase_files.hpp"
#include "member/wal_files.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"
#include "stored_wal.hpp"
#include "wal_batch.hpp"

#include <array>
#include <climits>
#include <cstdlib>
#include <fcntl.h>
#include <iostream>
#include <poll.h>
#include <sstream>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr int poll_milliseconds = 20;
constexpr int pgbackrest_not_found = 1;

// PostgreSQL takes a status up to 125 for a missing file, and must not do so when pg_hactl is gone.
constexpr const char *restore_command = R"(echo %f %p >"$PG_HA_PIPES/request" && read s <"$PG_HA_PIPES/reply")"
                                        R"( || exit 126; exit $s)";

constexpr const char *lost_wal_hint = "Choose an earlier time, or a time after a later backup. A restore with "
                                      "--accept-data-loss stops before that file.";

int open_new_pipe(const std::string &path) {
    os::remove_tree(path);
    const int pipe = ::mkfifo(path.c_str(), 0600) == 0 ? ::open(path.c_str(), O_RDWR | O_CLOEXEC) : -1;
    if (pipe < 0)
        fail("create", path);
    return pipe;
}

void with_mapped_file(const std::string &path, const std::function<void(std::span<unsigned char>)> &use) {
    const std::size_t size = os::size_of(path);
    const Fd file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
    void *bytes = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
    if (bytes == MAP_FAILED)
        fail("read", path);
    use({static_cast<unsigned char *>(bytes), size});
    ::munmap(bytes, size);
}

// Runs the server's recovery, and answers its restore_command. What was served shows why a recovery has failed.
class Replay {
public:
    Replay(const Repository &repository, RestorePlan plan, PrivateServer &server, const RecoveryOptions &options)
        : repository_(repository), plan_(std::move(plan)), server_(server), options_(options),
          progress_("replaying WAL", options.shows_progress),
          search_(lsn_value(plan_.backup.start_lsn), plan_.time.value_or(end_of_time)),
          prefetch_(repository, {server.directory() + "/prefetch", server.data_directory(), plan_.segment_bytes}) {}

    // Returns true if recovery had to end with the archive.
    bool run() {
        if (!plan_.time) {
            reach_or_fail({{"recovery_target_name", plan_.restore_point}});
            return false;
        }
        const ServerSettings time = {{"recovery_target_time", format_instant(*plan_.time)}};
        if (const std::uint64_t last = plan_.time == end_of_time ? last_record_after_extension() : 0; last != 0) {
            const bool is_reached = reach({{"recovery_target_lsn", to_string(static_cast<Lsn>(last))}});
            if (is_reached && !problem_)
                return true;
            if (is_reached || !problem_)
                throw_failure();
        } else if (reach(time) || (lacks_later_commit() && !problem_ && extend(search_.last_record()) && reach(time))) {
            return false;
        }
        // PostgreSQL stops only at a commit after the time. Without one, all of the archive is before the time.
        if (!lacks_later_commit())
            throw_failure();
        progress_.end();
        if (problem_)
            std::cerr << "WARNING:  " << problem_->what() << "; no commit in it or after it is restored\n";
        reach_or_fail({{"recovery_target_lsn", to_string(static_cast<Lsn>(search_.last_record()))}});
        return true;
    }

    void run_until(std::uint64_t lsn) {
        reach_or_fail(
            {{"recovery_target_lsn", to_string(static_cast<Lsn>(lsn))}, {"recovery_target_inclusive", "off"}});
    }

    [[nodiscard]] Replayed result(bool reached_end_of_archive) const {
        return {plan_, search_, (newest_ - plan_.first_segment + 1) * plan_.segment_bytes, reached_end_of_archive};
    }

private:
    // Recovery can also fail for another reason, and must not go past the time then.
    [[nodiscard]] bool lacks_later_commit() const {
        return !search_.is_found() && (problem_ ? plan_.overrides.accepts_data_loss : newest_ >= plan_.last_segment);
    }

    [[noreturn]] void throw_failure() const {
        // Without the backup's own WAL, an older backup still leads up to the loss.
        if (problem_ && plan_.overrides.accepts_data_loss)
            throw BackupFailure(problem_->what(), "");
        if (problem_)
            throw Failure(problem_->what(), lost_wal_hint);
        const std::string text = "recovery has stopped in WAL file " + name_of(newest_) + ":\n" + server_.end_of_log();
        if (search_.needs_library())
            throw Failure(text, "The WAL has records of an extension. Install its library on this host. If it is "
                                "installed, name it with the option --preload of the restore.");
        throw BackupFailure(text, "That file or the backup may be damaged.", newest_);
    }

    [[nodiscard]] std::string name_of(std::uint64_t segment) const {
        const auto timeline = static_cast<Timeline>(plan_.lineage.timeline_of(segment, plan_.segment_bytes));
        return segment_name({timeline, segment}, plan_.segment_bytes);
    }

    // 0 if the last segment does not show it.
    [[nodiscard]] std::uint64_t last_archived_record() const {
        const std::string path = plan_.archive_path + "/" + plan_.files.at(plan_.last_segment);
        std::vector<unsigned char> bytes = read_stored_segment(repository_, path, plan_.segment_bytes);
        return bytes.empty() ? 0 : last_record_in(bytes);
    }

    // A recovery that has run past the end would have to fetch and replay all WAL since its last restartpoint again.
    std::uint64_t last_record_after_extension() {
        const std::uint64_t last = last_archived_record();
        return last != 0 && extend(last) ? last_archived_record() : last;
    }

    bool extend(std::uint64_t last_record) {
        if (!plan_.gap.empty())
            return false;
        progress_.end();
        const std::optional<RestorePlan> longer = options_.extend ? options_.extend() : std::nullopt;
        if (!longer || !longer->lineage.contains(plan_.lineage.timeline, last_record))
            return false;
        plan_.lineage = longer->lineage;
        plan_.last_segment = longer->last_segment;
        plan_.files = longer->files;
        plan_.gap = longer->gap;
        return true;
    }

    void reach_or_fail(const ServerSettings &target) {
        if (!reach(target))
            throw_failure();
    }

    // Each start continues from the last restartpoint.
    bool reach(ServerSettings settings) {
        settings.insert({{"restore_command", restore_command},
                         {"recovery_target_action", "promote"},
                         {"recovery_target_timeline", std::to_string(plan_.lineage.timeline)}});
        settings.insert(options_.settings.begin(), options_.settings.end());
        for (bool may_succeed = true; may_succeed; may_succeed = server_.raise_limits()) {
            server_.configure(settings);
            if (serve_until_ready()) {
                progress_.show(100);
                progress_.end();
                return true;
            }
        }
        return false;
    }

    bool serve_until_ready() {
        const Fd request(open_new_pipe(server_.directory() + "/request"));
        const Fd reply(open_new_pipe(server_.directory() + "/reply"));
        problem_.reset();
        is_pruned_ = prune_two_phase_files(program_directory(), server_.data_directory());
        server_.start({}, {{"PG_HA_PIPES", server_.directory()}});
        while (server_.is_running() && !server_.is_ready()) {
            os::leave_if_stopped();
            pollfd wait{request.get(), POLLIN, 0};
            std::array<char, PIPE_BUF> line{};
            if (::poll(&wait, 1, poll_milliseconds) <= 0 || ::read(request.get(), line.data(), line.size() - 1) <= 0)
                continue;
            std::string name;
            std::string path;
            std::istringstream(line.data()) >> name >> path;
            if (::write(reply.get(), serve(name, server_.data_directory() + "/" + path) ? "0\n" : "1\n", 2) != 2)
                fail("write to", server_.directory() + "/reply");
        }
        prefetch_.clear();
        if (!is_pruned_ && server_.is_running())
            throw Failure("could not read the backup's checkpoint, so prepared transactions may be missing",
                          "Make sure that \"" + program_directory() + "/pg_waldump\" works.");
        return server_.is_running();
    }

    bool fetch(const std::string &name, const std::string &path) {
        try {
            run_pgbackrest(repository_, {"archive-get", {"--pg1-path=" + server_.data_directory(), name, path}});
            return true;
        } catch (const PgBackRestError &error) {
            if (error.code() != pgbackrest_not_found)
                throw;
            return false;
        }
    }

    // PostgreSQL promotes to the first timeline that has no history file. It also demands that of the target
    // timeline, which a backup on that timeline does not need.
    bool serve_history(const std::string &name, const std::string &path) {
        const std::uint64_t timeline = std::strtoul(name.c_str(), nullptr, 16);
        if (timeline < plan_.lineage.timeline || timeline > std::max(plan_.lineage.timeline, options_.timeline_floor))
            return fetch(name, path);
        if (timeline != plan_.lineage.timeline || !fetch(name, path))
            os::write_file(path, "");
        return true;
    }

    // Storage that does not answer must not count as lost WAL.
    [[nodiscard]] bool is_damaged(std::uint64_t number) const {
        const auto file = plan_.files.find(number);
        return file != plan_.files.end() &&
               read_stored_segment(repository_, plan_.archive_path + "/" + file->second, plan_.segment_bytes).empty();
    }

    // Recovery would take damage for the end of the WAL. It gets a damaged file only if its target may precede the
    // damage.
    bool prepare_segment(std::uint64_t number, const std::string &path) {
        const auto file = plan_.files.find(number);
        bool is_served = os::size_of(path) == plan_.segment_bytes, is_intact = false;
        if (is_served)
            with_mapped_file(path, [&](std::span<unsigned char> bytes) {
                is_intact = file == plan_.files.end() || has_checksum_of(file->second, bytes);
                is_served = is_intact || !plan_.overrides.accepts_data_loss;
                if (options_.is_copy)
                    disable_tablespace_records(bytes);
                if (is_served)
                    search_.read(bytes);
            });
        if (!is_intact)
            problem_ = Failure("WAL file " + name_of(number) + " in the archive is damaged");
        return is_served;
    }

    bool serve(const std::string &name, const std::string &path) {
        const std::optional<Segment> segment = parse_segment(name, plan_.segment_bytes);
        if (!segment)
            return serve_history(name, path);
        // In place of a missing file, PostgreSQL would take the parent timeline's, with WAL that the cluster abandoned.
        if (name != name_of(segment->number))
            return false;
        // A busy cluster may archive faster than this server replays.
        if ((plan_.time == end_of_time || !plan_.gap.empty()) && segment->number > plan_.last_segment)
            return false;
        if (os::free_bytes(server_.data_directory()) < reserved_bytes(plan_))
            throw NoDiskSpace("the disk of \"" + server_.data_directory() + "\" has become too full during the replay");
        // Recovery reads ahead, so it may reach its target without this file.
        try {
            const auto wanted = [this](std::uint64_t number) {
                return number <= plan_.last_segment ? name_of(number) : "";
            };
            if (!prefetch_.take(segment->number, path, wanted, [&] { return fetch(name, path); })) {
                if (segment->number <= plan_.last_segment)
                    problem_ = Failure("WAL file " + name + " is missing from the archive");
                return false;
            }
        } catch (const PgBackRestError &error) {
            if (plan_.overrides.accepts_data_loss && !is_damaged(segment->number))
                throw;
            problem_ = Failure("could not read WAL file " + name + " from the archive: " + error.what());
            return false;
        }
        if (!prepare_segment(segment->number, path))
            return false;
        // Recovery reads its checkpoint before pg_twophase. It moves this file to the same name afterwards.
        if (!is_pruned_ && os::exists(server_.data_directory() + "/backup_label")) {
            os::copy_file(path, server_.data_directory() + "/pg_wal/" + name);
            is_pruned_ = prune_two_phase_files(program_directory(), server_.data_directory());
        }
        newest_ = std::max(newest_, segment->number);
        const std::uint64_t count = std::max(newest_, plan_.target_segment) - plan_.first_segment + 1;
        progress_.show((newest_ - plan_.first_segment + 1) * 100 / count);
        return true;
    }

    const Repository &repository_;
    RestorePlan plan_;
    PrivateServer &server_;
    const RecoveryOptions &options_;
    ProgressLine progress_;
    TargetSearch search_;
    WalPrefetch prefetch_;
    std::uint64_t newest_ = plan_.first_segment; // the last segment that was served
    std::optional<Failure> problem_;
    bool is_pruned_ = false; // pg_twophase is ready for the running recovery
};

} // namespace

Replayed replay_to_target(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                          const RecoveryOptions &options) {
    Replay replay(repository, plan, server, options);
    const bool reached_end_of_archive = replay.run();
    server.stop();
    return replay.result(reached_end_of_archive);
}

void replay_until(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                  const RecoveryOptions &options, std::uint64_t lsn) {
    Replay(repository, plan, server, options).run_until(lsn);
    server.stop();
}

} // namespace pg_ha::cli
