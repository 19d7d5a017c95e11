// SPDX-License-Identifier: PostgreSQL
//
// The restored data begins a cluster with a new ID. No old member, witness or saved state can therefore vote in it.
#include "cluster_restore.hpp"

#include "cli/backup/recovery.hpp"
#include "cli/backup/restore_point.hpp"
#include "cli/cluster/status.hpp"
#include "cli/member/setup.hpp"
#include "cli/output/table.hpp"
#include "new_primary.hpp"
#include "os/files.hpp"
#include "remote_steps.hpp"

#include <algorithm>
#include <iostream>
#include <thread>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// Failovers that the old cluster may have between the replay and its stop, without making a second replay necessary.
constexpr std::uint32_t spare_timelines = 8;

constexpr const char *latest_time = "latest";

// In UTC, with milliseconds: "20261227T084500123".
std::string new_restore_id() {
    const auto now = std::chrono::system_clock::now();
    const std::time_t seconds = std::chrono::system_clock::to_time_t(now);
    std::tm parts = {};
    ::gmtime_r(&seconds, &parts);
    std::string text(32, '\0');
    text.resize(std::strftime(text.data(), text.size(), "%Y%m%dT%H%M%S", &parts));
    const auto fraction = std::chrono::duration_cast<std::chrono::milliseconds>(now.time_since_epoch()).count() % 1000;
    return text + std::to_string(1000 + fraction).substr(1);
}

std::string absolute_time(const std::string &typed) {
    const TargetTime time = parse_target_time(typed, current_instant());
    return time.is_latest ? latest_time : format_instant(time.instant);
}

// "10 minutes ago" means the time that it meant at the first run.
bool continues(const RestoreJournal &journal, const std::string &typed) {
    return journal.stage != RestoreStage::none && (journal.typed_time == typed || journal.time == absolute_time(typed));
}

std::pair<std::uint32_t, std::uint64_t> end_of_archive(const RestorePlan &plan) {
    return {plan.lineage.timeline, plan.last_segment};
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
    void check_members(std::uint64_t bytes, bool has_own_copy);
    RestorePlan make_plan();
    void confirm() const;
    void replay(const RestorePlan &plan);
    bool prepare();

    void stop_members();
    void finish_copy();
    void start_standbys();
    void finish();
    void report() const;

    const ClusterRestoreOptions &options_;
    LocalServer server_;
    RestoreJournal journal_;
    MemberHosts hosts_;
    Repository repository_;
};

bool ClusterRestore::is_left_out(const RestoreMember &member) const {
    return std::ranges::count(options_.without, member.name) > 0;
}

std::vector<RestoreMember> ClusterRestore::included_members() const {
    std::vector<RestoreMember> members = journal_.members;
    std::erase_if(members, [this](const RestoreMember &member) { return member.is_witness || is_left_out(member); });
    return members;
}

StepRequest ClusterRestore::request(MemberStep kind) const {
    StepRequest request = {kind, "", journal_.id, journal_.old_cluster, journal_.repository_id};
    for (const RestoreMember &member : journal_.members) {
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
        const auto member = std::ranges::find(journal_.members, name, &RestoreMember::name);
        if (member == journal_.members.end() || member->is_witness)
            throw Failure("the cluster has no data member \"" + name + "\"", "\"pg_hactl status\" lists the members.");
        if (name == journal_.leader)
            throw Failure("the restore cannot leave out this host's member " + name,
                          "Run the command on another member.");
    }
    const auto keeps_vote = [this](const RestoreMember &member) {
        return member.is_voter && (member.is_witness || is_left_out(member));
    };
    if (!options_.without.empty() && journal_.stage < RestoreStage::stopped &&
        2 * std::ranges::count_if(journal_.members, keeps_vote) >
            std::ranges::count(journal_.members, true, &RestoreMember::is_voter))
        throw Failure("the members that are left out, with the witnesses, are a majority of the voters, and could "
                      "accept writes beside the restored cluster",
                      "If their hosts are permanently lost, remove them with \"pg_hactl remove\", if necessary after "
                      "\"pg_hactl failover\", or follow docs/manual-restore.md.");
}

