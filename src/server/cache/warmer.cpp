// SPDX-License-Identifier: PostgreSQL
//
// The child serves one primary, in passes. A pass fetches the primary's working set if that is due, finds the blocks
// that this server lacks and has memory for, and reads them. While the primary is idle, a pass only measures.
//
// The child's shared memory is read-only, so it cannot take a lock. It has one read in progress at a time, at most for
// half of the time, and none while WAL replay is behind.
#include "warmer.hpp"

#include "driver/conninfo_value.hpp"
#include "driver/session_settings.hpp"
#include "shared/child.hpp"
#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/health.hpp"
#include "shared/member_conninfo.hpp"
#include "working_set.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "utils/ps_status.h"
}

#include <atomic>
#include <chrono>
#include <csignal>
#include <libpq-fe.h>
#include <span>
#include <sys/mman.h>
#include <sys/wait.h>
#include <system_error>
#include <thread>

namespace pg_ha::cache {

int switchover_timeout_s = 0;

namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;

// pg_ha.warm_rate, in kB per second.
int rate_kb = 0;

constexpr Seconds fetch_interval_min{10};

// The kernel may drop pages at any time, so the cache is measured more often, with at most this share of a core.
constexpr Seconds rest_min{2}, rest_max{60};
constexpr double share_of_core = 0.005;

// After so many failed passes in a row, a switchover no longer waits for this server.
constexpr int attempts = 3;

// A longer list is fetched less often, which also limits the primary's work.
constexpr double list_bytes_per_second = 10000;

// A cold disk could serve fewer accesses to shared_buffers than these in a second.
constexpr double busy_blocks_per_second = 500;

// The rest of the available memory is left for WAL and its replay.
constexpr double share_of_memory = 0.8;

constexpr std::size_t read_blocks_max = 32;
constexpr uint64 replay_lag_bytes_max = 16 << 20;
constexpr double first_version_with_list = 20000;

// The child writes it, and its parent reads it.
struct Exchange {
    std::atomic<double> ratio = NAN, pending_bytes = 0;
};

// The first member that has this flag, or a row of zeros.
MemberRow member_with(bool MemberRow::*flag) {
    static Snapshot snapshot;
    if (read_snapshot(&snapshot))
        for (const MemberRow &member : std::span(snapshot.members, snapshot.member_count))
            if (member.*flag)
                return member;
    return {};
}

void exit_without_primary() {
    if (!shared->gate.is_open())
        _exit(0);
}

class Warmer {
public:
    Warmer(const char *primary, Exchange &report) : report_(report) {
        conninfo_ = std::string(primary) + " dbname=postgres tcp_user_timeout=30000 keepalives_idle=30" +
                    " application_name=" + peer_application_name +
                    " options=" + quote_conninfo(startup_options(SessionUse::peer, PG_VERSION_NUM));
    }

    [[noreturn]] void run() {
        for (int failures = 0;;) {
            const Failure failure = run_cpp([this] { pass(); });
            exit_without_primary();
            failures = failure.failed ? failures + 1 : 0;
            if (failures == attempts) {
                report_.ratio = report_.pending_bytes = NAN;
                ereport(LOG, (errmsg("pg_ha: could not warm the cache for a promotion: %s", failure.text)));
            }
            std::this_thread::sleep_for(failures == 0 ? rest_ : failures < attempts ? Seconds(1) : fetch_interval_min);
        }
    }

private:
    using Connection = std::unique_ptr<PGconn, void (*)(PGconn *)>;
    using Result = std::unique_ptr<PGresult, void (*)(PGresult *)>;

    static Result ask(const Connection &connection, const std::string &query) {
        Result result(PQexec(connection.get(), query.c_str()), PQclear);
        const std::string error = PQerrorMessage(connection.get());
        if (PQresultStatus(result.get()) != PGRES_TUPLES_OK)
            throw std::runtime_error(error.substr(0, error.find('\n')));
        if (PQntuples(result.get()) != 1)
            throw std::runtime_error("the database postgres lacks the extension pg_ha");
        return result;
    }

