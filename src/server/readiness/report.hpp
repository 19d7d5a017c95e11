// SPDX-License-Identifier: PostgreSQL
//
// Collects the results of one check. A defect is published once two checks in a row have found it.
#pragma once

#include "core/fitness.hpp"
#include "shared/readiness_report.hpp"

namespace pg_ha::readiness {

// True if pg_ha.ignored_checks has this name.
bool is_ignored(const std::string &name);

ReadinessReport newest_report();

class Round {
public:
    Round();

    // Returns true if the defect is confirmed. `explanation` is only logged, because it may quote the server's files.
    bool add(Defect defect, const std::string &detail, const std::string &explanation = "");

    bool ignores(Defect defect) const { return (report.ignored & bit_of(defect)) != 0; }
    bool was_suspected(Defect defect) const { return (previous_.suspected & bit_of(defect)) != 0; }
    void publish();

    ReadinessReport report{};

private:
    ReadinessReport previous_;
};

} // namespace pg_ha::readiness