void ClusterRestore::check_members(std::uint64_t bytes, bool has_own_copy) {
    const HostMember own = restorable_member(server_);
    const Configuration &configuration = own.state.configuration;
    if (to_string(configuration.cluster) != journal_.old_cluster)
        throw Failure("this member belongs to another cluster than when the restore began",
                      "Run \"pg_hactl restore cleanup\" first.");
    if (server_.setting("pg_ha.failover_priority") == "0" || !is_on(server_.setting("pg_ha.voter").value_or("on")))
        throw Failure(own.name() + " cannot become the primary, because of pg_ha.voter or pg_ha.failover_priority",
                      "Run the command on another member.");
    journal_.members = restore_members(configuration);
    journal_.former = former_settings(own);
    check_left_out();
    for (const RestoreMember &member : included_members()) {
        StepRequest check = request(MemberStep::check);
        check.bytes = has_own_copy && member.name == journal_.leader ? 0 : bytes;
        const StepReply reply = hosts_.take(member, check);
        const auto is_known = [&](const std::string &name) { return configuration.find(name) != nullptr; };
        if (reply.version > std::pair(raw(configuration.version.term), configuration.version.index) &&
            !std::ranges::all_of(reply.members, is_known))
            throw Failure(member.name + " knows members that this host does not know",
                          "Start this server, or run the command on " + member.name + ".");
    }
}

// Also archives the primary's WAL up to now.
RestorePlan ClusterRestore::make_plan() {
    RestoreGoal goal = {.time = parse_target_time(journal_.time, current_instant())};
    goal.chosen_timeline = journal_.chosen_timeline;
    if (journal_.stage < RestoreStage::stopping) {
        Cluster cluster(server_.conninfo());
        goal.point = archive_restore_point_if_possible(cluster, repository_);
        goal.cluster_timeline = cluster_timeline(cluster);
    } else {
        goal.point.emplace(); // the archive has all WAL now
        goal.cluster_timeline = journal_.last_timeline;
    }
    RestorePlan plan = plan_restore(repository_, goal);
    const WalArchive archive = read_archive(repository_, read_restorable_info(repository_));
    journal_.newest_timeline = std::max({journal_.newest_timeline, goal.cluster_timeline,
                                         archive.timelines.empty() ? 1 : archive.timelines.rbegin()->first});
    return plan;
}

void ClusterRestore::confirm() const {
    const std::string tagged = cluster_name_in(server_.setting("pg_ha.tags").value_or(""));
    const std::string name = tagged.empty() ? repository_.stanza() : tagged;
    std::string answer = options_.confirmation;
    if (answer.empty()) {
        if (::isatty(STDIN_FILENO) == 0)
            throw Failure("this command needs confirmation, and there is no terminal",
                          "Add the cluster's name: --confirm " + name + ".");
        std::cout << "To continue, type the cluster's name (" << name << "): " << std::flush;
        answer = answer_of_user();
    }
    if (answer != name)
        throw Failure("the cluster's name is \"" + name + "\", not \"" + answer + "\"");
}

void ClusterRestore::replay(const RestorePlan &plan) {
    journal_.copy_timeline = 0;
    if (journal_.time != latest_time)
        journal_.chosen_timeline = plan.lineage.timeline;
    write_journal(server_, journal_);
    remove_restored_copy(server_);
    const std::string copy = restored_copy_directory(server_);
    std::cout << "restore backup " << plan.backup.label << " into " << copy << ", and replay the WAL" << std::endl;
    PrivateServer recovery(recovery_directory(server_), copy);
    recover(repository_, plan, recovery,
            {.settings = {{"wal_keep_size", "64MB"}}, .timeline_floor = journal_.newest_timeline + spare_timelines});
    recovery.discard();
    sync_file_system(copy);
    journal_.replayed_archive = end_of_archive(plan);
    journal_.copy_timeline = prepare_for_archiving(copy);
}