    // Returns whether the primary is busy. If it is not, the working set of an earlier pass stays.
    bool fetch_working_set() {
        const ResourceReport primary = member_with(&MemberRow::is_primary).resources;
        if (primary[Resource::pg_ha_version] < first_version_with_list)
            throw std::runtime_error("the primary runs an earlier release of pg_ha");
        if (!wanted_.empty() && primary[Resource::sessions] == 0)
            return false;
        const Connection connection(PQconnectdb(conninfo_.c_str()), PQfinish);
        if (const std::string error = PQerrorMessage(connection.get()); PQstatus(connection.get()) != CONNECTION_OK)
            throw std::runtime_error(error.substr(0, error.find('\n')));
        const Result facts = ask(connection, "SELECT extnamespace::regnamespace, current_setting('track_counts')::bool,"
                                             " (SELECT sum(blks_hit + blks_read) FROM pg_stat_database)"
                                             " FROM pg_extension WHERE extname = 'pg_ha'");
        const double accesses = strtod(PQgetvalue(facts.get(), 0, 2), nullptr);
        const double rate = std::abs(accesses - accesses_) / Seconds(Clock::now() - counted_at_).count();
        accesses_ = accesses;
        counted_at_ = Clock::now();
        const bool is_first = wanted_.empty();
        if (!is_first && rate < busy_blocks_per_second && *PQgetvalue(facts.get(), 0, 1) == 't')
            return false;
        const Result list = ask(connection, std::string("SELECT ") + PQgetvalue(facts.get(), 0, 0) +
                                                ".ha_config_peer('working set'::text, ''::text)");
        wanted_ = parse_working_set(PQgetvalue(list.get(), 0, 0));
        interval_ = std::max(fetch_interval_min, Seconds(PQgetlength(list.get(), 0, 0) / list_bytes_per_second));
        return !is_first;
    }

    // How many blocks the kernel's cache may take. This server's own readers keep up to half of the memory. They do not
    // get all, because their regions look like those that WAL replay has left behind.
    double block_budget(BufferedBlocks own) const {
        const double available = own_resources()[Resource::memory_available] * share_of_memory / BLCKSZ;
        if (std::isnan(available))
            throw std::runtime_error("the size of the available memory is unknown");
        for (const Region &region : wanted_)
            own.erase(region.id);
        double of_readers = 0;
        for (const auto &[id, blocks] : own)
            of_readers += static_cast<double>(RegionFile(id).cached().count());
        return available - std::min(of_readers, available / 2);
    }

    // Measures the cache. Returns the blocks that it lacks, as far as the budget reaches.
    std::vector<Region> find_missing() {
        BufferedBlocks own = buffered_blocks(exit_without_primary);
        double budget = block_budget(own);
        std::vector<Region> missing;
        total_ = warm_ = pending_ = 0;
        for (const auto &[id, blocks] : wanted_) {
            const RegionFile file(id);
            const Blocks wanted = blocks & file.existing(), unbuffered = wanted & ~own[id];
            const Blocks cold = unbuffered & ~file.cached();
            total_ += wanted.count();
            warm_ += wanted.count() - cold.count();
            budget -= static_cast<double>(unbuffered.count());
            if (budget >= 0 && cold.any()) {
                missing.push_back({id, cold});
                pending_ += cold.count();
            }
        }
        return missing;
    }

    void publish() {
        report_.pending_bytes = static_cast<double>(pending_) * BLCKSZ;
        report_.ratio = total_ == 0 ? 1 : static_cast<double>(warm_) / static_cast<double>(total_);
    }

    static void wait_for_replay() {
        for (;; std::this_thread::sleep_for(std::chrono::milliseconds(50))) {
            exit_without_primary();
            if (const MemberRow self = member_with(&MemberRow::self);
                self.lsn <= self.replayed_lsn + replay_lag_bytes_max)
                return;
        }
    }

    void read(const Region &region) {
        RegionFile file(region.id);
        for (std::size_t first = 0; first < region_blocks; first++) {
            std::size_t count = 0;
            while (count < read_blocks_max && first + count < region_blocks && region.blocks[first + count])
                count++;
            if (count == 0)
                continue;
            wait_for_replay();
            const Clock::time_point start = Clock::now();
            warm_ += file.read(first, count) ? count : 0;
            pending_ -= count;
            publish();
            const Seconds took = Clock::now() - start, allowed{static_cast<double>(count * BLCKSZ) / 1024 / rate_kb};
            std::this_thread::sleep_for(std::max(took, allowed - took));
            first += count - 1;
        }
    }

