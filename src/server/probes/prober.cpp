// SPDX-License-Identifier: PostgreSQL
#include "prober.hpp"

#include "driver/outside.hpp"
#include "ignored_checks.hpp"
#include "probe_log.hpp"
#include "shared/config_state.hpp"
#include "shared/damage.hpp"
#include "shared/guc.hpp"
#include "shared/health.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "utils/pidfile.h"
}

#include <algorithm>
#include <fstream>
#include <system_error>

namespace pg_ha {

namespace {

constexpr Duration restart_delay = std::chrono::seconds(2);

// A longer gap between two updates may be a pause of the whole host, which must not count against a disk.
constexpr Duration longest_update_gap = std::chrono::seconds(1);

// The lock file names the first of listen_addresses that the postmaster could bind. Empty if there is none.
std::string postmaster_host() {
    std::ifstream lock_file("postmaster.pid");
    std::string host;
    for (int line = 1; line <= LOCK_FILE_LINE_LISTEN_ADDR; line++)
        if (!std::getline(lock_file, host))
            return "";
    if (host == "*" || host == "0.0.0.0")
        return "127.0.0.1";
    return host == "::" ? "::1" : host;
}

bool is_stalled_primary(const MemberStatus &row) {
    return row.is_primary && !row.self && !row.report.local.in_recovery && row.fitness && row.fitness->flush_unproven;
}

Instant instant_in(pg_atomic_uint64 *time_ns) { return Instant{std::chrono::nanoseconds(pg_atomic_read_u64(time_ns))}; }

} // namespace

// Nothing here can raise: the calls into PostgreSQL read shared memory.
void Prober::update(const Status &status, bool stopping) {
    const Instant now{std::chrono::nanoseconds(boot_now_ns())};
    const Duration elapsed = std::min(now - std::exchange(updated_, now), longest_update_gap);
    const uint64 flush = wal_flush_in_progress();
    flushes_.observe(flush != 0 ? std::optional(flush) : std::nullopt, now);
    readiness_.update(status, now);
    const bool is_closed = stopping || (RecoveryInProgress() && !HotStandbyActive());
    // The status already shows a closed server and a fenced primary.
    deadline_.update(now, is_closed || (!RecoveryInProgress() && !lease_holds()));
    if (is_closed) {
        files_.reset();
        postmaster_.reset();
        addresses_.clear();
        wal_stall_ = {};
        return;
    }
    const std::vector<ProbeTarget> targets =
        guc_address_probes ? choose_probe_targets(status.members) : std::vector<ProbeTarget>{};
    addresses_.remove_if([&](const AddressEntry &entry) { return std::ranges::count(targets, entry.target) == 0; });
    overflows_.update(now);
    compare_schema(status);
    if (const Outside said = outside_board().said_by(status.primary); RecoveryInProgress() && !said.failed_role.empty())
        suspect_login(said.failed_role.c_str(), said.failed_database.c_str());
    if (files_ && !files_->update(elapsed)) {
        files_.reset();
        retry_at_ = now + restart_delay;
    }
    if (files_)
        files_->test_flushes(std::ranges::any_of(status.members, is_stalled_primary));
    wal_stall_ = std::chrono::duration<double>(wal_stalls_for_s());
    if (now < retry_at_)
        return;
    try {
        start_missing_probes(targets);
    } catch (const std::system_error &) {
        retry_at_ = now + restart_delay; // the host has no process or thread to spare, which is no finding
    }
}

void Prober::start_missing_probes(const std::vector<ProbeTarget> &targets) {
    if (!files_)
        files_.emplace();
    if (!postmaster_)
        postmaster_.emplace(PostmasterPid, Endpoint{postmaster_host(), static_cast<std::uint16_t>(PostPortNumber)},
                            announce_probe_source);
    for (const ProbeTarget &target : targets)
        if (std::ranges::count(addresses_, target, &AddressEntry::target) == 0)
            addresses_.emplace_back(target);
}

void Prober::compare_schema(const Status &status) {
    static SchemaReport report;
    const std::uint32_t version = shared->schema.version();
    if (version != schema_version_ && version % 2 == 0 && shared->schema.read(&report) != 0) {
        schema_version_ = version;
        schema_.take_report(report);
    }
    std::vector<Outside> others;
    std::optional<std::vector<Outside>> voters;
    if (status.primary == NodeId::none)
        voters.emplace();
    for (const MemberStatus &row : status.members) {
        if (row.self)
            continue;
        others.push_back(outside_board().said_by(row.member.id));
        if (voters && row.member.voter && row.member.kind == MemberKind::data)
            voters->push_back(others.back());
    }
    schema_.hear_voters(std::move(voters));
    if (RecoveryInProgress())
        schema_.hear_primary(outside_board().said_by(status.primary), boot_now_ns());
    else
        schema_.hear_standbys(others, boot_now_ns());
    schema_.update_agreed(RecoveryInProgress());
    collations_.keep(schema_.agreed(), updated_);
    pg_atomic_write_u64(&shared->trial_wanted_ns,
                        schema_.trial_wanted_ns(RecoveryInProgress(), boot_now_ns(), ignored_defects()));
}

Probes Prober::results(bool standby) const {
    Probes probes;
    if (files_) {
        probes.findings = files_->storage_findings();
        probes.data_directory_fails = files_->data_directory_fails();
    }
    std::ranges::copy(schema_.findings(standby), std::back_inserter(probes.findings));
    if (standby)
        probes.flush_unproven = !files_ || !files_->has_flushed();
    else
        probes.flush_unproven = wal_stall_ >= disk_stall_time || (files_ && files_->access_time() >= disk_stall_time);
    if (wal_stall_ >= disk_timeout)
        probes.findings.push_back({Defect::disk_hangs, "cannot flush WAL: the disk does not respond"});
    if (const char *damage = reported_damage())
        probes.findings.push_back(
            {Defect::data_damaged, std::string("has damaged data, and needs pg_hactl verify: ") + damage});
    if (logins_fail())
        probes.findings.push_back(
            {Defect::logins_fail, "fails logins on damaged or unreadable data: check the server log"});
    // A primary that has once admitted clients keeps doing so.
    if (config_status().lacks_rules && rules_proof() != RulesProof::as_primary)
        probes.findings.push_back(
            {Defect::logins_fail, "cannot apply the cluster's login rules: check the server log"});
    std::ranges::copy(readiness_.findings(), std::back_inserter(probes.findings));
    if (deadline_.is_missed(instant_in(&shared->readiness_advanced_ns)))
        probes.findings.push_back({Defect::not_checked, "is late with its readiness checks: a worker fails or hangs"});
    if (deadline_.is_missed(instant_in(&shared->schema_advanced_ns)))
        probes.findings.push_back(
            {Defect::not_checked, "is late with its schema check: the pg_ha scanner fails, hangs or waits"});
    probes.flush_time = flushes_.finished();
    probes.ignored = ignored_defects();
    probes.keeps_slots = guc_refuse_slot_loss && !outside_board().own().logical_slots.at_risk.empty();
    probes.missing_slots = standby ? readiness_.missing_slots() : 0;
    probes.schema_unchecked = standby && !schema_.has_compared(probes.ignored);
    const PostmasterHealth health = postmaster_ ? postmaster_->health() : PostmasterHealth::normal;
    if (health == PostmasterHealth::hangs)
        probes.findings.push_back({Defect::postmaster_hangs, "accepts no connections: its postmaster hangs"});
    probes.overloaded = health == PostmasterHealth::overloaded || overflows_.recent();
    for (const AddressEntry &entry : addresses_)
        if (const std::optional<bool> answered = entry.probe.answered())
            probes.connections.push_back({entry.target.member, *answered});
    return probes;
}

} // namespace pg_ha