// Returns false after a dry run.
bool ClusterRestore::prepare() {
    const bool has_copy = journal_.stage == RestoreStage::replayed;
    const RestorePlan plan = make_plan();
    check_members(plan.backup.database_bytes, has_copy);
    std::string names;
    for (const RestoreMember &member : included_members())
        names += (names.empty() ? "" : ", ") + member.name;
    const WallTime now = current_instant();
    std::cout << "This restores " << names << " to "
              << (journal_.time == latest_time ? "the end of timeline " + std::to_string(plan.lineage.timeline)
                                               : describe_instant(plan.time.value_or(now), now))
              << ",\nfrom backup " << plan.backup.label << " (" << format_bytes(plan.backup.database_bytes) << ").\n"
              << "All later commits leave the database, and " << journal_.leader << " becomes the primary.\n";
    if (options_.dry_run)
        return false;
    confirm();
    if (!has_copy || journal_.copy_timeline <= journal_.newest_timeline) {
        journal_.stage = RestoreStage::restoring;
        replay(plan);
        reach(RestoreStage::replayed);
        check_members(data_bytes(restored_copy_directory(server_)), true);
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

// "latest" includes the WAL that was archived after the first replay.
void ClusterRestore::finish_copy() {
    if (journal_.copy_timeline <= journal_.newest_timeline) {
        replay(make_plan());
    } else if (journal_.time == latest_time) {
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
    const bool needs_failover = std::ranges::count(members, true, &RestoreMember::is_voter) >= 3 &&
                                !journal_.former.paused && journal_.former.fences.empty();
    wait_and_show(server_, "not all members have joined", [&](const Answer &cluster, const Answer &rows) {
        std::size_t serving = 0;
        for (std::size_t row = 0; row < rows.rows(); row++)
            serving += rows.is_true(row, "streaming") || rows.is_true(row, "is_primary") ? 1 : 0;
        return serving >= members.size() && (!needs_failover || cluster.is_true(0, "failover_possible"));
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
        start_new_primary(server_, repository_, journal_.former);
        reach(RestoreStage::configured);
    }
    start_standbys();
    apply_former_cluster_settings(server_, journal_.former);
    reach(RestoreStage::done);
}

void ClusterRestore::report() const {
    std::cout << "\nThe cluster is restored to " << journal_.time << ". Next:\n";
    for (const RestoreMember &member : journal_.members)
        if (member.is_witness)
            std::cout << "- The witness " << member.name << " has no vote yet. On " << member.host
                      << ", replace its secret_file with this host's\n  \"" << server_.secret_file()
                      << "\", and run \"systemctl restart pg_ha_witness\".\n";
        else if (is_left_out(member))
            std::cout << "- " << member.name << " is locked out. If it returns, stop it, move its data and state "
                      << "directories away,\n  and run \"pg_hactl join " << request(MemberStep::follow).leader.host
                      << "\" there.\n";
    std::cout << "- Take a backup of the new timeline: pg_hactl backup now --type full\n"
              << "- To go back: pg_hactl restore --cluster --to latest --timeline " << journal_.last_timeline << "\n"
              << "- To remove the old data from all members: pg_hactl restore cleanup\n";
}

void ClusterRestore::run() {
    if (journal_.stage == RestoreStage::done) {
        std::cout << "This restore was finished earlier, and nothing has been changed now. For a new restore, write "
                     "another time,\nor run \"pg_hactl restore cleanup\" first.\n";
        return report();
    }
    if (journal_.stage != RestoreStage::none)
        std::cout << "This continues the unfinished restore to " << journal_.time << "." << std::endl;
    try {
        if (journal_.must_be_finished() ? options_.dry_run : !prepare())
            return;
        finish();
    } catch (const Failure &failure) {
        const std::string state = journal_.must_be_finished() ? "The restore is unfinished: run the same command again."
                                                              : "No member has been stopped or changed.";
        throw Failure(failure.what(), failure.hint() + (failure.hint().empty() ? "" : " ") + state, failure.status());
    }
    report();
}

RestoreJournal journal_for(const LocalServer &server, const ClusterRestoreOptions &options) {
    RestoreJournal journal = read_restore_journal(server);
    if (continues(journal, options.time) && options.timeline == journal.typed_timeline)
        return journal;
    if (journal.must_be_finished())
        throw Failure("the restore to " + journal.time + " is unfinished, and has stopped members",
                      "Finish it with --to '" + journal.typed_time + "'" +
                          (journal.typed_timeline == 0 ? "" : " --timeline " + std::to_string(journal.typed_timeline)) +
                          ". You can restore to another time afterwards.");
    const HostMember member = restorable_member(server);
    journal = {};
    journal.id = new_restore_id();
    journal.typed_time = options.time;
    journal.time = absolute_time(options.time);
    journal.leader = member.name();
    journal.old_cluster = to_string(member.state.configuration.cluster);
    journal.repository_id = host_repository(server).id;
    journal.typed_timeline = journal.chosen_timeline = options.timeline;
    return journal;
}

} // namespace

void ClusterRestoreOptions::declare(CommandLine &line) {
    declare_member_command(line, command);
    line.option("confirm", "NAME", confirmation, "with --cluster: the cluster's name, instead of the prompt");
    line.option("without", "NAME", without, "with --cluster: leave out this lost member; can be repeated");
    line.flag("dry-run", dry_run, "with --cluster: only check the time and the members");
}

void ClusterRestoreOptions::check(const CommandLine &line, bool is_cluster) const {
    if (!is_cluster && (line.given("command") || line.given("confirm") || !without.empty() || dry_run))
        line.misuse("--command, --confirm, --without and --dry-run need --cluster");
    check_member_command(line, command);
}

int restore_cluster(const ClusterRestoreOptions &options) {
    const LocalServer server = find_local_server(options.directory);
    const Fd lock = lock_restore(server);
    ClusterRestore(options, server, journal_for(server, options)).run();
    return exit_done;
}

} // namespace pg_ha::cli
