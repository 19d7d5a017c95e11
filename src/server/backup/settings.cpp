// SPDX-License-Identifier: PostgreSQL
#include "settings.hpp"

#include "backup.hpp"
#include "shared/entry.hpp"

extern "C" {
#include "postgres.h"
#include "utils/guc.h"
}

namespace pg_ha::backup {

namespace {

int interval_setting = 0, full_interval_setting = 0, test_interval_setting = 0, stall_timeout_setting = 0;
int retention_setting = -1, second_retention_setting = -1; // pg_hactl reads them
char *window_setting = nullptr;
char *test_directory_setting = nullptr; // pg_hactl reads it

bool check_test_directory(char **value, void ** /*extra*/, GucSource /*source*/) {
    if (**value == '\0' || is_absolute_path(*value))
        return true;
    GUC_check_errdetail("The path must be absolute.");
    return false;
}

bool check_window(char **value, void ** /*extra*/, GucSource /*source*/) {
    bool is_valid = false;
    (void)run_cpp([&] { is_valid = parse_window(*value).has_value(); });
    if (is_valid)
        return true;
    GUC_check_errdetail("A window consists of two different times of day, on the 24-hour clock.");
    GUC_check_errhint("Write a range such as '22:00-05:00', or '' for any time.");
    return false;
}

void define_interval(const char *name, const char *description, const char *zero, int *variable, double boot) {
    DefineCustomIntVariable(name, description, zero, variable, static_cast<int>(boot), 0, INT_MAX, PGC_SIGHUP,
                            GUC_UNIT_S, nullptr, nullptr, nullptr);
}

} // namespace

void define_settings() {
    define_interval("pg_ha.backup_interval", "Sets the time between backups.",
                    "0 disables scheduled backups. A failed backup is retried after a minute, and then at growing "
                    "intervals.",
                    &interval_setting, day_s);
    define_interval("pg_ha.backup_full_interval", "Sets the time between full backups.",
                    "The backups in between are differential. 0 makes every backup a full one.", &full_interval_setting,
                    7 * day_s);
    define_interval("pg_ha.backup_verify_interval", "Sets the time between restore tests.",
                    "A test runs on one standby, preferably a read replica. 0 disables scheduled restore tests.",
                    &test_interval_setting, 7 * day_s);
    define_interval("pg_ha.backup_stall_timeout",
                    "Sets the time after which a scheduled backup or restore test that makes no progress is ended.",
                    "0 disables the timeout.", &stall_timeout_setting, hour_s);
    DefineCustomIntVariable("pg_ha.backup_retention", "Sets the span of time that stays restorable.",
                            "-1 means the span that the kept number of scheduled full backups covers.",
                            &retention_setting, -1, -1, INT_MAX, PGC_SIGHUP, GUC_UNIT_S, nullptr, nullptr, nullptr);
    DefineCustomIntVariable(
        "pg_ha.backup_second_retention", "Sets the span of time that stays restorable from the second repository.",
        "-1 means the span that the kept number of scheduled full backups covers.", &second_retention_setting, -1, -1,
        INT_MAX, PGC_SIGHUP, GUC_UNIT_S, nullptr, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.backup_verify_directory", "Sets the directory for the copy of a restore test.",
                               "Empty means the parent of the data directory.", &test_directory_setting, "", PGC_SIGHUP,
                               GUC_SUPERUSER_ONLY, check_test_directory, nullptr, nullptr);
    DefineCustomStringVariable("pg_ha.backup_window", "Sets the hours in which a scheduled backup may start.",
                               "Write them like \"22:00-05:00\", in the server's time zone. Empty means any time.",
                               &window_setting, "", PGC_SIGHUP, 0, check_window, nullptr, nullptr);
}

Policy current_policy() {
    return {.interval = static_cast<double>(interval_setting),
            .full_interval = static_cast<double>(full_interval_setting),
            .test_interval = static_cast<double>(test_interval_setting),
            .stall_timeout = static_cast<double>(stall_timeout_setting),
            .window = parse_window(window_setting).value_or(Window{})};
}

} // namespace pg_ha::backup
