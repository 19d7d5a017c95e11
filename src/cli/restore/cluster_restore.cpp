// SPDX-License-Identifier: PostgreSQL
//
// The restored data begins a cluster with a new ID. No old member, witness or saved state can therefore vote in it.
#include "cluster_restore.hpp"

#include "cli/backup/restore_point.hpp"
#include "cli/cluster/status.hpp"
#include "cli/host/programs.hpp"
#include "cli/member/setup.hpp"
#include "confirmation.hpp"
#include "first_server.hpp"
#include "former_settings.hpp"
#include "new_primary.hpp"
#include "os/process.hpp"
#include "remote_steps.hpp"
#include "restored_copy.hpp"

#include <algorithm>
#include <iostream>
#include <thread>

namespace pg_ha::cli {

namespace {

constexpr const char *latest_time = "latest";

// For so long after a run, "10 minutes ago" and "latest" stand for that run.
constexpr std::chrono::hours repetition_period{1};

constexpr std::chrono::seconds failover_ready_timeout{30};

std::pair<std::uint32_t, std::uint64_t> end_of_archive(const RestorePlan &plan) {
    return {plan.lineage.timeline, plan.last_segment};
}

std::string absolute_time(const std::string &typed) {
    const TargetTime time = parse_target_time(typed, current_instant());
    return time.is_latest ? latest_time : format_instant(time.instant);
}

class ClusterRestore {
public:
    ClusterRestore(const ClusterRestoreOptions &options, const LocalServer &server, const RestoreJournal &journal)
        : options_(options), server_(server), journal_(journal),
          hosts_(server, journal.leader, options.command, options.directory),
          repository_(require_repository(server.state_directory(), journal.repository_id)) {}

    void run();

private:
    [[nodiscard]] bool is_left_out(const RestoreMember &member) const;
    [[nodiscard]] std::vector<RestoreMember> included_members() const;
    [[nodiscard]] StepRequest request(MemberStep kind) const;
    void reach(RestoreStage stage);

    void check_left_out() const;
    std::vector<std::string> check_members(std::uint64_t bytes);
    RestorePlan make_plan();
    [[nodiscard]] bool confirm(const RestorePlan &plan) const;
    void replay(const RestorePlan &plan);
    bool prepare();

    void stop_members();
    void finish_copy();
    void start_standbys();
    void finish();
    void report() const;
    [[nodiscard]] Failure with_state(const Failure &failure) const;

