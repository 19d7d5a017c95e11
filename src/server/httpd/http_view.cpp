// SPDX-License-Identifier: PostgreSQL
//
// The lease is compared with the clock at each look; what the node worker wrote is copied only when it is new, which is
// some times a second however many ask.
#include "http_view.hpp"

#include "driver/timeline_history.hpp"
#include "os/strings.hpp"
#include "shared/backup_state.hpp"
#include "shared/compat.hpp"
#include "shared/config_state.hpp"
#include "shared/events.hpp"
#include "shared/health.hpp"
#include "shared/guc.hpp"
#include "core/tags.hpp"
#include "shared/read_limit.hpp"
#include "shared/restore_command.hpp"
#include "shared/sessions.hpp"
#include "shared/verification.hpp"
#include "shared/wake_sources.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "utils/guc.h"
#include "utils/timestamp.h"
}

#include <cstdio>
#include <cstring>
#include <fstream>
#include <map>
#include <sys/stat.h>

namespace pg_ha {

namespace {

constexpr uint64 ns_per_ms = 1000000;
constexpr uint64 look_around_every_ns = 10 * ns_per_ms;

double seconds_of(TimestampTz at) { // since 1970
    constexpr double epochs_apart = static_cast<double>(POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * SECS_PER_DAY;
    return at == 0 ? 0 : static_cast<double>(at) / 1e6 + epochs_apart;
}

// The worker reports some times within a lease, and once a second where it takes no part.  Nobody waits for a standby's.
bool reports(std::int64_t age_ms, std::int64_t lease_ms, bool in_recovery) {
    return age_ms < lease_ms * (in_recovery ? 2 : 1) + 1000;
}

// Of each timeline that is still known: it has the number of the term in which its primary was elected.
std::map<std::uint32_t, std::string> primaries() {
    std::map<std::uint32_t, std::string> found;
    for (const ServerEvent &event : events_after(0, ha_events_max))
        if (!event.new_primary.empty())
            found[event.term] = event.new_primary;
    return found;
}

HttpRoutedSessions count_routed_sessions() {
    HttpRoutedSessions counts;
    counts.evicted_plans = pg_atomic_read_u64(&session_table->evicted_plans);
    counts.evicted_clients = pg_atomic_read_u64(&session_table->evicted_clients);
    for (SessionSlot &slot : session_slots()) {
        if (pg_atomic_read_u32(&slot.routed_pid) == 0)
            continue;
        pg_read_barrier();
        (slot.read_only ? counts.read_port : counts.write_port)++;
        if (const routing::Pin pin = pin_of(&slot); pin != routing::Pin::none)
            counts.unmovable[routing::text_of(pin).code]++;
        if (const uint32 clients = pinned_clients_of(&slot); clients != 0) {
            counts.write_port += clients;
            counts.unmovable[routing::text_of(routing::Pin::unlogged_tables).code] += clients;
        }
    }
    return counts;
}

void copy_pools(HttpView &view) {
    view.pools.clear();
    view.kept_backends.clear();
    for (SessionSlot &slot : session_slots()) {
        const uint32 pid = pg_atomic_read_u32(&slot.routed_pid);
        pg_read_barrier();
        if (pid == 0 || !slot.is_pooled)
            continue;
        const std::string router(slot.router_address, strnlen(slot.router_address, sizeof(slot.router_address)));
        if (const routing::PoolFigures &pool = slot.pool; has_pool_report(&slot))
            view.pools.push_back({router, slot.database, slot.login_role, pool.size, pool.clients, pool.waiting,
                                  pool.active, pool.idle, pool.kept, pool.longest_wait_us, pool.waits, pool.waited_us});
        if (const routing::PinText text = routing::text_of_keeping(pin_of(&slot)); slot.is_kept || is_untracked(&slot))
            view.kept_backends.push_back({pid, static_cast<uint32>(slot.cancel_key >> 32), router, text.code, text.reason});
    }
    std::ranges::sort(view.pools, {}, [](const HttpPool &pool) { return std::tie(pool.router_address, pool.database_oid, pool.role_oid); });
}

constexpr const char *setting_names[cluster_settings] = {"lease_duration_ms", "heartbeat_interval_ms", "synchronous",
                                                         "min_sync_standbys", "retention_size_mb", "retention_time_s"};

std::optional<HttpBackups> backups_of(const BackupStatus &status) {
    if (!status.configured)
        return std::nullopt;
    HttpBackups backups{
        .last_backup_time = status.last_backup_at,
        .last_full_backup_time = status.last_full_backup_at,
        .last_verify_time = status.last_test_at,
        .restore_seconds = status.restore_seconds,
        .restorable_from = status.restorable_from,
        .restorable_to = status.restorable_to,
        .last_failure_time = status.last_failure_at,
        .last_failure = status.last_failure,
        .running = status.running,
        .checks = {},
    };
    for (const HealthRow &row : status.checks)
        backups.checks.push_back({row.name, row.value, row.problem, row.hint});
    return backups;
}

} // namespace

ServerView::ServerView()
    : snapshot_(std::make_unique<Snapshot>()), taken_ns_(boot_now_ns()) {
    view_.server_version = PG_VERSION_NUM;
    view_.started = seconds_of(PgStartTime);
    view_.node_name = guc_node_name;
    view_.tags = parse_tags(guc_tags).value_or(Tags{});
    if (recovery_min_apply_delay > 0 && !has_tag(view_.tags, "delayed"))
        view_.tags.insert(view_.tags.begin(), {"delayed", "true"});
    view_.lag_max = static_cast<std::uint64_t>(guc_max_lag_on_failover_kb) * 1024;
    view_.priority = guc_failover_priority;
    view_.lease_ms = guc_lease_duration_ms;
    view_.pending_restart = restart_is_pending();
    view_.https = guc_http_ssl;
    const char *archive = restore_command_configured();
    view_.has_archive = archive != nullptr && archive[0] != '\0';
}

void ServerView::copy_snapshot() {
    const uint32 version = shared->snapshot.version();
    if (version == version_ || !read_snapshot(snapshot_.get()))
        return;
    version_ = version;
    taken_ns_ = snapshot_->taken_ns;
    copy_cluster();
    copy_members();
    copy_kept_wal();
    copy_rejoins();
}

void ServerView::copy_cluster() {
    const Snapshot &from = *snapshot_;
    view_.cluster_id = from.cluster_id;
    view_.primary_name = from.primary_name;
    view_.role = from.role;
    view_.reason = from.reason;
    view_.failover_reason = from.failover_reason;
    view_.system_identifier = from.system_identifier;
    view_.term = from.term;
    view_.quorum = from.quorum;
    view_.synchronous = from.synchronous;
    if (from.settings[setting_lease_duration] > 0)
        view_.lease_ms = from.settings[setting_lease_duration];
    view_.silence_ms = from.silence_ms;
    for (int setting = 0; setting < cluster_settings; setting++)
        if (from.settings[setting] != setting_not_set)
            view_.settings[setting_names[setting]] = from.settings[setting];
    view_.paused = from.paused;
    view_.failover_possible = from.failover_possible;
    view_.health = from.health;
    view_.successor = from.successor;
    view_.problems = os::lines_of(from.problems);
    view_.writable = from.writable;
    view_.is_following = from.is_following;
    view_.site_streams = from.site_streams;
    view_.streams_from_source = from.streams_from_source;
    view_.failover_ms = from.failover_ms;
    view_.voters = static_cast<std::uint32_t>(from.voters);
    view_.write_quorum = static_cast<std::uint32_t>(from.write_quorum);
    view_.commit_zones = from.commit_zones;
    if (from.quorum)
        view_.quorum_seen = time(nullptr);
    view_.replay_paused = from.replay_paused;
    view_.replayed_at = seconds_of(from.replayed_at);
    view_.promotions = pg_atomic_read_u64(&shared->promotions);
    view_.unprotected_commits = pg_atomic_read_u64(&shared->unprotected_commits);
    view_.weak_commits = pg_atomic_read_u32(&shared->weak_commits) != 0;
    view_.confirmed_commits = pg_atomic_read_u64(&shared->confirmed_commits);
    view_.confirmed_commit_seconds = static_cast<double>(pg_atomic_read_u64(&shared->confirmed_commits_ns)) / 1e9;
    for (int cause = 0; cause < ha_failover_causes; cause++)
        view_.failovers[failover_causes[cause]] = pg_atomic_read_u64(&shared->failovers[cause]);
    view_.last_failover_ms = static_cast<std::int64_t>(pg_atomic_read_u64(&shared->last_failover_ms));
}

void ServerView::copy_members() {
    const Snapshot &from = *snapshot_;
    view_.members.assign(from.members, from.members + from.member_count);
    view_.links.clear();
    view_.unarchived_bytes = -1;
    for (const MemberRow &row : view_.members)
        if (row.self && !row.in_recovery && row.archived_timeline == row.timeline && row.timeline != 0)
            view_.unarchived_bytes = static_cast<std::int64_t>(row.lsn - Min(row.lsn, row.archived_lsn));
    for (int i = 0; i < from.link_count; i++) {
        const LinkRow &link = from.links[i];
        if (from.members[link.from].self)
            view_.links.push_back({from.members[link.to].name, link.rtt_us, link.missed});
    }
}

void ServerView::copy_kept_wal() {
    view_.kept_wal.clear();
    for (const SlotRow &row : read_slots().rows)
        view_.kept_wal.push_back({row.slot_name, row.name, row.state, row.bytes, row.limit_bytes, row.is_at_risk, row.is_lost});
}

void ServerView::copy_rejoins() {
    view_.rejoins.clear();
    RejoinTable table;
    if (!shared->rejoins.read(&table))
        return;
    for (int i = 0; i < table.count; i++)
        for (int j = 0; j < snapshot_->member_count; j++)
            if (snapshot_->members[j].id == table.rows[i].member)
                view_.rejoins.push_back({snapshot_->members[j].name, table.rows[i].clone != 0, table.rows[i].percent});
}

void ServerView::copy_health() {
    view_.backups = backups_of(backup_status(Which::first));
    view_.second_backups = backups_of(backup_status(Which::second));
    view_.checks = view_.backups ? view_.backups->checks : std::vector<HttpCheck>();
    if (const std::optional<HttpBackups> &second = view_.second_backups)
        view_.checks.insert(view_.checks.end(), second->checks.begin(), second->checks.end());
    HealthTable table;
    if (!read_health(&table))
        return;
    for (const HealthRow &row : table.rows)
        view_.checks.push_back({row.name, row.value, row.problem, row.hint});
}

// What does not come from the node worker, which may hang.  Files and tables say it, and many may ask.
void ServerView::look_around() {
    const uint64 now = boot_now_ns();
    if (now - looked_around_ns_ <= look_around_every_ns)
        return;
    looked_around_ns_ = now;
    stopping_ = postmaster_stops();
    view_.routed = count_routed_sessions();
    copy_pools(view_);
    copy_health();
}

const HttpView &ServerView::look() {
    copy_snapshot();
    look_around();
    view_.in_recovery = RecoveryInProgress();
    const bool open = !view_.in_recovery || snapshot_->hot_standby;
    view_.state = stopping_ ? ServerState::stopping : open ? ServerState::running
                                                           : ServerState::starting;
    view_.readable = !is_unverified() && view_.role != "promoting" && pg_atomic_read_u32(&shared->fenced) == 0 && !is_too_old_for_reads() &&
                     (!view_.in_recovery || rules_are_current());

    const uint64 now = boot_now_ns();
    const uint64 until = shared->fence.lease_until_ns();
    view_.age_ms = now > taken_ns_ ? static_cast<std::int64_t>((now - taken_ns_) / ns_per_ms) : 0;
    view_.lives = reports(view_.age_ms, view_.lease_ms, view_.in_recovery);
    view_.known = view_.lives && version_ != 0;
    if (!view_.known) {
        view_.reason = "the node worker has not reported for " + std::to_string(view_.age_ms / 1000) + " s";
        view_.health = health_no_primary;
        view_.problems = {view_.reason};
        view_.writable = false;
    }
    view_.lease_left_ms = until > now ? static_cast<std::int64_t>((until - now) / ns_per_ms) : 0;
    view_.leads = !view_.in_recovery && !stopping_ && view_.role == "primary" && until > now &&
                  shared->fence.is_armed();
    return view_;
}

std::vector<ServerEvent> ServerView::events(std::size_t most) { return events_after(0, most); }

// The file of the newest timeline has a line for each before it.
std::vector<HistoryEntry> ServerView::history() {
    const HttpView &view = look();
    const MemberRow *self = view.first(&MemberRow::self);
    const auto file_of = [](std::uint32_t timeline) {
        char path[64];
        snprintf(path, sizeof(path), "pg_wal/%08X.history", timeline);
        return std::string(path);
    };
    std::vector<HistoryEntry> entries;
    if (self == nullptr || self->timeline == 0)
        return entries;
    std::ifstream file(file_of(self->timeline));
    for (std::string line; std::getline(file, line);) {
        if (const std::optional<HistoryLine> read = parse_history_line(line.c_str()))
            entries.push_back({raw(read->timeline), raw(read->end), read->reason, 0, ""});
    }
    std::map<std::uint32_t, std::string> primary_of = primaries();
    primary_of.try_emplace(self->timeline, view.primary_name);
    for (std::size_t i = 0; i < entries.size(); ++i) {
        const std::uint32_t next = i + 1 < entries.size() ? entries[i + 1].timeline : self->timeline;
        struct stat made;
        if (::stat(file_of(next).c_str(), &made) == 0)
            entries[i].at = static_cast<double>(made.st_mtime);
        entries[i].primary = primary_of[next];
    }
    return entries;
}

} // namespace pg_ha
