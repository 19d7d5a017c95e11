// SPDX-License-Identifier: PostgreSQL
#include "restore_point.hpp"

#include "os/process.hpp"

#include <chrono>
#include <thread>

namespace pg_ha::cli {

namespace {

using Clock = std::chrono::steady_clock;

constexpr int attempts_max = 3;
constexpr int election_seconds = 30;
constexpr std::chrono::seconds answer_timeout{30};

// The archiver retries a failed file after a minute.
constexpr std::chrono::seconds archiver_timeout{90};

std::uint32_t timeline_in(const std::string &wal_name) { return std::stoul(wal_name.substr(0, 8), nullptr, 16); }

bool has_no_primary(const Failure &failure) {
    return failure.status() == exit_no_primary || failure.status() == exit_unreachable;
}

// Returns false if the server is no longer the primary of that timeline. Waits as long as the archiver makes progress.
bool wait_until_archived(Session &primary, const Repository &repository, const RepositoryInfo &info,
                         const std::string &segment) {
    std::string archived_count;
    Clock::time_point deadline;
    for (std::chrono::milliseconds pause{50}; !is_archived(repository, info, segment);
         pause = std::min(2 * pause, std::chrono::milliseconds(1000))) {
        if (insertion_timeline(primary) != timeline_in(segment))
            return false;
        const std::string count = primary.value("SELECT archived_count FROM pg_catalog.pg_stat_archiver");
        if (std::exchange(archived_count, count) != count)
            deadline = Clock::now() + archiver_timeout;
        if (Clock::now() > deadline)
            throw Failure("the primary has not archived WAL file " + segment + " within " +
                              std::to_string(archiver_timeout.count()) + " s",
                          "Check pg_stat_archiver and the log on " + primary.server() + ".");
        std::this_thread::sleep_for(pause);
    }
    return true;
}

std::optional<RestorePoint> try_restore_point(Cluster &cluster, Connection primary, const Repository &repository,
                                              const RepositoryInfo &info) {
    primary.session.set_answer_timeout(answer_timeout);
    const std::string name = "pg_ha_" + std::to_string(current_instant());
    try {
        const Answer point = cluster.call(primary, "restore_point", {name});
        const std::string segment = point.text(0, "segment");
        if (wait_until_archived(primary.session, repository, info, segment))
            return RestorePoint{name, timeline_in(segment), lsn_value(point.text(0, "lsn"))};
    } catch (const Failure &failure) {
        if (!has_no_primary(failure) && failure.sqlstate() != sqlstate::admin_shutdown)
            throw;
    }
    return std::nullopt;
}

Connection next_primary(Cluster &cluster) {
    for (int waited = 0;; waited++) {
        try {
            return cluster.primary();
        } catch (const Failure &failure) {
            if (!has_no_primary(failure) || waited == election_seconds)
                throw;
        }
        os::wait_a_second();
    }
}

} // namespace

std::uint32_t insertion_timeline(Session &session) {
    return timeline_in(session.value("SELECT CASE WHEN pg_catalog.pg_is_in_recovery() THEN '0'"
                                     " ELSE pg_catalog.pg_walfile_name(pg_catalog.pg_current_wal_lsn()) END"));
}

std::uint32_t cluster_timeline(Cluster &cluster) {
    try {
        Connection primary = cluster.primary();
        return insertion_timeline(primary.session);
    } catch (const Failure &failure) {
        if (!has_no_primary(failure))
            throw;
        return 0;
    }
}

RestorePoint archive_restore_point(Cluster &cluster, const Repository &repository) {
    const RepositoryInfo info = read_restorable_info(repository);
    for (int attempt = 0; attempt < attempts_max; attempt++)
        if (auto point =
                try_restore_point(cluster, attempt == 0 ? cluster.primary() : next_primary(cluster), repository, info))
            return *point;
    throw Failure("the primary changed repeatedly before it had archived its WAL", "Run the command again.",
                  exit_no_primary);
}

std::optional<RestorePoint> archive_restore_point_if_possible(Cluster &cluster, const Repository &repository) {
    try {
        return archive_restore_point(cluster, repository);
    } catch (const Failure &failure) {
        if (!has_no_primary(failure))
            throw;
        return std::nullopt;
    }
}

} // namespace pg_ha::cli