    const ClusterRestoreOptions &options_;
    LocalServer server_;
    RestoreJournal journal_;
    MemberHosts hosts_;
    Repository repository_;
    bool archive_is_current_ = false; // when the last plan was made
};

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

void ClusterRestore::reach(RestoreStage stage) {
    journal_.stage = stage;
    write_journal(server_, journal_);
}

// ---- while the old cluster runs ----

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

// This host's member may have been down, so the newest settings of any member count. Returns warnings.
std::vector<std::string> ClusterRestore::check_members(std::uint64_t bytes) {
    const HostMember own = restorable_member(server_);
    if (to_string(own.state.configuration.cluster) != journal_.old_cluster)
        throw Failure("this member belongs to another cluster than when the restore began",
                      "Run \"pg_hactl restore cleanup\" first.");
    if (server_.setting("pg_ha.failover_priority") == "0" || !is_on(server_.setting("pg_ha.voter").value_or("on")))
        throw Failure(own.name() + " cannot become the primary, because of pg_ha.voter or pg_ha.failover_priority",
                      "Run the command on another member.");
    journal_.former = former_cluster(own);
    journal_.config = {};
    check_left_out();
    std::vector<std::string> warnings;
    for (const RestoreMember &member : included_members()) {
        StepRequest check = request(MemberStep::check);
        check.bytes = bytes;
        const StepReply reply = hosts_.take(member, check);
        if (reply.cluster.version > journal_.former.version) {
            if (!std::ranges::equal(reply.cluster.members, journal_.former.members, {}, &RestoreMember::name,
                                    &RestoreMember::name))
                throw Failure(member.name + " has a newer list of the members than this host",
                              "Start this server, or run the command on " + member.name + ".");
            journal_.former = reply.cluster;
        }
        if (reply.config.version > journal_.config.version)
            journal_.config = reply.config;
        for (const std::string &warning : reply.warnings)
            warnings.push_back(member.name + ": " + warning);
    }
    check_left_out();
    if (journal_.former.fences.contains(own.name()))
        throw Failure(own.name() + " cannot become the primary, because it is fenced",
                      "Run the command on another member.");
    return warnings;
}

// Also archives the primary's WAL up to now.
RestorePlan ClusterRestore::make_plan() {
    RestoreGoal goal = {.time = parse_target_time(journal_.time, current_instant())};
    goal.chosen_timeline = journal_.typed_timeline;
    if (journal_.stage < RestoreStage::stopping) {
        Cluster cluster(server_.conninfo());
        goal.point = archive_restore_point_if_possible(cluster, repository_);
        goal.cluster_timeline = cluster_timeline(cluster);
    } else {
        goal.point.emplace(); // the archive has all WAL now
        goal.cluster_timeline = journal_.last_timeline;
    }
    archive_is_current_ = goal.point.has_value();
    RestorePlan plan = plan_restore(repository_, goal);
    journal_.newest_timeline =
        std::max({journal_.newest_timeline, goal.cluster_timeline, newest_archived_timeline(repository_)});
    return plan;
}

// Returns false for a dry run.
bool ClusterRestore::confirm(const RestorePlan &plan) const {
    print_warnings(plan);
    std::string names;
    for (const RestoreMember &member : included_members())
        names += (names.empty() ? "" : ", ") + member.name;
    std::cout << "This restores " << names << " to " << describe_goal(plan) << ".\n"
              << "All later commits leave the database, and " << journal_.leader << " becomes the primary.\n";
    const std::string tagged = cluster_name_in(server_.setting("pg_ha.tags").value_or(""));
    return is_confirmed(options_, tagged.empty() ? repository_.stanza() : tagged);
}

// A segment that was archived after the time can still end before it, if the archiver was behind.
void ClusterRestore::replay(const RestorePlan &plan) {
    journal_.copy_timeline = 0;
    write_journal(server_, journal_);
    const std::string role = HostMember{server_, repository_.state_directory, {}}.login().get("user");
    const RestoredCopy copy =
        make_restored_copy(server_, repository_, plan, {.newest_timeline = journal_.newest_timeline, .role = role});
    journal_.copy_timeline = copy.timeline;
    journal_.replayed_archive = {};
    if (journal_.time == latest_time || (copy.has_reached_end_of_archive && !archive_is_current_))
        journal_.replayed_archive = end_of_archive(plan);
}

// Returns false after a dry run.
bool ClusterRestore::prepare() {
    if (journal_.stage == RestoreStage::stopped && journal_.copy_timeline == 0) // the time may be a new one
        return confirm(make_plan());
    if (journal_.must_be_finished())
        return !options_.dry_run;
    const RestorePlan plan = make_plan();
    for (const std::string &warning : check_members(plan.backup.database_bytes))
        std::cerr << "WARNING:  " << warning << "\n";
    if (!confirm(plan))
        return false;
    if (journal_.stage != RestoreStage::replayed || journal_.copy_timeline <= journal_.newest_timeline) {
        journal_.stage = RestoreStage::restoring;
        replay(plan);
        reach(RestoreStage::replayed);
        check_members(data_bytes(restored_copy_directory(server_)));
    }
    reach(RestoreStage::stopping);
    return true;
}

// ---- from the first stop on ----

// In the order of their names, so that two restores meet at the first member.
void ClusterRestore::stop_members() {
    std::optional<std::pair<RestoreMember, StepReply>> furthest;
    for (const RestoreMember &member : included_members()) {
        std::cout << "stop " << member.name << ", and set its data aside" << std::endl;
        const StepReply reply = hosts_.take(member, request(MemberStep::retire));
        std::cout << "  its old data is in " << reply.old_data.at(0) << std::endl;
        if (!furthest || reply.end_of_wal > furthest->second.end_of_wal)
            furthest.emplace(member, reply);
    }
    if (!options_.without.empty()) // one of them may be the primary, with a lease
        std::this_thread::sleep_for(2 * std::chrono::milliseconds(journal_.former.lease_ms));
    if (furthest) {
        journal_.last_timeline = furthest->second.end_of_wal.first;
        std::cout << "archive the last WAL of " << furthest->first.name << std::endl;
        const StepReply reply = hosts_.take(furthest->first, request(MemberStep::archive));
        journal_.newest_timeline = std::max(journal_.newest_timeline, reply.newest_timeline);
    }
    reach(RestoreStage::stopped);
}

// The replay may have lacked the WAL that was archived after it.
void ClusterRestore::finish_copy() {
    if (journal_.copy_timeline <= journal_.newest_timeline) {
        replay(make_plan());
    } else if (journal_.replayed_archive.first != 0) {
        if (const RestorePlan plan = make_plan(); end_of_archive(plan) != journal_.replayed_archive)
            replay(plan);
    }
    reach(RestoreStage::final_copy);
}

void ClusterRestore::start_standbys() {
    if (!has_postmaster(server_))
        control(server_, "start");
    StepRequest follow = request(MemberStep::follow);
    follow.cluster = to_string(read_secret(server_.secret_file()).cluster);
    const std::vector<RestoreMember> members = included_members();
    for (const RestoreMember &member : members) {
        if (member.name == journal_.leader)
            continue;
        std::cout << "copy the data to " << member.name << ", and start it" << std::endl;
        (void)hosts_.take(member, follow);
    }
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

void ClusterRestore::finish() {
    check_left_out();
    if (journal_.stage == RestoreStage::stopping)
        stop_members();
    if (journal_.stage == RestoreStage::stopped)
        finish_copy();
    if (journal_.stage == RestoreStage::final_copy) {
        std::cout << "start " << journal_.leader << " as the primary, on timeline " << journal_.copy_timeline
                  << std::endl;
        start_new_primary(server_);
        apply_former_config(server_, repository_, journal_.config);
        reach(RestoreStage::configured);
    }
    start_standbys();
    apply_former_cluster(server_, journal_.former);
    reach(RestoreStage::done);
}

void ClusterRestore::report() const {
    const RestoreMember leader = request(MemberStep::follow).leader;
    std::cout << "\nThe cluster is restored to " << journal_.time << ". Next:\n";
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

Failure ClusterRestore::with_state(const Failure &failure) const {
    const std::string alternative = journal_.stage == RestoreStage::stopped ? ", or with another time" : "";
    const std::string state = journal_.must_be_finished()
                                  ? "The restore is unfinished: run the same command again" + alternative + "."
                                  : "No member has been stopped or changed.";
    return Failure(failure.what(), failure.hint() + (failure.hint().empty() ? "" : " ") + state, failure.status());
}

void ClusterRestore::run() {
    if (journal_.stage == RestoreStage::done) {
        std::cout << "This restore was finished earlier, and nothing has been changed now. For a new restore, write "
                     "another time,\nor run \"pg_hactl restore cleanup\" first.\n";
        return report();
    }
    if (journal_.stage != RestoreStage::none)
        std::cout << "This continues the unfinished restore, to " << journal_.time << "." << std::endl;
    try {
        if (!prepare())
            return;
        finish();
    } catch (const Failure &failure) {
        throw with_state(failure);
    } catch (const std::runtime_error &error) {
        throw with_state(Failure(error.what()));
    } catch (const os::Stopped &) {
        throw with_state(Failure("interrupted"));
    }
    report();
}

// "10 minutes ago" means the time that it meant at the first run. Much later, the same words may mean a new restore.
bool continues(const LocalServer &server, const RestoreJournal &journal, const ClusterRestoreOptions &options) {
    const std::string time = absolute_time(options.time);
    if (journal.stage == RestoreStage::none || journal.typed_timeline != options.timeline ||
        (journal.typed_time != options.time && journal.time != time))
        return false;
    const bool is_fixed = time == latest_time ? options.timeline != 0 : journal.time == time;
    if (is_fixed || journal.must_be_finished() || age_of_restore_journal(server) < repetition_period)
        return true;
    if (journal.stage == RestoreStage::done || time == latest_time)
        return false;
    throw Failure("\"" + options.time + "\" is ambiguous, because it meant another time in an unfinished restore",
                  "To continue that restore, write --to '" + journal.time + "'. For a new one, write --to '" + time +
                      "'.",
                  exit_misused);
}

// Until the copy is final, another time is the way out if the archive turns out to be damaged.
RestoreJournal journal_for(const LocalServer &server, const ClusterRestoreOptions &options) {
    RestoreJournal journal = read_restore_journal(server);
    if (continues(server, journal, options))
        return journal;
    if (!journal.must_be_finished()) {
        const HostMember member = restorable_member(server);
        journal = {};
        journal.id = new_restore_id();
        journal.leader = member.name();
        journal.old_cluster = to_string(member.state.configuration.cluster);
        journal.repository_id = host_repository(server).id;
    } else if (journal.stage != RestoreStage::stopped) {
        throw Failure("the restore to " + journal.time + " is unfinished, and has stopped members",
                      "Finish it with --to '" + journal.typed_time + "'" +
                          (journal.typed_timeline == 0 ? "" : " --timeline " + std::to_string(journal.typed_timeline)) +
                          ". You can restore to another time afterwards.");
    }
    journal.typed_time = options.time;
    journal.time = absolute_time(options.time);
    journal.typed_timeline = options.timeline;
    journal.copy_timeline = 0;
    return journal;
}

} // namespace

int restore_cluster(const ClusterRestoreOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    if (options.all_hosts_lost)
        return restore_first_server(options, server);
    check_has_data_directory(server);
    const Fd lock = lock_restore(server);
    ClusterRestore(options, server, journal_for(server, options)).run();
    return exit_done;
}

} // namespace pg_ha::cli
