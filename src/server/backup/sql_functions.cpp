// SPDX-License-Identifier: PostgreSQL
//
// ha_backups and ha_backup_history, their counterparts for the second repository, and the function
// by which pg_hactl records a run.
#include "config/sql_values.hpp"
#include "config/store.hpp"
#include "shared/backup_state.hpp"
#include "shared/compat.hpp"
#include "shared/refusal.hpp"
#include "store.hpp"

extern "C" {
#include "access/xlog.h"
#include "funcapi.h"
#include "mb/pg_wchar.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

PG_FUNCTION_INFO_V1(ha_backup_record);
PG_FUNCTION_INFO_V1(ha_backup_status);
PG_FUNCTION_INFO_V1(ha_backup_runs);
PG_FUNCTION_INFO_V1(ha_second_backup_status);
PG_FUNCTION_INFO_V1(ha_second_backup_runs);
}

#include <algorithm>

namespace pg_ha::backup {

namespace {

using config::Nullable;

constexpr int text_bytes_max = 1000;
constexpr double seconds_max = 1e11;
constexpr double postgres_epoch_s = static_cast<double>(POSTGRES_EPOCH_JDATE - UNIX_EPOCH_JDATE) * SECS_PER_DAY;

void require_database_postgres() { config::require_home_database("the history of backups"); }

// One line of limited length. A null is empty.
std::string line_argument(FunctionCallInfo fcinfo, int number) {
    std::string text = config::text_argument(fcinfo, number).value_or("");
    text.resize(pg_mbcliplen(text.c_str(), static_cast<int>(text.size()), text_bytes_max));
    std::ranges::replace_if(
        text, [](unsigned char c) { return c < ' '; }, ' ');
    return text;
}

// A null is NAN.
double seconds_argument(FunctionCallInfo fcinfo, int number) {
    if (PG_ARGISNULL(number))
        return NAN;
    const double seconds = PG_GETARG_FLOAT8(number);
    if (std::isnan(seconds) || seconds < 0 || seconds > seconds_max)
        throw config::Refusal("a number of seconds is out of range", "", "Pass null for a value that is not known.");
    return seconds;
}

Run run_from_arguments(FunctionCallInfo fcinfo) {
    const std::optional<Kind> kind = kind_named(line_argument(fcinfo, 1));
    const std::optional<Outcome> outcome = outcome_named(line_argument(fcinfo, 2));
    if (!kind)
        throw config::Refusal("invalid kind of run", "", "Use full, diff, incr, verify or check.");
    if (!outcome || (*kind != Kind::verify && *outcome != Outcome::ok && *outcome != Outcome::failed))
        throw config::Refusal("invalid outcome", "", "Use ok or failed, or for a restore test running or no_space.");
    Run run{.kind = *kind,
            .outcome = *outcome,
            .member = line_argument(fcinfo, 3),
            .finished = static_cast<double>(GetCurrentTimestamp()) / 1e6 + postgres_epoch_s,
            .seconds = seconds_argument(fcinfo, 5),
            .restore_seconds = seconds_argument(fcinfo, 6),
            .restorable_from = seconds_argument(fcinfo, 7),
            .repository = line_argument(fcinfo, 0),
            .label = line_argument(fcinfo, 4),
            .detail = line_argument(fcinfo, 8)};
    if (run.repository.empty() || run.member.empty())
        throw config::Refusal("a run needs a repository and a member", "", "");
    if (run.job() != Job::test && run.outcome == Outcome::ok && std::isnan(run.restorable_from))
        throw config::Refusal("a successful backup or check needs restorable_from", "", "");
    return run;
}

Nullable time_value(double seconds) {
    if (std::isnan(seconds))
        return std::nullopt;
    const char *text = nullptr;
    guarded([&] { text = timestamptz_to_str(std::llround((seconds - postgres_epoch_s) * 1e6)); }); // always ISO
    return text;
}

Nullable interval_value(double seconds) {
    return std::isnan(seconds) ? Nullable() : std::to_string(std::llround(seconds * 1000)) + " milliseconds";
}

Nullable text_value(const std::string &text) { return text.empty() ? Nullable() : text; }

void put_status(FunctionCallInfo fcinfo, const BackupStatus &status) {
    if (!status.configured)
        return config::put_row(fcinfo, {"false"});
    std::string problems;
    for (const HealthRow &check : status.checks)
        if (check.problem[0] != '\0')
            problems.append(problems.empty() ? "" : "; ").append(check.problem);
    config::put_row(fcinfo,
                    {"true", time_value(status.last_backup_at), interval_value(status.checks[backup_age_check].value),
                     text_value(status.last_backup_label), time_value(status.last_full_backup_at),
                     time_value(status.last_test_at), interval_value(status.checks[restore_test_age_check].value),
                     interval_value(status.restore_seconds), time_value(status.restorable_from),
                     time_value(status.restorable_to), text_value(status.running), time_value(status.last_failure_at),
                     text_value(status.last_failure), text_value(problems)});
}

Datum status_rows(FunctionCallInfo fcinfo, Which which) {
    require_library();
    InitMaterializedSRF(fcinfo, 0);
    config::raise_on_failure([fcinfo, which] { put_status(fcinfo, backup_status(which)); });
    return static_cast<Datum>(0);
}

Datum run_rows(FunctionCallInfo fcinfo, Which which) {
    InitMaterializedSRF(fcinfo, 0);
    config::raise_on_failure([fcinfo, which] {
        require_database_postgres();
        for (const Run &run : stored_runs())
            if (run.outcome != Outcome::running && run.which() == which)
                config::put_row(fcinfo, {time_value(run.finished), name_of(run.kind), name_of(run.outcome), run.member,
                                         text_value(run.label), interval_value(run.seconds),
                                         interval_value(run.restore_seconds), text_value(run.detail)});
    });
    return static_cast<Datum>(0);
}

} // namespace

} // namespace pg_ha::backup

Datum ha_backup_record(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    config::require_cluster();
    PreventCommandDuringRecovery("ha_backup_record()");
    PreventCommandIfReadOnly("ha_backup_record()");
    refuse_without_lease("record a backup", ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    config::raise_on_failure([fcinfo] {
        backup::require_database_postgres();
        backup::store_run(backup::run_from_arguments(fcinfo));
    });
    PG_RETURN_VOID();
}

Datum ha_backup_status(PG_FUNCTION_ARGS) { return pg_ha::backup::status_rows(fcinfo, pg_ha::Which::first); }
Datum ha_backup_runs(PG_FUNCTION_ARGS) { return pg_ha::backup::run_rows(fcinfo, pg_ha::Which::first); }
Datum ha_second_backup_status(PG_FUNCTION_ARGS) { return pg_ha::backup::status_rows(fcinfo, pg_ha::Which::second); }
Datum ha_second_backup_runs(PG_FUNCTION_ARGS) { return pg_ha::backup::run_rows(fcinfo, pg_ha::Which::second); }
