// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup expire frees space in the repository without taking a backup. It names all that it will delete first.
#include "check.hpp"
#include "cli/output/consent.hpp"
#include "cli/output/table.hpp"
#include "expiry.hpp"
#include "pgbackrest.hpp"
#include "primary_host.hpp"
#include "second_option.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

struct ExpireOptions {
    std::string directory;
    std::string label;
    bool force = false;
    SecondOption second;
    Consent consent;
};

std::vector<Backup> named_backups(const RepositoryInfo &info, const std::string &label) {
    std::vector<Backup> backups = with_dependents(all_backups(info), label);
    if (backups.empty())
        throw Failure("the repository has no backup \"" + label + "\"", "\"pg_hactl backup list\" shows the backups.");
    return backups;
}

// Leaves the backups that keep all later WAL.
Catalog without_backups(Catalog catalog, const Expiry &expiry) {
    std::erase_if(catalog.info.backups, [&](const Backup &backup) {
        return backup.label < expiry.first_with_wal ||
               std::ranges::count(expiry.expired, backup.label, &Backup::label) > 0;
    });
    return catalog;
}

// pgBackRest deletes these in each expiry, although they may still restore.
void print_backups_without_manifest(const Repository &repository) {
    for (const Backup &backup : all_backups(read_stanza(repository))) {
        const std::string directory = "backup/" + repository.stanza() + "/" + backup.label;
        if (std::ranges::count(list_names(repository, directory), "backup.manifest") == 0)
            std::cout << "delete backup " << backup.label << ", which lacks backup.manifest, and those based on it\n";
    }
}

void confirm_and_delete(const ExpireOptions &options, const Repository &repository, const Expiry &expiry,
                        const std::vector<std::string> &unfinished, const std::string &consequence,
                        const std::optional<std::string> &first_needed = std::nullopt) {
    for (const std::string &label : unfinished)
        std::cout << "delete the files of failed backup " << label << "\n";
    print_deletions(std::cout, "delete", expiry.expired);
    print_backups_without_manifest(repository);
    std::cout << "delete the WAL that no remaining backup needs\n" << consequence << std::flush;
    options.consent.require("Delete them permanently?");
    if (options.consent.dry_run)
        return;
    delete_unfinished_backups(repository, unfinished);
    delete_backups(repository, expiry.expired, expiry.first_with_wal, first_needed);
    std::cout << "deleted\n";
}

void expire_on_primary(const ExpireOptions &options) {
    PrimaryHost host(options.directory, options.second.which());
    host.lock(false);
    const Retention retention = host.retention();
    const ArchiveView view = host.read_archive_view();
    Expiry expiry = choose_expiry(view.catalog, view.lineage, retention);
    if (!options.label.empty()) {
        expiry.expired = named_backups(view.catalog.info, options.label);
        expiry.first_with_wal.clear(); // the retention has counted on the named backup
    }
    const char *hint = "To delete it anyway, add --force.";
    for (const auto &[label, reason] : expiry.held) {
        const std::string text = std::string("backup ").append(label).append(" is kept because ").append(reason);
        if (std::ranges::count(expiry.expired, label, &Backup::label) > 0)
            throw Failure(text, hint);
        std::cout << text << "\n";
    }
    const Catalog remaining = without_backups(view.catalog, expiry);
    const RestorableSpan left = restorable_span(remaining, view.lineage.timeline, view.first_unarchived);
    if (left.backups.empty() && !options.label.empty())
        throw Failure("no other backup can be restored up to the present", hint);
    const std::vector<std::string> unfinished = unfinished_backups(host.repository(), view.catalog.info);
    const std::vector<Backup> &kept = remaining.info.backups;
    const std::optional<std::string> held = host.first_held_segment();
    const bool leaves_gap =
        held && !kept.empty() && std::max(*held, view.catalog.info.oldest_wal) < kept.front().start_wal;
    if (expiry.expired.empty() && unfinished.empty() && left.since == view.span().since && !leaves_gap) {
        std::cout << "No backup has expired. To delete one earlier, add --backup LABEL.\n";
        return;
    }
    // The user may end that hold, because a full repository stops the archiver.
    if (leaves_gap)
        std::cerr << "WARNING:  the second repository may lack WAL that expires now, which leaves a gap there\n";
    confirm_and_delete(options, host.repository(), expiry, unfinished,
                       left.backups.empty() ? "" : "The times from " + time_text(left.since) + " on stay restorable.\n",
                       leaves_gap ? std::nullopt : held);
}

// For a cluster that is down because its repository is full. Without the primary's lock, an unfinished backup may still
// be running, so it stays.
void expire_by_force(const ExpireOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    const Repository repository = host_repository(server, options.second.which());
    require_writer(repository, cluster_id_of(server));
    const RepositoryInfo info = read_stanza(repository);
    confirm_and_delete(
        options, repository, {.expired = named_backups(info, options.label)}, {},
        "With --force, pg_hactl does not check whether a restore or the second repository needs them.\n");
}

int run_backup_expire(const ExpireOptions &options) {
    if (options.force)
        expire_by_force(options);
    else
        expire_on_primary(options);
    if (!options.consent.dry_run)
        refresh_backup_status(options.directory, options.second.which());
    return exit_done;
}

} // namespace

Action backup_expire_command(CommandLine &line) {
    ExpireOptions options;
    line.option("pgdata,D", "DIRECTORY", options.directory, local_directory_help);
    options.second.declare(line);
    line.option("backup", "LABEL", options.label, "delete this backup and those based on it, before they expire");
    line.flag("force", options.force, "with --backup: even if it is needed; works on any member, also a stopped one");
    options.consent.declare(line);
    line.parse({
        .description =
            "pg_hactl backup expire deletes the expired backups and the files of failed ones. It also works\n"
            "while the repository is full. Run it on the primary's host.",
        .usage = {"[-D DIRECTORY] [--second] [--backup LABEL [--force]] [--yes | --dry-run]"},
        .exit_status = "0 success, 1 refused or failed, 2 no primary, 3 the server is unreachable,\n"
                       "4 invalid command line.",
    });
    if ((options.force || line.given("backup")) && options.label.empty())
        line.misuse("--backup needs a label, and --force needs --backup");
    options.directory = absolute_if_given(options.directory);
    return with_hints_for(options.second.which(), [options] { return run_backup_expire(options); });
}

} // namespace pg_ha::cli
