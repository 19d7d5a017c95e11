// SPDX-License-Identifier: PostgreSQL
#include "expiry.hpp"

#include "cli/output/table.hpp"
#include "pgbackrest.hpp"

#include <algorithm>
#include <fnmatch.h>
#include <ostream>

namespace pg_ha::cli {

namespace {

constexpr std::int64_t seconds_of_day = 86'400;

// Keeps the WAL of that many full backups.
void run_expire(const Repository &repository, const std::string &label, std::uint64_t full_backups_with_wal) {
    PgBackRestCall call{"expire",
                        {"--repo1-retention-full-type=count", "--repo1-retention-full=" + std::to_string(keep_all),
                         "--repo1-retention-diff=" + std::to_string(keep_all), "--repo1-retention-archive-type=full",
                         "--repo1-retention-archive=" + std::to_string(full_backups_with_wal)}};
    if (!label.empty())
        call.arguments.push_back("--set=" + label);
    run_pgbackrest(repository, call);
}

std::int64_t setting_in_seconds(Connection &member, const char *name) {
    return std::stoll(member.session.value("SELECT setting FROM pg_catalog.pg_settings WHERE name = $1", {name}));
}

std::uint64_t count_option(const Repository &repository, const char *name) {
    return repository.option(name).empty() ? keep_all : number(repository.option(name));
}

} // namespace

std::string interval_setting(std::int64_t seconds) {
    return seconds % seconds_of_day == 0 ? std::to_string(seconds / seconds_of_day) + "d"
                                         : std::to_string(seconds) + "s";
}

Retention read_retention(const Repository &repository, Connection &member, std::uint32_t released_timeline) {
    const Which which = repository.which();
    Retention retention = {.seconds = setting_in_seconds(member, retention_setting_of(which)),
                           .full_backups = count_option(repository, "repo1-retention-full"),
                           .differential_backups = count_option(repository, "repo1-retention-diff"),
                           .released_timeline = released_timeline};
    retention.awaits_consent = repository.option("repo1-retention-full") == std::to_string(keep_all);
    const auto count = static_cast<std::int64_t>(retention.full_backups);
    if (repository.option("repo1-retention-full-type") == "time") {
        retention.seconds = std::max(retention.seconds, count * seconds_of_day);
        retention.full_backups = 1;
    } else if (retention.seconds < 0) { // the span that so many scheduled backups cover
        retention.seconds = (count - 1) * std::max(setting_in_seconds(member, "pg_ha.backup_full_interval"),
                                                   setting_in_seconds(member, "pg_ha.backup_interval"));
    }
    retention.seconds = std::min(retention.seconds, end_of_time / one_second);
    const Answer tests = member.session.ask("SELECT label, outcome = 'ok' AS passed FROM " + member.schema +
                                            sql_name_for(which, "backup_runs") +
                                            "() WITH ORDINALITY WHERE kind = 'verify'"
                                            " AND outcome IN ('ok', 'failed') ORDER BY ordinality");
    for (std::size_t row = 0; row < tests.rows(); row++) {
        retention.is_test_failing = !tests.is_true(row, "passed");
        if (!retention.is_test_failing)
            retention.tested_label = tests.text(row, "label");
    }
    return retention;
}

void print_deletions(std::ostream &out, const char *verb, const std::vector<Backup> &backups) {
    for (const Backup &backup : backups)
        out << verb << " " << backup.type << " backup " << backup.label << " of " << time_text(backup.stop) << " ("
            << format_bytes(backup.stored_bytes) << ")" << std::endl;
}

std::string retention_warning(const Expiry &expiry, const Retention &retention) {
    if (retention.awaits_consent)
        return "no backup expires until \"pg_hactl backup setup --keep-full COUNT\" sets the stanza's retention";
    if (expiry.overdue_full_backups <= overdue_full_backups_max)
        return "";
    const auto &[label, reason] = *expiry.held.lower_bound(expiry.first_with_wal);
    return std::to_string(expiry.overdue_full_backups) + " full backups have not expired; backup " + label +
           " is kept because " + reason;
}

bool delete_backups(const Repository &repository, const std::vector<Backup> &backups, const std::string &first_with_wal,
                    const std::optional<std::string> &first_needed) {
    for (const Backup &backup : backups)
        if (std::ranges::count(backups, backup.prior, &Backup::label) == 0)
            run_expire(repository, backup.label, keep_all);
    if (backups.empty()) // each run also corrects the list of backups, which is counted next
        run_expire(repository, "", keep_all);
    // pgBackRest deletes each WAL file whose name sorts before that backup's, on whichever timeline. It spares only
    // those that an older backup needs to become consistent.
    RepositoryInfo info = read_stanza(repository);
    for (std::vector<Backup> *list : {&info.backups, &info.other_backups})
        std::erase_if(*list, [&](const Backup &backup) { return backup.label < first_with_wal; });
    const auto first = std::ranges::min_element(info.backups, {}, &Backup::start_wal);
    if (info.backups.empty() || first != info.backups.begin() ||
        (backups.empty() && info.oldest_wal >= first->start_wal))
        return true;
    if (first_needed && *first_needed < first->start_wal)
        return false;
    run_expire(repository, "", std::ranges::count(all_backups(info), "full", &Backup::type));
    return true;
}

// pgBackRest writes the manifest before it lists the backup.
std::vector<std::string> unfinished_backups(const Repository &repository, const RepositoryInfo &info) {
    const std::string directory = "backup/" + repository.stanza();
    const std::vector<Backup> finished = all_backups(info);
    std::vector<std::string> labels = list_names(repository, directory);
    std::erase_if(labels, [&](const std::string &label) {
        return ::fnmatch("+([0-9])-+([0-9])F?(_+([0-9])-+([0-9])[DI])", label.c_str(), FNM_EXTMATCH) != 0 ||
               std::ranges::count(finished, label, &Backup::label) > 0 ||
               std::ranges::count(list_names(repository, directory + "/" + label), "backup.manifest") > 0;
    });
    return labels;
}

void delete_unfinished_backups(const Repository &repository, const std::vector<std::string> &labels) {
    if (!labels.empty() && !repository.option("repo1-type").empty())
        return run_expire(repository, "", keep_all);
    for (const std::string &label : labels)
        remove_repository_directory(repository, "backup/" + repository.stanza() + "/" + label);
}

} // namespace pg_ha::cli
