// SPDX-License-Identifier: PostgreSQL
#include "restore_point.hpp"

#include "client/wait.hpp"

#include <chrono>

namespace pg_ha::cli {

namespace {

constexpr int attempts_max = 3;
constexpr std::chrono::seconds election_timeout{30};
constexpr std::chrono::seconds answer_timeout{30};

// The archiver retries a failed file after a minute.
constexpr std::chrono::seconds archiver_timeout{90};

std::uint32_t timeline_in(const std::string &wal_name) { return std::stoul(wal_name.substr(0, 8), nullptr, 16); }

bool has_no_primary(const Failure &failure) {
    return failure.status() == exit_no_primary || failure.status() == exit_unreachable;
}

// The primary uploads several segments at once, so one may arrive before those that precede it.
bool awaits_earlier_upload(Session &primary, const Repository &repository, const std::string &segment) {
    return repository.which() == Which::first &&
           primary.value("SELECT pg_catalog.count(*) FROM pg_catalog.pg_ls_archive_statusdir()"
                         " WHERE name ~ '^[0-9A-F]{24}[.]ready$' AND name < $1 COLLATE \"C\"",
                         {segment}) != "0";
}

// Returns false if the server is no longer the primary of that timeline. Waits as long as the archiver makes progress.
bool wait_until_archived(Session &primary, const Repository &repository, const RepositoryInfo &info,
                         const std::string &segment) {
    const auto progress = [&] {
        return repository.which() == Which::first
                   ? primary.value("SELECT archived_count FROM pg_catalog.pg_stat_archiver")
                   : read_stanza(repository).newest_wal;
    };
    bool is_in_archive = false;
    const auto is_decided = [&] {
        is_in_archive = is_archived(repository, info, segment) && !awaits_earlier_upload(primary, repository, segment);
        return is_in_archive || insertion_timeline(primary) != timeline_in(segment);
    };
    while (!is_decided()) {
        const std::string before = progress();
        if (!poll_until(archiver_timeout, [&] { return progress() != before || is_decided(); }))
            throw Failure("the primary has not archived WAL file " + segment + " within " +
                              std::to_string(archiver_timeout.count()) + " s",
                          "Check pg_stat_archiver and the log on " + primary.server() + ".");
    }
    return is_in_archive;
}

std::optional<RestorePoint> try_restore_point(Cluster &cluster, Connection primary, const Repository &repository,
                                              const RepositoryInfo &info) {
    primary.session.set_answer_timeout(answer_timeout);
    const std::string name = "pg_ha_" + std::to_string(current_instant());
    try {
        if (primary.session.value(
                "SELECT current_setting('archive_mode') = 'off' OR current_setting('archive_command') = $1",
                {archive_command_when_off}) == "t")
            throw Failure("the primary does not archive its WAL, because backups are off",
                          "Run \"pg_hactl backup setup\" first. To refresh a copy of another cluster, see \"A copy for "
                          "tests\" in docs/restore.md.");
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
    std::optional<Connection> primary;
    const auto connects = [&] {
        try {
            primary.emplace(cluster.primary());
        } catch (const Failure &failure) {
            if (!has_no_primary(failure))
                throw;
        }
        return primary.has_value();
    };
    return poll_until(election_timeout, connects) && primary ? std::move(*primary) : cluster.primary();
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
