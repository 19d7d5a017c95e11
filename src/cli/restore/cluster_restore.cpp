// SPDX-License-Identifier: PostgreSQL
//
// The restored data begins a cluster with a new ID. No old member, witness or saved state can therefore vote in it.
#include "cluster_restore.hpp"

#include "cli/backup/check.hpp"
#include "cli/backup/restore_point.hpp"
#include "cli/backup/writer.hpp"
#include "cli/cluster/command_lock.hpp"
#include "cli/cluster/status.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/setup.hpp"
#include "cli/procedure/procedure.hpp"
#include "cluster_copy.hpp"
#include "cluster_options.hpp"
#include "first_server.hpp"
#include "former_settings.hpp"
#include "member_steps.hpp"
#include "new_primary.hpp"
#include "os/files.hpp"
#include "repetition.hpp"
#include "restored_copy.hpp"

#include <algorithm>
#include <iostream>
#include <thread>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::seconds failover_ready_timeout{30};

class ClusterRestore : public Procedure {
public:
    ClusterRestore(const ClusterRestoreOptions &options, LocalServer server)
        : Procedure("restore"), options_(options), server_(std::move(server)) {}

private:
    std::vector<Step> open() override;
    void prepare() override;
    [[nodiscard]] Stage stage() const override { return static_cast<Stage>(journal_.stage); }
    void reach(Stage stage) override;
    void announce() const override;
    void confirm() const override;
    void report() const override;
    [[nodiscard]] Json details() const override;

    std::vector<Step> steps();
    [[nodiscard]] bool is_left_out(const RestoreMember &member) const;
    [[nodiscard]] std::vector<RestoreMember> included_members() const;
    [[nodiscard]] StepRequest request(MemberStep kind) const;
    [[nodiscard]] StepReply take_on(const std::string &name, const StepRequest &request) const;
    [[nodiscard]] std::string new_cluster_id() const { return to_string(read_secret(server_.secret_file()).cluster); }

    void check_left_out() const;
    void check_hosts(const std::vector<std::string> &names);
    void note_check(const std::string &name, const StepReply &reply);
    void check_archiving();
    void check_primary() const;

    void stop_servers(const std::vector<std::string> &names) const;
    void stop_member(const std::string &name);
    void archive();
    void archive_or_postpone();
    void finish_copy();
    void hand_over();
    void start_primary();
    void start_standby(const std::string &name) const;
    void wait_for_members() const;
    void archive_late();
    void finish();

    const ClusterRestoreOptions &options_;
    LocalServer server_;
    std::optional<Fd> lock_;
    mutable CommandLock cluster_lock_{
        "restore", [this] { return Cluster(server_.conninfo(), Cluster::Sql::any).primary().session; }};
    RestoreJournal journal_;
    std::unique_ptr<ClusterCopy> copy_;
    std::optional<RestorePlan> plan_; // none if an earlier run has settled the goal
    std::map<std::string, std::string> archive_problems_;
    std::map<std::string, std::pair<std::uint32_t, std::uint64_t>> ends_of_wal_;
};

std::vector<ProcedureStep> ClusterRestore::steps() {
    using enum RestoreStage;
    using Host = const std::string &;
    const auto at = [](RestoreStage stage) { return static_cast<Stage>(stage); };
    const std::vector<std::string> here = {journal_.leader};
    std::vector<std::string> all;
    for (const RestoreMember &member : included_members())
        all.push_back(member.name);
    std::vector<std::string> others = all;
    std::erase(others, journal_.leader);
    return {
        {.name = "restore_copy",
         .text = "restore a copy beside the data directory",
         .hosts = here,
         .begun = at(restoring),
         .done = at(replayed),
         .action = [this](Host) { copy_->make(plan_.value()); },
         .undo = [this](Host) { remove_restored_copy(server_); }},
        {.name = "stop",
         .text = "stop the server, and set its data aside",
         .hosts = all,
         .begun = at(stopping),
         .done = at(stopped),
         .check = [this, all] { check_hosts(all); },
         .prelude = [this, all] { stop_servers(all); },
         .action = [this](Host name) { stop_member(name); }},
        {.name = "archive",
         .text = "have the last WAL archived",
         .hosts = here,
         .begun = at(stopping),
         .done = at(stopped),
         .check = [this] { check_archiving(); },
         .action = [this](Host) { archive_or_postpone(); }},
        {.name = "complete_copy",
         .text = "restore the copy again if it needs that WAL",
         .hosts = here,
         .begun = at(stopped),
         .done = at(final_copy),
         .action = [this](Host) { finish_copy(); }},
        {.name = "start_primary",
         .text = "start the copy as the primary",
         .hosts = here,
         .begun = at(final_copy),
         .done = at(configured),
         .check = [this] { check_primary(); },
         .action = [this](Host) { start_primary(); }},
        {.name = "start_standby",
         .text = "copy the primary's data, and start the server",
         .hosts = others,
         .begun = at(configured),
         .done = at(done),
         .action = [this](Host name) { start_standby(name); }},
        {.name = "finish",
         .text = "wait for the members, and apply the protocol settings",
         .hosts = here,
         .begun = at(configured),
         .done = at(done),
         .action = [this](Host) { finish(); }},
    };
}

