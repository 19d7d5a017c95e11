// SPDX-License-Identifier: PostgreSQL
#include "first_server.hpp"

#include "cli/backup/setup.hpp"
#include "cli/backup/staging.hpp"
#include "cli/host/programs.hpp"
#include "cli/host/host_member.hpp"
#include "cli/host/server_control.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/procedure/procedure.hpp"
#include "cluster_options.hpp"
#include "journal.hpp"
#include "lost_settings.hpp"
#include "member/kept_data.hpp"
#include "os/files.hpp"
#include "restored_copy.hpp"

#include <iostream>
#include <utility>

namespace pg_ha::cli {

namespace {

CheckedHost check_is_new_host(const LocalServer &server) {
    if (os::exists(server.secret_file()) || find_host_member(server))
        throw Failure(server.name() + " is a member of a cluster",
                      "To restore that cluster, omit --all-hosts-lost. To refresh a copy for tests, or to replace a "
                      "member that is beyond repair, see \"A copy for tests\" in docs/restore.md.");
    if (holds_data(server))
        throw Failure(server.name() + " holds data",
                      "If this command has restored it, continue with \"pg_hactl create\". Otherwise stop it, and "
                      "move \"" +
                          server.directory + "\" away.");
    if (!server.debian.empty() && !server.exists())
        throw Failure(server.name() + " does not exist", "Create it with pg_createcluster.");
    return {server, Purpose::stop_only};
}

// pgBackRest has added a restore_command that names this run's paths.
void remove_traces_of_recovery(const std::string &copy) {
    for (const char *name : {"/pg_ha.echo", "/pg_ha.members"})
        os::remove_tree(copy + name);
    const std::string file = copy + "/postgresql.auto.conf";
    os::write_file(file, without_settings(os::read_for_edit(file), {"restore_command"}));
}

class FirstServerRestore : public Procedure {
public:
    FirstServerRestore(const ClusterRestoreOptions &options, LocalServer server)
        : Procedure("restore"), options_(options), server_(std::move(server)) {}

private:
    // Only the stage `installing` outlasts a run, in the name that install_all() gives the copy.
    enum : Stage { copying = 1, copied, installing, installed };

    std::vector<Step> open() override;
    void prepare() override;
    [[nodiscard]] Stage stage() const override { return stage_; }
    void reach(Stage stage) override { stage_ = stage; }
    void announce() const override;
    void confirm() const override;
    void report() const override;
    [[nodiscard]] Json details() const override;

    void choose_repository();
    void check_copy() const;
    void make_copy();
    void install();

