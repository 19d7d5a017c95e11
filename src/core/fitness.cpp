// SPDX-License-Identifier: PostgreSQL
#include "fitness.hpp"

#include "planted.hpp"
#include "short_text.hpp"

#include <algorithm>
#include <array>

namespace pg_ha {

namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr Duration replay_stall_timeout = seconds(3);
constexpr Duration disk_stall_timeout = seconds(10); // one WAL record may need many flushes, on all standbys at once
constexpr Duration slow_replay = seconds(10);
constexpr Duration promotion_without_backlog = milliseconds(200);
constexpr Duration clear_advantage = milliseconds(500);
constexpr std::uint64_t assumed_bytes_per_ms = 128 << 10;

constexpr DefectSet harmful_defects = bit_of(Defect::data_damaged) | bit_of(Defect::collation_differs);

struct Rule {
    Defect defect;
    const char *code;
    bool can_serve;
    Candidacy candidacy;
};

// Most serious first. A cause comes before its symptoms.
// scripts/reference copies each row, with its comment, to docs/reference/sql.md.
constexpr std::array rules = {
    // The postmaster accepts no connection and uses no CPU.
    Rule{Defect::postmaster_hangs, "postmaster_hangs", false, Candidacy::impossible},
    // A test write to the data directory, a tablespace or pg_wal failed.
    Rule{Defect::write_failed, "write_failed", false, Candidacy::last_resort},
    // A write has not returned for 3 s. The server counts as serving until pg_ha.wal_stall_timeout.
    Rule{Defect::disk_hangs, "disk_hangs", true, Candidacy::impossible},
    // A damaged page was found.
    Rule{Defect::data_damaged, "data_damaged", true, Candidacy::impossible},
    // Logins fail on a damaged catalog, or the cluster's login rules cannot be applied.
    Rule{Defect::logins_fail, "logins_fail", false, Candidacy::last_resort},
    // A limit such as max_connections is lower than on the primary.
    Rule{Defect::limits_too_low, "limits_too_low", false, Candidacy::last_resort},
    // The server cannot read WAL that it has acknowledged.
    Rule{Defect::wal_damaged, "wal_damaged", true, Candidacy::impossible},
    // WAL replay has stopped without a known cause.
    Rule{Defect::replay_stalled, "replay_stalled", false, Candidacy::last_resort},
    // Other members cannot connect to the advertised address.
    Rule{Defect::unreachable, "unreachable", false, Candidacy::last_resort},
    // A file system has less free space than a promotion needs.
    Rule{Defect::disk_full, "disk_full", true, Candidacy::last_resort},
    // The server cannot write its state file, so it cannot vote.
    Rule{Defect::state_file_failed, "state_file_failed", true, Candidacy::last_resort},
    // An extension that a database uses is not installed.
    Rule{Defect::missing_extension, "missing_extension", false, Candidacy::last_resort},
    // A locale that a database uses is not installed.
    Rule{Defect::missing_locale, "missing_locale", false, Candidacy::last_resort},
    // The indexes were built with another version of a collation.
    Rule{Defect::collation_differs, "collation_differs", true, Candidacy::impossible},
    // The server is still replaying its local WAL after a start.
    Rule{Defect::not_ready, "not_ready", true, Candidacy::impossible},
    // The last promotion did not complete.
    Rule{Defect::promotion_failed, "promotion_failed", true, Candidacy::last_resort},
    // The other members cannot log in to the server.
    Rule{Defect::refuses_members, "refuses_members", true, Candidacy::last_resort},
    // The primary is near transaction ID or multixact wraparound.
    Rule{Defect::wraparound_near, "wraparound_near", true, Candidacy::fit},
    // A certificate of the server or of a witness has expired.
    Rule{Defect::certificate_expired, "certificate_expired", true, Candidacy::fit},
    // A function, dictionary, foreign table or role setting fails on this host.
    Rule{Defect::schema_fails, "schema_fails", true, Candidacy::fit},
    // The standby has no copy of a replication slot.
    Rule{Defect::lacks_slots, "lacks_slots", true, Candidacy::fit},
    // An operator has paused WAL replay.
    Rule{Defect::replay_paused, "replay_paused", true, Candidacy::fit},
    // Replaying the received WAL would take more than 10 s.
    Rule{Defect::replay_slow, "replay_slow", true, Candidacy::fit},
    // Another member refuses this server's replication login.
    Rule{Defect::cannot_log_in, "cannot_log_in", true, Candidacy::fit},
    // With its current files, the server would not start as a member.
    Rule{Defect::would_not_start, "would_not_start", true, Candidacy::fit},
    // The server refuses its routers, or its own router is down.
    Rule{Defect::routers_fail, "routers_fail", true, Candidacy::fit},
    // The server cannot archive WAL.
    Rule{Defect::cannot_archive, "cannot_archive", true, Candidacy::fit},
    // pg_hba.conf has changed without a reload.
    Rule{Defect::rules_not_loaded, "rules_not_loaded", true, Candidacy::fit},
    // Login rules or client settings differ from the primary's.
    Rule{Defect::config_differs, "config_differs", true, Candidacy::fit},
    // The server's synchronous_commit is below "on".
    Rule{Defect::weak_commits, "weak_commits", true, Candidacy::fit},
    // A second server claims a member's name.
    Rule{Defect::copy_running, "copy_running", true, Candidacy::fit},
    // The readiness checks or the schema check are late or incomplete.
    Rule{Defect::not_checked, "not_checked", true, Candidacy::fit},
};

// One peer that gets through proves that the address works, and a host may be unable to reach its own public address.
const char *connection_problem(const FitnessEvidence &evidence) {
    if (evidence.peers_answered > 0 || evidence.peers_unanswered == 0 || evidence.probes.overloaded)
        return nullptr;
    return evidence.answers_itself.value_or(true)
               ? "accepts no connections from other members: check the firewall"
               : "accepts no connections at its advertised address: check listen_addresses";
}

void add_standby_findings(const FitnessEvidence &evidence, std::vector<Finding> &findings) {
    if (!evidence.low_limits.empty())
        findings.push_back({Defect::limits_too_low, "has lower limits than the primary: " + evidence.low_limits});
    if (evidence.wal_damaged)
        findings.push_back({Defect::wal_damaged, "has damaged WAL"});
    if (!evidence.ready)
        findings.push_back({Defect::not_ready, "has not replayed its local WAL or is not consistent yet"});
    if (evidence.replay.stalled_for >= (evidence.replay.waits_for_disk ? disk_stall_timeout : replay_stall_timeout))
        findings.push_back({Defect::replay_stalled, "has WAL to replay, but replay does not advance"});
    if (evidence.replay.paused)
        findings.push_back({Defect::replay_paused, "has paused replay"});
    if (!evidence.may_lead)
        return;
    if (evidence.promotion_failed)
        findings.push_back({Defect::promotion_failed, "did not complete its last promotion"});
    if (evidence.replay.backlog >= slow_replay)
        findings.push_back({Defect::replay_slow, "needs more than 10 s to replay its WAL"});
}

} // namespace