bool ClusterRestore::is_left_out(const RestoreMember &member) const {
    return std::ranges::count(options_.without, member.name) > 0;
}

std::vector<RestoreMember> ClusterRestore::included_members() const {
    std::vector<RestoreMember> members = journal_.former.members;
    std::erase_if(members, [this](const RestoreMember &member) { return member.is_witness || is_left_out(member); });
    return members;
}

StepRequest ClusterRestore::request(MemberStep kind) const {
    StepRequest request = {kind, "", journal_.id, journal_.old_cluster, journal_.repository_id};
    for (const RestoreMember &member : journal_.former.members) {
        request.peers += (request.peers.empty() ? "" : ", ") + member.peer;
        if (member.name == journal_.leader)
            request.leader = member;
    }
    return request;
}

StepReply ClusterRestore::take_on(const std::string &name, const StepRequest &request) const {
    return RestoreHosts(server_, journal_.leader, options_.command, options_.directory)
        .take(*std::ranges::find(journal_.former.members, name, &RestoreMember::name), request);
}

void ClusterRestore::reach(Stage stage) {
    journal_.stage = static_cast<RestoreStage>(stage);
    write_journal(server_, journal_);
}

// ---- the plan and the checks ----

// A dry run takes no lock, so that it does not stand in the way of a real run.
std::vector<ProcedureStep> ClusterRestore::open() {
    check_has_data_directory(server_);
    if (options_.dry_run)
        restore_files_of(server_).check_no_command_runs();
    else
        lock_.emplace(restore_files_of(server_).lock_command().release());
    journal_ = journal_for(server_, options_);
    copy_ = std::make_unique<ClusterCopy>(server_, journal_, options_.overrides);
    if (journal_.stage < RestoreStage::stopping) {
        const HostMember own = restorable_member(server_);
        if (to_string(own.state.configuration.cluster) != journal_.old_cluster)
            throw Failure("this member belongs to another cluster than when the restore began",
                          "Run \"pg_hactl restore cleanup\" first.");
        journal_.former = former_cluster(own);
        journal_.config = {};
    }
    return steps();
}

void ClusterRestore::prepare() {
    if (journal_.stage == RestoreStage::done)
        return check_is_unchanged(server_, journal_);
    if (journal_.stage != RestoreStage::none)
        std::cout << "This continues the unfinished restore, to " << journal_.time << "." << std::endl;
    check_left_out();
    const bool may_have_new_time = journal_.stage == RestoreStage::stopped && journal_.copy_timeline == 0;
    if (may_have_new_time && journal_.lacks_last_wal && !options_.dry_run)
        archive_or_postpone();
    if (may_have_new_time || !journal_.must_be_finished())
        plan_ = copy_->plan();
    if (journal_.stage == RestoreStage::replayed && copy_->is_obsolete())
        journal_.stage = RestoreStage::restoring;
}

