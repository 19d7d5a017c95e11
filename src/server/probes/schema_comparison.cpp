// SPDX-License-Identifier: PostgreSQL
#include "schema_comparison.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

// The primary's answer for a requirement that it has not tried, such as one that a standby's catalogs still have.
constexpr std::uint32_t outcome_unlisted = UINT32_MAX - 1;

// That answer ends a defect, so it waits until the primary's scans have caught up with the standby's.
constexpr std::uint64_t unlisted_delay_ns = 5'000'000'000;

bool is_failure(std::uint32_t outcome) { return outcome != outcome_passed && outcome < outcome_unlisted; }

bool is_missing_software(Defect defect) {
    return defect == Defect::missing_extension || defect == Defect::missing_locale;
}

bool is_of_sort_order(const SchemaFailure &failure) {
    return static_cast<Defect>(failure.finding.defect) == Defect::collation_differs;
}

// A library that needs a transaction ends every trial that gets as far as loading it. That is no worse than an error.
bool differs_from_primary(const SchemaFailure &own, std::uint32_t theirs) {
    if (!is_failure(theirs))
        return theirs == outcome_passed;
    return theirs != own.result.outcome && own.result.outcome != outcome_unfinished;
}

} // namespace

void SchemaComparison::hear(std::set<SchemaResult> results, std::uint64_t now_ns) {
    if (results != heard_)
        heard_ns_ = now_ns;
    heard_ = std::move(results);
}

void SchemaComparison::hear_primary(const Outside &primary, std::uint64_t now_ns) {
    if (!primary.schema)
        return;
    std::set<SchemaResult> results(primary.schema->begin(), primary.schema->end());
    // Until a new primary has answered, its predecessor's answer stays.
    for (const SchemaFailure &own : failures_)
        if (const auto old = std::ranges::find(heard_, own.result.key, &SchemaResult::key);
            old != heard_.end() && std::ranges::count(results, old->key, &SchemaResult::key) == 0)
            results.insert(*old);
    hear(std::move(results), now_ns);
}

void SchemaComparison::hear_standbys(const std::vector<Outside> &standbys, std::uint64_t now_ns) {
    std::set<SchemaResult> results;
    for (const Outside &standby : standbys)
        if (standby.schema)
            results.insert(standby.schema->begin(), standby.schema->end());
    hear(std::move(results), now_ns);
}

void SchemaComparison::take_report(const SchemaReport &report) {
    failures_.assign(report.failures.begin(), report.failures.begin() + report.failure_count);
    passed_.assign(report.passed.begin(), report.passed.begin() + report.pass_count);
    tried_ns_ = report.started_ns;
    is_cut_short_ = report.is_cut_short;
    if (report.started_ns > heard_ns_)
        confirmed_ = heard_;
}

bool SchemaComparison::has_compared(DefectSet ignored) const {
    const auto is_settled = [&](const SchemaFailure &own) {
        if ((ignored & bit_of(static_cast<Defect>(own.finding.defect))) != 0)
            return true;
        return std::ranges::count(confirmed_, own.result.key, &SchemaResult::key) > 0;
    };
    return tried_ns_ != 0 && std::ranges::all_of(failures_, is_settled);
}

// A standby that lacks software serves no clients, so it repeats even an expensive trial.
std::uint64_t SchemaComparison::trial_wanted_ns(bool standby, std::uint64_t now_ns, DefectSet ignored) const {
    const std::uint64_t repeat_ns = tried_ns_ + std::chrono::nanoseconds(trial_interval).count();
    const auto ends_service = [ignored](Defect defect) {
        return is_missing_software(defect) && (ignored & bit_of(defect)) == 0;
    };
    const bool repeats = now_ns > repeat_ns && std::ranges::any_of(findings(standby), ends_service, &Finding::defect);
    return std::max(heard_ns_, repeats ? repeat_ns : 0);
}

// A result stays until a trial or a primary contradicts it, because a trial may not get to every database.
void SchemaComparison::update_agreed(bool standby) {
    std::erase_if(agreed_, [this](const SchemaResult &old) { return std::ranges::binary_search(passed_, old.key); });
    for (const SchemaFailure &own : failures_) {
        const auto theirs = std::ranges::find(confirmed_, own.result.key, &SchemaResult::key);
        if (!is_of_sort_order(own) || (standby && theirs == confirmed_.end()))
            continue;
        std::erase_if(agreed_, [&own](const SchemaResult &old) { return old.key == own.result.key; });
        if (!standby || *theirs == own.result)
            agreed_.insert(own.result);
    }
}

// After a restart, a version that no primary is known to have shared is safe only if every voter has it.
bool SchemaComparison::may_sort_differently(const SchemaFailure &own) const {
    if (agreed_.contains(own.result))
        return false;
    return voters_ && is_of_sort_order(own) && std::ranges::any_of(*voters_, [&own](const Outside &voter) {
               return !voter.schema || std::ranges::count(*voter.schema, own.result) == 0;
           });
}

// A primary that lacks software still serves what it can, so it must not get a defect that makes it resign.
std::vector<Finding> SchemaComparison::findings(bool standby) const {
    std::vector<Finding> found;
    for (const SchemaFailure &own : failures_) {
        const auto theirs = confirmed_.lower_bound({own.result.key, outcome_passed});
        const auto defect = static_cast<Defect>(own.finding.defect);
        if (theirs == confirmed_.end() || theirs->key != own.result.key) {
            if (may_sort_differently(own))
                found.push_back({defect, own.finding.detail});
            continue;
        }
        if (standby ? differs_from_primary(own, theirs->outcome) : theirs->outcome == outcome_passed)
            found.push_back(
                {!standby && is_missing_software(defect) ? Defect::schema_fails : defect, own.finding.detail});
    }
    if (is_cut_short_)
        found.push_back(
            {Defect::not_checked,
             "cannot check its whole schema: it has too many objects, too many of them fail, or memory is short"});
    return found;
}

void SchemaComparison::tell(Outside &own, bool standby) const {
    std::vector<SchemaResult> &results = own.schema.emplace();
    for (const SchemaFailure &failure : failures_)
        results.push_back(failure.result);
    for (const auto [key, outcome] : confirmed_) {
        const bool is_told = std::ranges::count(results, key, &SchemaResult::key) > 0;
        if (!is_failure(outcome) || is_told || results.size() == schema_results_max)
            continue;
        if (std::ranges::binary_search(passed_, key))
            results.push_back({key, outcome_passed});
        else if (!standby && tried_ns_ > heard_ns_ + unlisted_delay_ns)
            results.push_back({key, outcome_unlisted});
    }
}

} // namespace pg_ha
