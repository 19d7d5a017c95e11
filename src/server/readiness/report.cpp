// SPDX-License-Identifier: PostgreSQL
#include "report.hpp"

#include "core/short_text.hpp"
#include "driver/rejoin_journal.hpp"
#include "net/addresses.hpp"
#include "os/strings.hpp"

#include "config/server.hpp"
#include "probes/client_profile.hpp"
#include "probes/ignored_checks.hpp"
#include "readiness.hpp"
#include "shared/damage.hpp"

extern "C" {
#include "utils/guc.h"
}

#include <algorithm>

namespace pg_ha::readiness {

namespace {

bool is_name_of_check(const std::string &name) {
    if (const std::optional<Defect> defect = defect_with_code(name))
        return can_be_ignored(*defect);
    return name == "slots_at_risk" || std::ranges::count(client_profile_entries, name, os::lower_case) > 0 ||
           name.find('.') != std::string::npos; // a custom setting
}

bool check_ignored_checks(char **value, void **, GucSource) {
    const Failure failure = run_cpp([value] {
        for (const std::string &name : check_names_in(*value))
            if (!is_name_of_check(name))
                throw std::runtime_error(name);
    });
    if (failure.failed) {
        GUC_check_errdetail("\"%s\" is neither a readiness check, nor a defect that can be ignored, nor a setting that "
                            "members compare.",
                            failure.text);
        GUC_check_errhint("Use a name that \"pg_hactl status\" shows, such as weak_commits or search_path.");
    }
    return !failure.failed;
}

const char *show_damage() {
    bool is_damaged = shared != nullptr && reported_damage() != nullptr;
    (void)run_cpp([&is_damaged] { is_damaged = is_damaged && !is_ignored("data_damaged"); });
    return is_damaged ? "on" : "off";
}

} // namespace

void define_setting() {
    static bool unused;
    DefineCustomBoolVariable(damage_setting, "Shows whether this server has damaged data.", nullptr, &unused, false,
                             PGC_INTERNAL, GUC_NO_SHOW_ALL | GUC_NOT_IN_SAMPLE, nullptr, nullptr, show_damage);
    DefineCustomStringVariable("pg_ha.ignored_checks", "Lists the checks that this member ignores.",
                               "Give codes of defects, such as weak_commits, or the names of settings and files that "
                               "may differ from the primary's.",
                               &guc_ignored_checks, "", PGC_SIGHUP, GUC_LIST_INPUT, check_ignored_checks, nullptr,
                               nullptr);
}

bool is_ignored(const std::string &name) {
    return std::ranges::count(check_names_in(guc_ignored_checks), os::lower_case(name)) > 0;
}

ReadinessReport newest_report() {
    ReadinessReport report = {};
    return shared->readiness.read(&report) != 0 ? report : ReadinessReport{};
}

Round::Round() : previous_(newest_report()) {
    report.round = previous_.round + 1;
    report.startable_files = previous_.startable_files;
    report.loaded_rules = previous_.loaded_rules;
    report.ignored = ignored_defects();
}

bool Round::add(Defect defect, const std::string &detail, const std::string &explanation) {
    if (ignores(defect))
        return false;
    const bool is_first = (report.suspected & bit_of(defect)) == 0;
    const bool is_confirmed = was_suspected(defect);
    report.suspected |= bit_of(defect);
    if (!is_first || !is_confirmed)
        return is_confirmed;
    ReadinessFinding &finding = report.findings.at(report.count++);
    finding.defect = static_cast<std::uint8_t>(defect);
    strlcpy(finding.detail, shortened(detail, fitness_detail_max).c_str(), sizeof(finding.detail));
    if (!explanation.empty() && std::ranges::count(previous_.findings, finding.defect, &ReadinessFinding::defect) == 0)
        config::emit(LOG, "pg_ha: this server " + detail, explanation);
    return true;
}

void Round::publish() {
    report.taken_ns = boot_now_ns();
    shared->readiness.write(report);
}

} // namespace pg_ha::readiness