// The witnesses keep running with the old cluster's ID.
void ClusterRestore::check_left_out() const {
    for (const std::string &name : options_.without) {
        const auto member = std::ranges::find(journal_.former.members, name, &RestoreMember::name);
        if (member == journal_.former.members.end() || member->is_witness)
            throw Failure("the cluster has no data member \"" + name + "\"", "\"pg_hactl status\" lists the members.");
        if (name == journal_.leader)
            throw Failure("the restore cannot leave out this host's member " + name,
                          "Run the command on another member.");
    }
    const auto keeps_vote = [this](const RestoreMember &member) {
        return member.is_voter && (member.is_witness || is_left_out(member));
    };
    if (!options_.without.empty() && journal_.stage < RestoreStage::stopped &&
        2 * std::ranges::count_if(journal_.former.members, keeps_vote) >
            std::ranges::count(journal_.former.members, true, &RestoreMember::is_voter))
        throw Failure("the members that are left out, with the witnesses, are a majority of the voters, and could "
                      "accept writes beside the restored cluster",
                      "If their hosts are permanently lost, remove them with \"pg_hactl remove\", if necessary after "
                      "\"pg_hactl failover\", or follow docs/manual-restore.md.");
}

// One request proves all steps of a member.
void ClusterRestore::check_hosts(const std::vector<std::string> &names) {
    StepRequest check = request(MemberStep::check);
    check.bytes = plan_.value().backup.database_bytes;
    if (journal_.stage == RestoreStage::replayed) {
        check.bytes = data_bytes(restored_copy_directory(server_));
        check.tablespaces = os::entries(restored_copy_directory(server_) + "/pg_tblspc");
    }
    std::map<std::string, StepReply> replies;
    for (const std::string &name : names)
        replies[name] = {};
    for (auto &[name, result] :
         on_all_hosts(names, [&](const auto &host) { replies.at(host) = take_on(host, check); })) {
        result.get();
        note_check(name, replies.at(name));
    }
}

// This host's member may have been down, so the newest settings count.
void ClusterRestore::note_check(const std::string &name, const StepReply &reply) {
    if (reply.cluster.version > journal_.former.version) {
        if (!std::ranges::equal(reply.cluster.members, journal_.former.members, {}, &RestoreMember::name,
                                &RestoreMember::name))
            throw Failure(name + " has a newer list of the members than this command",
                          "Start this server if it is down, and run the command again. Or run it on " + name + ".");
        journal_.former = reply.cluster;
        check_left_out();
    }
    if (reply.config.version > journal_.config.version)
        journal_.config = reply.config;
    archive_problems_[name] = reply.archive_problem;
    for (const std::string &warning : reply.warnings)
        warn(std::string(name).append(": ").append(warning));
}

// Any member may turn out to have the last WAL.
void ClusterRestore::check_archiving() {
    require_writer(copy_->repository(), journal_.old_cluster);
    for (const auto &[name, problem] : archive_problems_) {
        if (problem.empty())
            continue;
        const std::string text = std::string(name).append(" could not archive its last WAL: ").append(problem);
        if (copy_->needs_last_wal())
            throw Failure(text, "This restore needs that WAL. Repair the repository, or restore an earlier time.");
        warn(text);
    }
}

void ClusterRestore::check_primary() const {
    const std::string refusal = journal_.leader + " cannot become the primary, because ";
    const char *hint = "Run the command on another member.";
    if (server_.setting("pg_ha.failover_priority") == "0" || !is_on(server_.setting("pg_ha.voter").value_or("on")))
        throw Failure(refusal + "of pg_ha.voter or pg_ha.failover_priority", hint);
    if (journal_.former.fences.contains(journal_.leader))
        throw Failure(refusal + "it is fenced", hint);
    if (journal_.stage == RestoreStage::replayed)
        check_fits_settings(restored_copy_directory(server_), server_);
}

void ClusterRestore::announce() const {
    if (!plan_)
        return;
    print_warnings(*plan_);
    if (plan_->backup.libraries.empty())
        std::cerr
            << "WARNING:  another tool took backup " << plan_->backup.label << ". If the time is before \"pg_hactl "
            << "create\", the restore is refused after its first step\nHINT:  For such a time, omit --cluster, or "
            << "follow docs/manual-restore.md.\n";
    if (options_.overrides.second.is_given && journal_.time == latest_time)
        std::cerr << "WARNING:  the second repository lacks the commits that have not been copied to it yet\n";
    std::string names;
    for (const RestoreMember &member : included_members())
        names += (names.empty() ? "" : ", ") + member.name;
    std::cout << "This restores " << names << " to " << describe_goal(*plan_) << ".\n"
              << "All later commits leave the database, and " << journal_.leader << " becomes the primary.\n";
}