    void pass() {
        const bool is_first = wanted_.empty();
        if (is_first || Clock::now() - fetched_at_ >= interval_) {
            is_busy_ = fetch_working_set();
            fetched_at_ = Clock::now();
        }
        const Clock::time_point start = Clock::now();
        std::vector<Region> missing = find_missing();
        if (!is_first && !is_busy_) {
            missing.clear();
            pending_ = 0;
        }
        publish();
        const Clock::time_point measured = Clock::now();
        for (const Region &region : missing)
            read(region);
        // A server that reads for long in two passes cannot keep what it reads, and must not read all the time.
        const Seconds read_before = std::exchange(has_read_, Clock::now() - measured);
        rest_ = std::max(
            {rest_min, Seconds(measured - start) / share_of_core, std::min({read_before, has_read_, rest_max})});
    }

    Exchange &report_;
    std::string conninfo_;
    std::vector<Region> wanted_;
    bool is_busy_ = false;
    Seconds interval_ = fetch_interval_min;
    Clock::time_point fetched_at_;

    // The time until the next pass, and how long the last one has read.
    Seconds rest_{}, has_read_{};

    // The primary's count of accesses to shared_buffers, and its time.
    double accesses_ = 0;
    Clock::time_point counted_at_;

    // Blocks of the working set: all that exist here, those in a cache, and those that this pass is going to read.
    std::size_t total_ = 0, warm_ = 0, pending_ = 0;
};

// It exits with status 0 in any case: a postmaster that has adopted it would take another status for a crash.
[[noreturn]] void run_child(const char *primary, Exchange &report) {
    init_ps_display("pg_ha cache");
    emit_log_hook = nullptr; // another library's hook may write to shared memory
    closefrom(STDERR_FILENO + 1);
    (void)!nice(10);
    (void)run_cpp([&] {
        make_shared_memory_read_only();
        Warmer(primary, report).run();
    });
    _exit(0);
}

// A server that has just started does not know its priority yet, and a switchover must wait for it all the same.
bool may_be_promoted() {
    if (!RecoveryInProgress() || !guc_voter || recovery_min_apply_delay > 0)
        return false;
    const MemberRow self = member_with(&MemberRow::self);
    return !self.self || self.priority > 0;
}

} // namespace

void define_settings() {
    DefineCustomIntVariable("pg_ha.warm_rate",
                            "Sets how much of the primary's working set a standby reads in a second.",
                            "0 turns the warming of its cache off.", &rate_kb, 64 * 1024, 0, INT_MAX, PGC_SIGHUP,
                            GUC_UNIT_KB, nullptr, nullptr, nullptr);
    DefineCustomIntVariable("pg_ha.warm_timeout", "Sets how long a switchover waits for the successor's cache.",
                            "It also continues after a quarter of statement_timeout, or after 15 s without progress.",
                            &switchover_timeout_s, 600, 0, 86400, PGC_USERSET, GUC_UNIT_S, nullptr, nullptr, nullptr);
}

Warmth keep_warm() {
    static void *memory = mmap(nullptr, sizeof(Exchange), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    static const Exchange *report = nullptr;
    static pid_t child = 0;
    static std::pair<uint32, int> started_with; // the version of the upstream, and the rate
    static Clock::time_point not_before;
    if (child > 0 && waitpid(child, nullptr, WNOHANG) != 0)
        child = 0;
    const bool is_wanted = rate_kb > 0 && may_be_promoted();
    const bool may_run = is_wanted && shared->gate.leads_to_member();
    if (child > 0 && (!may_run || started_with != std::pair(shared->gate.upstream_version(), rate_kb)))
        kill(child, SIGQUIT);
    else if (child > 0)
        return {report->ratio, report->pending_bytes};
    if (Upstream upstream; child == 0 && may_run && Clock::now() >= not_before) {
        not_before = Clock::now() + std::chrono::seconds(1);
        started_with = {shared->gate.read_upstream(&upstream), rate_kb};
        if (memory == MAP_FAILED)
            throw std::bad_alloc();
        auto *exchange = new (memory) Exchange;
        const pid_t forked = fork_child();
        if (forked == 0)
            run_child(upstream.conninfo, *exchange);
        if (forked < 0)
            throw std::system_error(errno, std::generic_category(), "could not start the process \"pg_ha cache\"");
        report = exchange;
        child = forked;
    }
    return is_wanted ? Warmth{.pending_bytes = 0} : Warmth{};
}

} // namespace pg_ha::cache