    const ClusterRestoreOptions &options_;
    LocalServer server_;
    Stage stage_ = 0;
    std::optional<Fd> lock_;
    Repository repository_;
    std::optional<Staging> staging_;
    std::optional<RestorePlan> plan_; // none if an earlier run has made the copy
    std::optional<RestoredCopy> copy_;
};

std::vector<ProcedureStep> FirstServerRestore::open() {
    using Host = const std::string &;
    if (os::exists(restored_copy_directory(server_) + ".partial"))
        stage_ = installing;
    return {
        {.name = "restore_copy",
         .text = "restore a copy beside the data directory",
         .hosts = {host_name()},
         .begun = copying,
         .done = copied,
         .check = [this] { check_copy(); },
         .action = [this](Host) { make_copy(); },
         .undo = [this](Host) { remove_restored_copy(server_); }},
        {.name = "install",
         .text = "move the copy into the data directory",
         .hosts = {host_name()},
         .begun = installing,
         .done = installed,
         .check = [this] { check_can_swap(server_.directory); },
         .action = [this](Host) { install(); }},
    };
}

void FirstServerRestore::choose_repository() {
    const Which which = options_.overrides.second.which();
    if (options_.source.changes.location.empty()) {
        if (which == Which::first && !newest_repository(server_.state_directory()))
            throw Failure("this host knows no backup repository",
                          "Add --repository and the other options that \"pg_hactl backup setup\" was given.");
        repository_ = host_repository(server_, which);
        return;
    }
    repository_ = options_.source.repository_in(server_.state_directory());
    staging_.emplace(repository_);
    require_reachable(repository_);
    read_named_stanza(repository_);
}

void FirstServerRestore::prepare() {
    if (stage_ != installing) {
        check_is_new_host(server_);
        choose_repository();
        const TargetTime time = parse_target_time(options_.time, current_instant());
        plan_ = plan_restore(repository_,
                             {.time = time, .chosen_timeline = options_.timeline, .overrides = options_.overrides});
        os::make_directory(server_.directory, 0700);
    }
    check_can_remove_restore_directory(server_);
    lock_.emplace(restore_files_of(server_).lock_command().release());
}

void FirstServerRestore::announce() const {
    if (!plan_) {
        std::cout << "finishing the restore of an earlier run\n";
        return;
    }
    print_warnings(*plan_);
    std::cout << "This restores " << server_.name() << " to " << describe_goal(*plan_) << ".\n"
              << "It cannot stop the old members. If one of them still runs, there will be two clusters.\n";
}

void FirstServerRestore::confirm() const {
    if (plan_)
        require_confirmation(options_, repository_.stanza());
}

void FirstServerRestore::check_copy() const {
    check_has_no_stale_tablespace(server_.directory);
    check_disk_space(plan_.value(), server_.directory, "Free disk space there.",
                     os::tree_bytes(restore_directory(server_)));
}

void FirstServerRestore::make_copy() {
    const RestoredCopyOptions options = {.newest_timeline = newest_archived_timeline(repository_),
                                         .is_beside_member = false};
    copy_ = make_restored_copy(server_, repository_, plan_.value(), options);
    for (const std::string &warning : disable_subscriptions(server_))
        warn(warning);
    remove_traces_of_recovery(restored_copy_directory(server_));
    std::cout << copy_->summary.text() << std::flush;
    if (std::exchange(repository_.is_staged, false))
        install_repository(repository_, repository_.state_directory);
}

void FirstServerRestore::install() {
    const std::string copy = restored_copy_directory(server_);
    if (plan_) {
        for (const std::string &warning : return_lost_settings(server_, copy))
            warn(warning);
        finished_copy(copy, server_.directory, tablespaces_here(copy)).fill_outer_directories();
        stop_server(check_is_new_host(server_), NoLock::no_cluster);
        check_is_new_host(server_);
        os::write_file(repository_.state_directory + restored_site_mark, "");
        set_new_server_aside(server_.directory);
    }
    ServerData{copy}.install_all(os::real_path(server_.directory));
    remove_kept_directory(restore_directory(server_));
}

void FirstServerRestore::report() const {
    const std::string place = options_.directory.empty() ? "" : " -D " + shell_argument(options_.directory);
    std::cout << "\nThe data is restored, and the server is stopped.\n"
              << "If the old cluster is permanently lost, begin a new one that continues its backups:\n"
              << "  pg_hactl create --take-over" << place << "\n"
              << "For a copy beside the old cluster, omit --take-over. That turns the copy's backups off.\n";
}

Json FirstServerRestore::details() const {
    Json time;
    if (plan_ && plan_->time)
        time = *plan_->time == end_of_time ? "latest" : format_instant(*plan_->time);
    const RestoreSummary summary =
        copy_ ? copy_->summary : RestoreSummary{repository_, plan_ ? plan_->backup.label : ""};
    return summary.added_to({{"time", time},
                             {"backup", text_or_null(summary.backup)},
                             {"timeline", copy_ ? Json(copy_->timeline) : Json()}});
}

} // namespace

int restore_first_server(const ClusterRestoreOptions &options, const LocalServer &server) {
    FirstServerRestore(options, server).run({options.dry_run, options.json});
    return exit_done;
}

} // namespace pg_ha::cli