void ClusterRestore::confirm() const {
    if (!plan_)
        return;
    std::string name = server_.setting("pg_ha.cluster_name").value_or("");
    if (name.empty())
        name = cluster_name_in(server_.setting("pg_ha.tags").value_or(""));
    require_confirmation(options_, name.empty() ? copy_->repository().stanza() : name);
    try {
        cluster_lock_.hold({});
    } catch (const Failure &failure) { // without a primary, no other command stops a server
        if (failure.sqlstate() == sqlstate::lock_not_available)
            throw;
    }
}

// ---- the actions ----

// The claims go in the order of the names, so that two restores meet at their first common member. They all precede the
// first stop, because after an interruption, "pg_hactl status" on a member that still runs has to know of the restore.
// The servers then stop together, or the remaining ones would first elect a new primary.
void ClusterRestore::stop_servers(const std::vector<std::string> &names) const {
    StepRequest claim = request(MemberStep::claim);
    for (const std::string &name : names)
        (void)take_on(name, claim);
    claim.stops = true;
    std::cout << "stopping " << host_list(names) << std::endl;
    for (auto &[name, result] : on_all_hosts(names, [&](const auto &host) { (void)take_on(host, claim); }))
        result.get();
}

void ClusterRestore::stop_member(const std::string &name) {
    const StepReply reply = take_on(name, request(MemberStep::retire));
    std::cout << "  the old data of " << name << " is in " << reply.old_data.at(0) << std::endl;
    ends_of_wal_[name] = reply.end_of_wal;
}

// A member that has been stopped earlier only reports the end of its old WAL again.
void ClusterRestore::archive() {
    for (const RestoreMember &member : included_members())
        if (!ends_of_wal_.contains(member.name))
            stop_member(member.name);
    const auto &[name, end] = *std::ranges::max_element(ends_of_wal_, {}, [](const auto &one) { return one.second; });
    journal_.last_timeline = end.first;
    journal_.newest_timeline = std::max(journal_.newest_timeline, end.first);
    const StepReply reply = take_on(name, request(MemberStep::archive));
    journal_.newest_timeline = std::max(journal_.newest_timeline, reply.newest_timeline);
    journal_.lacks_last_wal = false;
}

// A full repository must not keep the cluster down.
void ClusterRestore::archive_or_postpone() {
    if (!options_.without.empty()) // one of them may be the primary, with a lease
        std::this_thread::sleep_for(2 * std::chrono::milliseconds(journal_.former.lease_ms));
    try {
        archive();
    } catch (const Failure &failure) {
        if (failure.status() == exit_unreachable)
            throw;
        journal_.lacks_last_wal = true;
        warn(std::string("the last WAL has to be archived later: ") + failure.what());
    }
}

// The replay may have lacked the WAL that was archived after it.
void ClusterRestore::finish_copy() try {
    if (copy_->is_obsolete())
        copy_->make(copy_->plan());
    if (copy_->needs_last_wal()) {
        if (journal_.lacks_last_wal)
            archive();
        copy_->add_last_wal();
    }
    for (const std::string &warning : disable_subscriptions(server_))
        warn(warning);
} catch (const Failure &failure) {
    throw Failure(failure.what(),
                  failure.hint() + (failure.hint().empty() ? "" : " ") + "You can still choose another time.",
                  failure.status());
}

void ClusterRestore::hand_over() {
    try {
        hand_over_stanza(copy_->repository(), journal_.old_cluster, new_cluster_id());
    } catch (const Failure &failure) {
        if (!journal_.lacks_last_wal) // otherwise archive_late() tries again
            warn(std::string("the restored cluster takes no backups before \"pg_hactl backup setup --take-over\": ") +
                 failure.what());
    }
}

void ClusterRestore::start_primary() {
    std::cout << "  its timeline is " << journal_.copy_timeline << std::endl;
    start_new_primary(server_);
    hand_over();
    apply_former_config(server_, copy_->repository(), journal_.config);
    journal_.next_transaction = next_transaction(server_).value_or(0);
}

void ClusterRestore::start_standby(const std::string &name) const {
    if (journal_.is_serving)
        return;
    start_server(server_);
    StepRequest follow = request(MemberStep::follow);
    follow.cluster = new_cluster_id();
    (void)take_on(name, follow);
}

