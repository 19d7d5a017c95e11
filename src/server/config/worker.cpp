// SPDX-License-Identifier: PostgreSQL
#include "worker.hpp"

#include "admission.hpp"
#include "config.hpp"
#include "core/short_text.hpp"
#include "extension_update.hpp"
#include "logins.hpp"
#include "member_files.hpp"
#include "protocol_history.hpp"
#include "shared/compat.hpp"
#include "shared/workers.hpp"
#include "store.hpp"
#include "validation.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "postmaster/bgworker.h"
#include "postmaster/interrupt.h"
#include "storage/ipc.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"

PGDLLEXPORT void pg_ha_config_main(Datum);
}

#include <csignal>
#include <optional>
#include <system_error>

namespace pg_ha::config {

namespace {

constexpr long worker_tick_ms = 50;
constexpr long launcher_tick_ms = 500;
constexpr uint64 drift_interval_ns = second_ns;
constexpr uint64 retry_interval_ns = 5 * second_ns;
constexpr uint64 reload_timeout_ns = 5 * second_ns;
constexpr uint64 start_timeout_ns = 10 * second_ns;
constexpr uint64 stay_after_change_ns = 60 * second_ns;
constexpr std::size_t cause_bytes_max = 200;

std::array<Guest, 2> guests = {};

bool worker_is_wanted() {
    return loaded_stamp[0] != '\0' ||
           std::ranges::any_of(guests, [](const Guest &guest) { return guest.is_wanted(); }) ||
           config_status().failed || extension_awaits_check() ||
           boot_now_ns() < pg_atomic_read_u64(&config_state->worker_wanted_until_ns) ||
           newest_reported_version(*cluster_snapshot()) > 0;
}

class Keeper {
public:
    // Whether the store or the files may have changed.
    bool is_due() {
        const XLogRecPtr replayed = RecoveryInProgress() ? GetXLogReplayRecPtr(nullptr) : InvalidXLogRecPtr;
        const bool has_replayed = std::exchange(replayed_, replayed) != replayed;
        const uint32 changes = pg_atomic_read_u32(&config_state->changes);
        const RulesProof proof = attainable_proof();
        const bool has_new_role = std::exchange(proof_, proof) != proof;
        if (std::exchange(changes_, changes) != changes || has_new_role)
            drift_due_ns_ = retry_due_ns_ = 0;
        return has_replayed || boot_now_ns() >= drift_due_ns_;
    }

    // Needs a transaction. Files are written only for a new version: an editor may be writing them at other times.
    void keep() {
        if (!stored_ || newest_stamp() != stored_->stamp()) {
            stored_ = newest_version().version;
            applied_ = has_rules_ = false;
            retry_due_ns_ = drift_due_ns_ = 0;
            logged_.clear();
        }
        is_early_ = would_go_back(*stored_, proof_);
        if (!applied_ && boot_now_ns() >= retry_due_ns_)
            apply(*stored_);
        if (boot_now_ns() < drift_due_ns_)
            return;
        drift_due_ns_ = boot_now_ns() + drift_interval_ns;
        drift_ = applied_ ? drift_from(*stored_) : "";
    }

    bool lacks_rules() const { return stored_ && !is_early_ && !applied_ && !has_rules_; }

    // Needs a new transaction, after keep() has failed.
    void keep_rules() {
        if (!stored_)
            return;
        const FilesLock lock;
        if (rules_are_outdated(*stored_)) {
            check_rule_syntax(stored_->content, EnableSSL);
            write_rules(*stored_);
            rules_written_at_ = GetCurrentTimestamp();
            emit(LOG, "pg_ha: applied only the login rules of version " + std::to_string(stored_->number));
            reload();
        }
        has_rules_ = true;
    }

    void note_failure(const Refusal &failure) {
        retry_due_ns_ = boot_now_ns() + retry_interval_ns;
        drift_due_ns_ = boot_now_ns() + drift_interval_ns;
        // The detail can quote a value.
        cause_ = shortened(failure.what() + (failure.hint.empty() ? "" : ". " + failure.hint), cause_bytes_max);
        const std::string message =
            "pg_ha: could not apply the cluster's configuration: " + std::string(failure.what());
        if (logged_.insert(message + failure.detail).second && !ShutdownRequestPending)
            emit(LOG, message, failure.detail, failure.hint);
    }

    void publish() const {
        if (!stored_ || is_early_)
            return;
        const bool loaded = stored_->stamp() == loaded_stamp;
        if ((applied_ ? !loaded : PgReloadTime < rules_written_at_) && boot_now_ns() < reload_due_ns_)
            return;
        const std::string version = "version " + std::to_string(stored_->number);
        std::string drift = drift_;
        if (!applied_)
            drift = "could not apply " + version + ": " + cause_;
        else if (!loaded && drift.empty())
            drift = "has not loaded " + version + "; pg_file_settings shows errors in its files";
        ConfigStatus status = config_status();
        if (strcmp(status.stamp, loaded_stamp) != 0)
            status.loaded_ns = boot_now_ns();
        status.version = strtoll(loaded_stamp, nullptr, 10);
        strlcpy(status.stamp, loaded_stamp, sizeof(status.stamp));
        status.failed = !applied_ || !loaded;
        status.lacks_rules = lacks_rules();
        status.rules_written_at = std::max(status.rules_written_at, rules_written_at_);
        strlcpy(status.drift, drift.c_str(), sizeof(status.drift));
        config_state->status.write(status);
        // A setting that does not work on this host must not keep all clients out.
        if (applied_ || has_rules_)
            note_proof(proof_);
    }

