// SPDX-License-Identifier: PostgreSQL
#include "backup_summary.hpp"

#include "cli/output/table.hpp"

#include <cmath>
#include <cstdlib>

namespace pg_ha::cli {

namespace {

std::string duration_in(const Answer &row, const char *column) {
    const double seconds = std::strtod(row.text(0, column).c_str(), nullptr);
    const auto in = [seconds](double unit, const char *name) {
        return std::to_string(std::llround(seconds / unit)) + name;
    };
    if (seconds < 120)
        return in(1, " s");
    if (seconds < 7200)
        return in(60, " min");
    return seconds < 172800 ? in(3600, " h") : in(86400, " days");
}

std::string time_in(const Answer &row, const char *column) {
    return time_text(std::strtoll(row.text(0, column).c_str(), nullptr, 10));
}

} // namespace

BackupSummary read_backup_summary(Session &session, const std::string &view) {
    BackupSummary summary;
    std::string query = "SELECT configured, last_failure, pg_catalog.row_to_json(b) AS json";
    for (const char *column :
         {"last_backup_age", "last_verify_age", "restore_time", "restorable_from", "restorable_to", "last_failure_at"})
        query.append(", pg_catalog.date_part('epoch', ").append(column).append(") AS ").append(column);
    if (std::optional<Answer> row = session.try_ask(query + " FROM " + view + " b")) {
        summary.json = row->text(0, "json");
        summary.row = std::move(*row);
    }
    return summary;
}

std::string format_backup_summary(const BackupSummary &summary, const std::string &indent) {
    const Answer &row = summary.row;
    if (!row.is_true(0, "configured"))
        return "";
    std::string text = indent + "last backup: none yet\n";
    if (row.get(0, "last_backup_age")) {
        text = indent + "last backup: " + duration_in(row, "last_backup_age") + " ago; restorable from " +
               time_in(row, "restorable_from") + " to " + time_in(row, "restorable_to") + "\n";
        text += indent + "last good restore test: ";
        text += row.get(0, "last_verify_age") ? duration_in(row, "last_verify_age") + " ago" : "none yet";
        text += row.get(0, "restore_time") ? "; the restore took " + duration_in(row, "restore_time") + "\n" : "\n";
    }
    if (row.get(0, "last_failure"))
        text += indent + "last failure: " + time_in(row, "last_failure_at") + ", " + row.text(0, "last_failure") + "\n";
    return text;
}

} // namespace pg_ha::cli