void ClusterRestore::wait_for_members() const {
    start_server(server_);
    const std::vector<RestoreMember> members = included_members();
    // Some clusters can never fail over, so that is no condition for the end of the restore.
    const bool expects_failover = std::ranges::count(members, true, &RestoreMember::is_voter) >= 3;
    const auto deadline = std::chrono::steady_clock::now() + failover_ready_timeout;
    wait_and_show(server_, "not all members have joined", [&](const Answer &cluster, const Answer &rows) {
        std::size_t serving = 0;
        for (std::size_t row = 0; row < rows.rows(); row++)
            serving += rows.is_true(row, "streaming") || rows.is_true(row, "is_primary") ? 1 : 0;
        return serving >= members.size() && (!expects_failover || cluster.is_true(0, "failover_possible") ||
                                             std::chrono::steady_clock::now() >= deadline);
    });
}

void ClusterRestore::archive_late() {
    journal_.is_serving = true;
    write_journal(server_, journal_);
    try {
        archive();
        // Until the new primary has archived WAL, one of its placeholders can still overwrite a history file.
        Cluster cluster(server_.conninfo());
        archive_restore_point_if_possible(cluster, copy_->repository());
        archive();
    } catch (const Failure &failure) {
        throw Failure(
            std::string("the restored cluster runs, but the old cluster's last WAL is not archived: ") + failure.what(),
            "Only the old data has those commits, so start no server on it. Repair the repository.", failure.status());
    }
    hand_over();
}

void ClusterRestore::finish() {
    if (!journal_.is_serving) {
        wait_for_members();
        apply_former_cluster(server_, journal_.former);
    }
    if (journal_.lacks_last_wal)
        archive_late();
    // Recording the status takes a transaction, but changes none of the user's data.
    const bool is_unchanged = next_transaction(server_) == journal_.next_transaction;
    refresh_backup_status(server_.directory);
    if (is_unchanged && next_transaction(server_) == journal_.next_transaction + 1)
        journal_.next_transaction++;
}

// ---- the result ----

Json ClusterRestore::details() const {
    const auto timeline = [](std::uint32_t number) { return number == 0 ? Json() : Json(number); };
    const RestoreSummary summary = copy_ ? copy_->summary() : RestoreSummary{};
    return summary.added_to(
        {{"time", text_or_null(journal_.time)},
         {"backup", text_or_null(plan_ && journal_.copy_timeline == 0 ? plan_->backup.label : journal_.backup)},
         {"primary", text_or_null(journal_.leader)},
         {"timeline", timeline(journal_.copy_timeline)},
         {"old_timeline", timeline(journal_.last_timeline)}});
}

void ClusterRestore::report() const {
    const RestoreMember leader = request(MemberStep::follow).leader;
    std::cout << "\n"
              << (journal_.last_commit != 0 ? copy_->summary().text() : "") << "The cluster is restored to "
              << journal_.time << ". Next:\n";
    for (const RestoreMember &member : journal_.former.members)
        if (member.is_witness)
            std::cout << "- The witness " << member.name << " has no vote yet. On " << member.host
                      << ", replace its secret_file with this host's\n  \"" << server_.secret_file()
                      << "\", and run \"systemctl restart pg_ha_witness\".\n";
        else if (is_left_out(member))
            std::cout << "- " << member.name << " is locked out. If it returns, stop it, move its data and state "
                      << "directories away,\n  and run \"" << join_command_for(leader.host, std::to_string(leader.port))
                      << "\" there.\n";
    std::cout << "- Take a backup of the new timeline: pg_hactl backup now --type full\n"
              << "- To go back: pg_hactl restore --cluster --to latest --timeline " << journal_.last_timeline << "\n"
              << "- To remove the old data from all members: pg_hactl restore cleanup\n";
}

} // namespace

int restore_cluster(ClusterRestoreOptions options) {
    options.source.read_secrets();
    const LocalServer server = find_local_server(options.directory);
    if (options.all_hosts_lost)
        return restore_first_server(options, server);
    ClusterRestore(options, server).run({options.dry_run, options.json});
    return exit_done;
}

} // namespace pg_ha::cli
