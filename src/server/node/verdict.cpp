// SPDX-License-Identifier: PostgreSQL
#include "verdict.hpp"

#include "core/defect_words.hpp"
#include "core/short_text.hpp"
#include "os/strings.hpp"
#include "probes/ignored_checks.hpp"
#include "shared/backup_state.hpp"
#include "shared/config_state.hpp"
#include "shared/health.hpp"
#include "shared/read_limit.hpp"
#include "shared/standing.hpp"
#include "shared/workers.hpp"

extern "C" {
#include "access/xact.h"
}

#include <algorithm>

namespace pg_ha {

namespace {

using Phrases = std::vector<std::string>;

bool has_code(const MemberRow &row, const char *code) {
    return std::ranges::count(os::split(row.reason_codes, ','), code) > 0;
}

// Each phrase has the member as its subject.
Phrases problems_of(const MemberStatus &member, const MemberRow &row, const Outside &said) {
    Phrases problems;
    if (row.fenced)
        problems.emplace_back("is fenced by an operator");
    if (member.liveness != Liveness::alive) {
        const bool is_explained =
            has_code(row, "rewinding") || has_code(row, "recloning") || has_code(row, "link_refused");
        problems.push_back(std::string("is ") + row.liveness + (is_explained ? std::string(": ") + row.reason : ""));
        return problems;
    }
    if (row.is_witness())
        return problems;
    if (!row.is_primary && !row.streaming && !has_code(row, "awaits_delay"))
        problems.push_back(std::string("does not stream: ") + row.reason);
    if (row.is_stalled)
        problems.push_back("has received no WAL for " + std::to_string(member.stalled_for / std::chrono::seconds(1)) +
                           " s");
    if (row.streaming && !row.is_stalled && said.troubles.refuses_reads)
        problems.emplace_back("takes no reads: its WAL replay is behind by more than pg_ha.max_read_age");
    if (row.is_primary && !said.troubles.of_writes.empty())
        problems.push_back("accepts no writes: " + said.troubles.of_writes);
    if (row.is_primary && said.troubles.is_read_only && !said.troubles.accepts_read_only)
        problems.emplace_back("accepts no writes: default_transaction_read_only is on");
    if (has_code(row, "slots_lost"))
        problems.push_back("lacks replication slots that were lost with a former primary: " + said.logical_slots.lost);
    if (has_code(row, "slots_at_risk"))
        problems.push_back("has replication slots that a failover may lose: " + said.logical_slots.at_risk);
    if (row.defects[0] != '\0')
        problems.push_back(
            defects_in_words(row.defect_detail, row.defects, row.can_serve, row.in_recovery && !row.can_be_promoted));
    return problems;
}

// Empty if there is a primary that may acknowledge commits.
Phrases why_no_primary(const Snapshot &cluster, const MemberRow *primary) {
    Phrases reasons;
    if (primary != nullptr && strcmp(primary->role, "promoting") == 0)
        reasons.push_back(std::string(primary->name) + " is elected, but its promotion is not complete");
    else if (primary == nullptr || strcmp(primary->role, "primary") != 0)
        reasons.push_back(std::string("no primary is known to ") + cluster.node_name);
    if (!cluster.quorum)
        reasons.push_back(std::string(cluster.node_name) + " cannot reach a majority of the voters");
    if (!RecoveryInProgress() && !lease_holds())
        reasons.emplace_back("the primary's lease has expired: it cannot acknowledge commits");
    return reasons;
}

// Each standby is too old for a moment after its start.
bool keeps_refusing_reads() {
    constexpr uint64 grace_ns = UINT64CONST(5000000000);
    static uint64 current_ns = boot_now_ns();
    if (!is_too_old_for_reads())
        current_ns = boot_now_ns();
    return boot_now_ns() - current_ns > grace_ns;
}

template <std::size_t size> void put_joined(char (&to)[size], const Phrases &phrases, const char *separator) {
    strlcpy(to, shortened(os::join(phrases, separator), size - 1).c_str(), size);
}

} // namespace

Troubles own_troubles() {
    const bool is_primary = !RecoveryInProgress();
    Troubles troubles;
    Phrases warnings;
    const auto warn = [&warnings](const char *text) {
        if (text[0] != '\0')
            warnings.emplace_back(text);
    };
    troubles.is_read_only = is_primary && DefaultXactReadOnly;
    troubles.accepts_read_only =
        std::ranges::contains(check_names_in(guc_ignored_checks), "default_transaction_read_only");
    troubles.refuses_reads = keeps_refusing_reads();
    if (missing_workers().count > 0)
        warnings.push_back(std::string("max_worker_processes leaves no slot for ") + missing_workers().names);
    if (HealthTable table; read_health(&table))
        for (const HealthRow &row : table.rows) {
            const std::string_view check = row.name;
            if (check == "commit_wait_seconds" && row.problem[0] != '\0')
                troubles.of_writes = row.problem;
            else if (check != "slots_at_risk" && check != "slots_lost") // problems_of() has these without a delay
                warn(row.problem);
        }
    warn(config_status().drift);
    if (ExtensionUpdate update; config_state->extension_update.read(&update) != 0)
        warn(update.failure);
    // All members have the same backups.
    for (const Which which : both_repositories)
        if (const BackupStatus backups = backup_status(which); is_primary && backups.configured)
            for (const HealthRow &row : backups.checks)
                warn(row.problem);
    troubles.warnings = shortened(os::join(warnings, "; "), trouble_bytes_max);
    return troubles;
}

// The problems of the whole cluster are in the primary's row, or in this server's if there is no primary.
void fill_health(const Status &status, Snapshot *out) {
    const MemberRow *const end = out->members + out->member_count;
    const MemberRow *primary = nullptr;
    for (const MemberRow *row = out->members; row != end; row++)
        if (row->is_primary && row->has_liveness("alive"))
            primary = row;
    Phrases of_cluster = why_no_primary(*out, primary);
    const bool has_primary = of_cluster.empty();
    if (!out->failover_possible)
        of_cluster.push_back(std::string("a failover is not possible: ") + out->failover_reason);
    if (static bool is_held = true; is_held && (is_held = has_duties_of_source())) // it never begins again
        of_cluster.emplace_back("hooks, other extensions' workers and joins wait until \"pg_hactl promote\" has run "
                                "to its end");

    const auto confirming = std::count_if(out->members, out->members + out->member_count, [](const MemberRow &row) {
        return !row.is_primary && row.streaming && !row.is_stalled && row.has_liveness("alive");
    });
    const bool has_standbys = !out->synchronous || confirming >= out->min_sync_standbys;

    Phrases all;
    for (int i = 0; i < out->member_count; i++) {
        const MemberStatus &member = status.members[static_cast<std::size_t>(i)];
        MemberRow &row = out->members[i];
        const Outside said = row.self ? outside_board().own() : outside_board().said_by(member.member.id);
        Phrases problems = problems_of(member, row, said);
        for (const std::string &problem : problems)
            all.push_back(member.member.name + " " + problem);
        if (has_primary ? &row == primary : row.self)
            problems.insert(problems.end(), of_cluster.begin(), of_cluster.end());
        if (member.liveness == Liveness::alive && !said.troubles.warnings.empty())
            problems.push_back("warning: " + said.troubles.warnings);
        put_joined(row.problem, problems, "; ");
        if (has_primary && &row == primary) {
            out->takes_commits = row.can_serve && has_standbys && said.troubles.of_writes.empty();
            out->writable = out->takes_commits && !said.troubles.is_read_only;
        }
    }
    all.insert(all.end(), of_cluster.begin(), of_cluster.end());
    put_joined(out->problems, all, "\n");
    const char *with_primary = all.empty() ? health_healthy : health_degraded;
    strlcpy(out->health, has_primary ? with_primary : health_no_primary, sizeof(out->health));
}

} // namespace pg_ha