Fitness assess(const FitnessEvidence &evidence) {
    std::vector<Finding> findings = evidence.probes.findings;
    const bool hangs = std::ranges::count(findings, Defect::postmaster_hangs, &Finding::defect) > 0;
    if (const char *problem = connection_problem(evidence); problem && !hangs)
        findings.push_back({Defect::unreachable, problem});
    if (evidence.state_file_failed)
        findings.push_back({Defect::state_file_failed, "cannot write its state file"});

    Fitness fitness;
    fitness.flush_unproven = evidence.probes.flush_unproven;
    fitness.schema_unchecked = evidence.probes.schema_unchecked;
    if ((evidence.probes.ignored & bit_of(Defect::lacks_slots)) == 0)
        fitness.missing_slots = evidence.probes.missing_slots;
    if (evidence.standby) {
        add_standby_findings(evidence, findings);
        fitness.promotion_time = promotion_without_backlog + evidence.replay.backlog;
    }
    std::erase_if(findings, [&evidence](const Finding &found) {
        return (evidence.probes.ignored & bit_of(found.defect)) != 0 && can_be_ignored(found.defect) &&
               !planted(Bug::override_ignored);
    });
    if (findings.empty())
        return fitness;
    for (const Rule &rule : rules) {
        const auto found = std::ranges::find(findings, rule.defect, &Finding::defect);
        if (found == findings.end())
            continue;
        if (fitness.defects == 0)
            fitness.detail = shortened(found->detail, fitness_detail_max);
        fitness.defects |= bit_of(rule.defect);
        fitness.can_serve = fitness.can_serve && rule.can_serve;
        // The others already follow the WAL of the last primary, so its return adds no damage.
        const bool may_return =
            rule.defect == Defect::data_damaged && (evidence.was_last_primary || planted(Bug::damaged_copy_preferred));
        fitness.candidacy = std::max(fitness.candidacy, may_return ? Candidacy::last_resort : rule.candidacy);
    }
    // Busy disks often stall for a few seconds, and a load balancer ends all sessions when its check fails.
    if (fitness.has(Defect::disk_hangs) && evidence.disk_timed_out)
        fitness.can_serve = false;
    return fitness;
}

DefectSet serious_defects(const Fitness &fitness) {
    DefectSet minor = harmful_defects | bit_of(Defect::missing_extension) | bit_of(Defect::missing_locale);
    for (const Rule &rule : rules)
        if (rule.can_serve && rule.candidacy != Candidacy::impossible && rule.defect != Defect::state_file_failed)
            minor |= bit_of(rule.defect);
    return fitness.defects & ~minor;
}

bool is_down(const Fitness &fitness) {
    return fitness.has(Defect::postmaster_hangs) || fitness.has(Defect::unreachable) || fitness.has(Defect::disk_hangs);
}

bool would_harm_data(const Fitness &fitness) {
    return fitness.candidacy == Candidacy::impossible && (fitness.defects & harmful_defects) != 0;
}

bool can_be_ignored(Defect defect) {
    return defect != Defect::wal_damaged && defect != Defect::not_ready && defect != Defect::limits_too_low &&
           defect != Defect::state_file_failed;
}

std::optional<Defect> defect_with_code(const std::string &code) {
    for (const Rule &rule : rules)
        if (code == rule.code)
            return rule.defect;
    return std::nullopt;
}

std::string defect_codes(const Fitness &fitness) {
    std::string codes;
    for (const Rule &rule : rules)
        if (fitness.has(rule.defect))
            codes += (codes.empty() ? "" : ",") + std::string(rule.code);
    if (fitness.defects >> rules.size() != 0)
        codes += codes.empty() ? "other" : ",other";
    return codes;
}

Duration assumed_replay_time(std::uint64_t bytes) {
    return milliseconds(static_cast<std::int64_t>(std::min<std::uint64_t>(bytes / assumed_bytes_per_ms, INT32_MAX)));
}

bool opens_much_sooner(const Fitness &one, const Fitness &other) {
    return one.promotion_time * 3 / 2 + clear_advantage < other.promotion_time;
}

} // namespace pg_ha