    bool is_unused() const { return applied_ && stored_ && stored_->number == 0 && proof_ != RulesProof::none; }

private:
    void apply(const Version &version) {
        const FilesLock lock;
        update_fallback();
        // After keep_rules(), the rules are newer than the loaded stamp says.
        if (proof_ == RulesProof::none && version.stamp() == loaded_stamp && rules_are_outdated(version))
            is_early_ = true;
        if (is_early_)
            return;
        has_rules_ = !rules_are_outdated(version);
        if (files_are_outdated(version)) {
            validate_unless_done(version.content);
            write_files(version, false);
            emit(LOG, "pg_ha: applied version " + std::to_string(version.number) + " of the cluster's configuration");
            reload();
        } else if (version.stamp() != loaded_stamp) {
            reload();
        }
        applied_ = true;
        logged_.clear();
    }

    void reload() {
        kill(PostmasterPid, SIGHUP);
        reload_due_ns_ = boot_now_ns() + reload_timeout_ns;
    }

    static std::string drift_from(const Version &version) {
        try {
            return version.number != 0 ? find_drift(version) : "";
        } catch (const Refusal &refusal) {
            return refusal.what();
        } catch (const std::system_error &error) {
            return error.what();
        }
    }

    std::optional<Version> stored_;
    RulesProof proof_ = RulesProof::none; // as it was before the store was read
    bool applied_ = false, has_rules_ = false, is_early_ = false;
    std::string drift_, cause_;
    std::set<std::string> logged_;
    TimestampTz rules_written_at_ = 0;
    XLogRecPtr replayed_ = InvalidXLogRecPtr;
    uint32 changes_ = 0;
    uint64 drift_due_ns_ = 0, retry_due_ns_ = 0, reload_due_ns_ = 0;
};

bool try_in_transaction(Keeper &keeper, void (Keeper::*step)()) {
    guarded([] {
        SetCurrentStatementStartTimestamp();
        StartTransactionCommand();
    });
    try {
        (keeper.*step)();
        guarded([] { CommitTransactionCommand(); });
        return true;
    } catch (const Refusal &refusal) {
        keeper.note_failure(refusal);
    } catch (const std::exception &error) {
        keeper.note_failure({error.what(), "", ""});
    }
    guarded([] { AbortCurrentTransaction(); });
    return false;
}

void run_worker() {
    Keeper keeper;
    while (!ShutdownRequestPending) {
        record_protocol_change();
        if (keeper.is_due() && !try_in_transaction(keeper, &Keeper::keep) && keeper.lacks_rules())
            try_in_transaction(keeper, &Keeper::keep_rules);
        keeper.publish();
        update_old_extension();
        for (const Guest &guest : guests)
            guest.step();
        if (keeper.is_unused() && !worker_is_wanted())
            return;
        guarded([] {
            sleep_on_latch(worker_tick_ms);
            reload_if_requested();
        });
    }
}

void note_worker_exit(int, Datum) { config_state->worker_latch = nullptr; }

} // namespace

void share_worker(const std::array<Guest, 2> &all) { guests = all; }

void wake_worker() {
    pg_atomic_write_u64(&config_state->worker_wanted_until_ns, boot_now_ns() + stay_after_change_ns);
    pg_atomic_fetch_add_u32(&config_state->changes, 1);
    wake_latch(shared->manager_latch);
}

void require_worker() {
    wake_worker();
    const uint64 end = boot_now_ns() + start_timeout_ns;
    for (; config_state->worker_latch == nullptr; pause_ms(5))
        if (boot_now_ns() > end)
            throw Refusal("the config worker of pg_ha does not start", "",
                          "Raise max_worker_processes with ALTER SYSTEM on each member, and restart them.",
                          ERRCODE_CONFIGURATION_LIMIT_EXCEEDED);
}

// A promoted standby may have replayed a first change that no member has reported. It looks after its first commits.
long keep_worker() {
    static BackgroundWorkerHandle *handle = nullptr;
    static bool look_once = true, was_standby = RecoveryInProgress();
    static uint64 not_before_ns = 0;
    if (!shared->fence.is_armed())
        return launcher_tick_ms;
    (void)run_cpp(prove_without_worker);
    if (was_standby && !RecoveryInProgress()) {
        was_standby = false;
        look_once = true;
        return launcher_tick_ms;
    }
    collect_worker(&handle);
    if (handle != nullptr || config_state->worker_latch != nullptr || boot_now_ns() < not_before_ns)
        return launcher_tick_ms;
    bool wanted = look_once;
    if (!wanted)
        (void)run_cpp([&wanted] { wanted = worker_is_wanted(); });
    if (wanted && start_worker("pg_ha config", "pg_ha_config_main", &handle)) {
        not_before_ns = look_once ? 0 : boot_now_ns() + second_ns;
        look_once = false;
    }
    return launcher_tick_ms;
}

} // namespace pg_ha::config

void pg_ha_config_main(Datum) {
    using namespace pg_ha;
    accept_worker_signals();
    BackgroundWorkerInitializeConnection(config::home_database, nullptr, BGWORKER_BYPASS_ALLOWCONN);
    SetConfigOption("default_transaction_isolation", "read committed", PGC_SUSET, PGC_S_OVERRIDE);
    lift_transaction_timeout();
    before_shmem_exit(config::note_worker_exit, 0);
    config_state->worker_latch = MyLatch;
    config::raise_on_failure(config::run_worker);
    proc_exit(0);
}
