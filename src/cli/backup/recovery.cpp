// SPDX-License-Identifier: PostgreSQL
#include "recovery.hpp"

#include "cli/output/progress_line.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "pgbackrest.hpp"
#include "rejoin/wal_files.hpp"
#include "wal_segment.hpp"

#include <array>
#include <climits>
#include <cstdlib>
#include <fcntl.h>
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

int open_new_pipe(const std::string &path) {
    os::remove_tree(path);
    const int pipe = ::mkfifo(path.c_str(), 0600) == 0 ? ::open(path.c_str(), O_RDWR | O_CLOEXEC) : -1;
    if (pipe < 0)
        fail("create", path);
    return pipe;
}

std::uint64_t scan_file(const std::string &path, bool disables_tablespaces) {
    const std::size_t size = os::size_of(path);
    const Fd file(::open(path.c_str(), O_RDWR | O_CLOEXEC));
    void *bytes = ::mmap(nullptr, size, PROT_READ | PROT_WRITE, MAP_SHARED, file.get(), 0);
    if (bytes == MAP_FAILED)
        fail("read", path);
    const std::uint64_t last = scan_segment({static_cast<unsigned char *>(bytes), size}, disables_tablespaces);
    ::munmap(bytes, size);
    return last;
}

// Runs the server's recovery, and answers its restore_command. What was served shows why a recovery has failed.
class Replay {
public:
    Replay(const Repository &repository, RestorePlan plan, PrivateServer &server, const RecoveryOptions &options)
        : repository_(repository), plan_(std::move(plan)), server_(server), options_(options),
          progress_("replaying WAL", options.shows_progress) {}

    // Returns true if recovery had to end with the archive.
    bool run() {
        if (!plan_.time) {
            reach_or_fail({{"recovery_target_name", plan_.restore_point}});
            return false;
        }
        const ServerSettings time = {{"recovery_target_time", format_instant(*plan_.time)}};
        if (reach(time) || (has_served_all() && extend() && reach(time)))
            return false;
        // PostgreSQL stops only at a commit after the time. Without one, all of the archive is before the time.
        if (!has_served_all())
            throw failure();
        std::ostringstream lsn;
        lsn << std::hex << (last_record_ >> 32U) << "/" << (last_record_ & 0xFFFFFFFFU);
        reach_or_fail({{"recovery_target_lsn", lsn.str()}});
        return true;
    }

    [[nodiscard]] std::uint64_t wal_bytes() const { return (newest_ - plan_.first_segment + 1) * plan_.segment_bytes; }

private:
    [[nodiscard]] bool has_served_all() const { return newest_ >= plan_.last_segment && !problem_; }

    [[nodiscard]] Failure failure() const {
        if (problem_)
            return *problem_;
        return Failure("recovery has stopped in WAL file " + name_of(newest_) + ":\n" + server_.end_of_log(),
                       "That file or the backup may be damaged.");
    }

    [[nodiscard]] std::string name_of(std::uint64_t segment) const {
        const auto timeline = static_cast<Timeline>(plan_.lineage.timeline_of(segment, plan_.segment_bytes));
        return rejoin::segment_name({timeline, segment}, plan_.segment_bytes);
    }

    bool extend() {
        progress_.end();
        const std::optional<RestorePlan> longer = options_.extend ? options_.extend() : std::nullopt;
        if (!longer || !longer->lineage.contains(plan_.lineage.timeline, last_record_))
            return false;
        plan_.lineage = longer->lineage;
        plan_.last_segment = longer->last_segment;
        return true;
    }

    void reach_or_fail(const ServerSettings &target) {
        if (!reach(target))
            throw failure();
    }

    // Each start continues from the last restartpoint.
    bool reach(ServerSettings settings) {
        settings.insert({{"restore_command", restore_command},
                         {"recovery_target_action", "promote"},
                         {"recovery_target_timeline", std::to_string(plan_.lineage.timeline)}});
        settings.insert(options_.settings.begin(), options_.settings.end());
        for (bool may_succeed = true; may_succeed; may_succeed = server_.raise_limits()) {
            server_.configure(settings);
            if (serve_until_ready())
                return true;
        }
        return false;
    }

    bool serve_until_ready() {
        const Fd request(open_new_pipe(server_.directory() + "/request"));
        const Fd reply(open_new_pipe(server_.directory() + "/reply"));
        ::setenv("PG_HA_PIPES", server_.directory().c_str(), 1);
        problem_.reset();
        server_.start();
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

    // PostgreSQL promotes to the first timeline that has no history file.
    [[nodiscard]] bool reserve_timeline(const std::string &name, const std::string &path) const {
        const std::uint64_t timeline = std::strtoul(name.c_str(), nullptr, 16);
        if (timeline <= plan_.lineage.timeline || timeline > options_.timeline_floor)
            return false;
        os::write_file(path, "");
        return true;
    }

    bool serve(const std::string &name, const std::string &path) {
        const std::optional<rejoin::Segment> segment = rejoin::parse_segment(name, plan_.segment_bytes);
        if (!segment)
            return fetch(name, path) || reserve_timeline(name, path);
        // In place of a missing file, PostgreSQL would take the parent timeline's, with WAL that the cluster abandoned.
        if (name != name_of(segment->number))
            return false;
        if (os::free_bytes(server_.data_directory()) < reserved_bytes(plan_))
            throw NoDiskSpace("the disk of \"" + server_.data_directory() + "\" has become too full during the replay");
        // Recovery reads ahead, so it may reach its target without this file.
        try {
            if (!fetch(name, path)) {
                if (segment->number <= plan_.last_segment)
                    problem_ = Failure("WAL file " + name + " is missing from the archive",
                                       "Only an earlier time, or a time after a later backup, can be restored.");
                return false;
            }
        } catch (const PgBackRestError &error) {
            problem_ = Failure("could not read WAL file " + name + " from the archive: " + error.what());
            return false;
        }
        last_record_ = std::max(last_record_, scan_file(path, options_.is_copy));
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
    std::uint64_t newest_ = plan_.first_segment; // the last segment that was served
    std::uint64_t last_record_ = 0;
    std::optional<Failure> problem_;
};

void restore_files(const Repository &repository, const RestorePlan &plan, const PrivateServer &server,
                   const RecoveryOptions &options) {
    PgBackRestCall call{"restore", options.restore_arguments};
    call.arguments.insert(call.arguments.end(),
                          {"--pg1-path=" + server.data_directory(), "--set=" + plan.backup.label, "--type=none"});
    if (options.is_copy)
        call.arguments.insert(call.arguments.end(),
                              {"--no-link-all", "--tablespace-map-all=" + server.directory() + "/tablespaces"});
    if (options.shows_progress)
        call.progress = "restoring backup " + plan.backup.label;
    try {
        run_pgbackrest(repository, call);
    } catch (const PgBackRestError &error) {
        throw Failure("could not restore backup " + plan.backup.label + ": " + error.what(), error.hint());
    }
}

} // namespace

Recovered recover(const Repository &repository, const RestorePlan &plan, PrivateServer &server,
                  const RecoveryOptions &options) {
    Recovered recovered;
    os::make_directory(server.directory(), 0700);
    os::make_directory(server.data_directory(), 0700);
    const WallTime start = current_instant();
    restore_files(repository, plan, server, options);
    recovered.restore_seconds = seconds_since(start);

    os::remove_tree(server.data_directory() + "/standby.signal");
    os::write_file(server.data_directory() + "/recovery.signal", "");
    Replay replay(repository, plan, server, options);
    recovered.reached_end_of_archive = replay.run();
    recovered.replay_seconds = seconds_since(start) - recovered.restore_seconds;
    recovered.wal_bytes = replay.wal_bytes();
    server.stop();
    server.configure(options.settings);
    return recovered;
}

} // namespace pg_ha::cli
