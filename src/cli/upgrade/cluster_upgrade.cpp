// SPDX-License-Identifier: PostgreSQL
#include "cluster_upgrade.hpp"

#include "cli/cluster/command_lock.hpp"
#include "cli/procedure/procedure.hpp"
#include "client/wait.hpp"
#include "cluster_check.hpp"
#include "collations.hpp"
#include "debian_move.hpp"
#include "losses.hpp"
#include "member/control_data.hpp"
#include "member/upgrade_marks.hpp"
#include "member_data.hpp"
#include "new_cluster.hpp"
#include "os/files.hpp"
#include "rollback.hpp"
#include "schema_comparison.hpp"
#include "statistics.hpp"

#include <cmath>
#include <fcntl.h>
#include <iostream>
#include <mutex>
#include <thread>

namespace pg_ha::cli {

namespace {

using Clock = std::chrono::steady_clock;

constexpr std::chrono::seconds standby_timeout{60};

// Each router gets a status at least once a second.
constexpr std::chrono::milliseconds notice_lead{1200};

// Routers hold their clients this long beyond the expected downtime, which leaves time for a rollback.
constexpr long hold_margin_seconds = 600;

class ClusterUpgrade : public Procedure {
public:
    ClusterUpgrade(LocalServer server, const UpgradeOptions &options)
        : Procedure("upgrade"), server_(std::move(server)), options_(options) {}

private:
    std::vector<Step> open() override;
    void prepare() override;
    [[nodiscard]] Stage stage() const override { return static_cast<Stage>(journal_.stage); }
    void reach(Stage stage) override;
    void announce() const override;
    void confirm() const override;
    void report() const override;
    [[nodiscard]] Json details() const override;
    void undo_through(std::size_t last) override;
    [[nodiscard]] std::string state_hint() const override;
    [[nodiscard]] bool is_unfinished() const override {
        return journal_.stage != UpgradeStage::none && journal_.stage != UpgradeStage::done;
    }

    [[nodiscard]] UpgradeHost host() const { return UpgradeHost(server_); }
    [[nodiscard]] bool is_past_admission() const { return journal_.stage >= UpgradeStage::admitting; }
    [[nodiscard]] long expected_seconds() const { return std::lround(std::ceil(rehearsal_seconds_)); }
    std::vector<Step> steps();
    void take_up_earlier_run();
    void roll_back();
    void accept_schema_changes(const std::vector<std::string> &changes);
    void record_losses(const UpgradeReply &reply);
    void accept_losses();
    [[nodiscard]] std::vector<std::string> tasks() const;
    void prepare_members();
    void pause();
    void stop_primary();
    void convert(const std::string &name) const;
    void install(const std::string &name) const;
    void await_standbys();
    void admit_on_primary();

    LocalServer server_;
    const UpgradeOptions &options_;
    std::optional<Fd> lock_;
    CommandLock cluster_lock_{"upgrade", [this] { return upgrade_session(server_); }};
    std::string own_name_; // the plan's primary, unless that was lost after the admission
    std::string package_;
    UpgradeJournal journal_;
    UpgradePlan plan_;
    std::unique_ptr<UpgradeHosts> hosts_;
    mutable std::unique_ptr<NewCluster> new_cluster_;
    std::vector<PlannerStatistics> statistics_;
    std::string role_defaults_;
    CollationVersions old_collations_;
    Refusals obstacles_;
    std::mutex losses_mutex_;
    std::map<std::string, UpgradeLoss> losses_; // of all members, by what is lost
    std::vector<std::string> database_tasks_;
    bool has_rolled_back_ = false;
    bool was_archiving_ = false;
    bool was_synchronous_ = false;
    double rehearsal_seconds_ = 0;
    std::filesystem::file_time_type shutdown_time_;
    std::optional<Clock::time_point> stopped_at_;
    std::optional<double> downtime_seconds_;
};

std::vector<ProcedureStep> ClusterUpgrade::steps() {
    using enum UpgradeStage;
    using Host = const std::string &;
    const std::vector<std::string> here = {own_name_};
    const std::vector<std::string> &all = hosts_->names();
    std::vector<std::string> standbys = all;
    std::erase(standbys, own_name_);
    std::vector<Step> steps;
    std::pair stages = {begun, confirmed};
    const auto add = [&](const char *name, const std::string &text, const std::vector<std::string> &hosts,
                         const Step::Work &action) {
        if (!hosts.empty())
            steps.push_back({.name = name,
                             .text = text,
                             .hosts = hosts,
                             .begun = static_cast<Stage>(stages.first),
                             .done = static_cast<Stage>(stages.second),
                             .action = action,
                             .is_reversible = stages.first == begun,
                             .is_parallel = true});
    };
    add("prepare", "prepare the new version", here, [this](Host) { prepare_members(); });
    add("pause", "pause failover, and have routers hold their clients", here, [this](Host) { pause(); });
    add("stop", "stop the primary", here, [this](Host) { stop_primary(); });
    add("convert", "run pg_upgrade on the primary, and stop the standbys", all, [this](Host name) { convert(name); });
    add("start",
        std::string(plan_.copies ? "copy" : "link") + " the tables, and start PostgreSQL " + std::to_string(plan_.to),
        all, [this](Host name) { install(name); });
    add("confirm", "wait until the standbys confirm commits", here, [this](Host) { await_standbys(); });
    stages = {admitting, serving};
    add("admit_reads", "admit clients", standbys,
        [this](Host name) { record_losses(hosts_->take(name, UpgradeStep::admit)); });
    add("admit_writes", "admit clients", here, [this](Host) { admit_on_primary(); });
    stages = {serving, plan_.has_repository ? analyzed : done};
    add("resume", "resume failover and archiving", here,
        [this](Host) { hosts_->take_on_primary(UpgradeStep::resume); });
    add("analyze", "analyze all databases", here,
        [this](Host) { database_tasks_ = hosts_->take_on_primary(UpgradeStep::analyze).notes; });
    stages = {analyzed, done};
    if (plan_.has_repository)
        add("backup", "take a full backup", here, [this](Host) { hosts_->take_on_primary(UpgradeStep::back_up); });
    return steps;
}

void ClusterUpgrade::reach(Stage stage) {
    journal_.stage = static_cast<UpgradeStage>(stage);
    host().files.write("journal", journal_);
}

// ---- the plan and the checks ----

// pg_upgrade cannot continue an interrupted run, so the old version serves again until the next attempt is ready.
void ClusterUpgrade::take_up_earlier_run() {
    const UpgradeMemberJournal earlier = host().journal;
    const UpgradeJournal journal = host().files.read<UpgradeJournal>("journal");
    const std::string upgrade = "the upgrade to PostgreSQL " + std::to_string(earlier.plan.to);
    if (earlier.phase == UpgradePhase::rolled_back ||
        (earlier.has_admitted && (earlier.is_discarding || earlier.plan.to != options_.to)))
        throw Failure("the members still keep data from " + upgrade, R"(Run "pg_hactl upgrade cleanup" first.)");
    if (earlier.member != earlier.plan.primary &&
        !(earlier.has_admitted && std::ranges::count(options_.without, earlier.plan.primary) > 0))
        throw Failure(upgrade + " was started on " + earlier.plan.primary,
                      std::string("Run the command there. If that host is lost, add ") +
                          (earlier.has_admitted ? "" : "--rollback ") + "--without " + earlier.plan.primary + ".");
    journal_.stage = std::max(journal.stage, earlier.has_admitted ? UpgradeStage::admitting : UpgradeStage::begun);
    if (is_past_admission() && earlier.phase == UpgradePhase::installed) {
        plan_ = earlier.plan;
        journal_.schema_changes = journal.schema_changes;
        return;
    }
    journal_.stage = UpgradeStage::begun;
    if (earlier.has_admitted)
        throw Failure("the rollback of " + upgrade + " is unfinished");
    if (options_.consent.dry_run)
        throw Failure(upgrade + " was interrupted");
    std::cout << "An earlier run was interrupted, so this one starts over.\n";
    roll_back();
}

std::vector<ProcedureStep> ClusterUpgrade::open() {
    if (host().journal.phase != UpgradePhase::none)
        take_up_earlier_run();
    if (!is_past_admission())
        plan_ = plan_upgrade(server_, options_);
    own_name_ = is_past_admission() ? host().journal.member : plan_.primary;
    hosts_ = std::make_unique<UpgradeHosts>(server_, own_name_, options_, plan_);
    package_ = package_file(host());
    return steps();
}

void ClusterUpgrade::prepare() {
    // This starts a server that has lost power, and reaches one that an earlier run has left out.
    if (journal_.stage >= UpgradeStage::serving && !options_.consent.dry_run)
        for (const std::string &name : hosts_->names()) {
            const UpgradeReply state = hosts_->take(name, UpgradeStep::inspect);
            record_losses(state);
            if (is_unfinished() || state.is_unfinished) {
                std::cout << name << ": admit clients" << std::endl;
                hosts_->take(name, UpgradeStep::admit);
            }
        }
    if (is_past_admission())
        return;
    if (!options_.consent.dry_run)
        cluster_lock_.hold({});
    const ClusterFindings findings = check_cluster(server_, plan_, obstacles_);
    plan_.has_backup = findings.has_backup;
    for (const std::string &warning : findings.warnings)
        warn(warning);
    const std::map<std::string, UpgradeReply> replies = check_hosts(*hosts_, obstacles_);
    check_same_collations(replies, obstacles_);
    for (const auto &[name, reply] : replies) {
        rehearsal_seconds_ += reply.rehearsal_seconds;
        for (const std::string &note : reply.notes)
            warn(std::string(name).append(": ").append(note));
        if (name == plan_.primary)
            accept_schema_changes(reply.schema_changes);
        record_losses(reply);
    }
    accept_losses();
    obstacles_.raise();
}

void ClusterUpgrade::accept_schema_changes(const std::vector<std::string> &changes) {
    std::vector<std::string> unused = options_.accepted_changes;
    std::string refused;
    for (const std::string &change : changes) {
        const std::string id = difference_id(change);
        std::erase(unused, id);
        if (std::ranges::count(options_.accepted_changes, id) > 0) {
            warn("the upgrade changes " + change);
            journal_.schema_changes.push_back(change);
        } else {
            refused.append("\n  " + id + "  ").append(change);
        }
    }
    for (const std::string &id : unused)
        warn("no difference has the ID \"" + id + "\" of --accept-schema-change");
    if (!refused.empty())
        obstacles_.add("the trial restore differs from the original:" + refused,
                       "Change or drop these objects. Or repair them after the upgrade: --accept-schema-change ID "
                       "accepts the line with that ID.");
}

void ClusterUpgrade::record_losses(const UpgradeReply &reply) {
    const std::scoped_lock lock(losses_mutex_);
    for (const UpgradeLoss &loss : reply.losses)
        losses_[loss.what] = loss;
}

// The list is made again for the result, when the positions are known.
void ClusterUpgrade::accept_losses() {
    const auto losses = std::exchange(losses_, {});
    std::string refused;
    for (const auto &[what, loss] : losses)
        if (loss.needs_consent && !options_.accepts_slot_loss)
            refused += (refused.empty() ? "" : ", ") + what;
        else
            warn("the upgrade loses " + loss.text());
    if (!refused.empty())
        obstacles_.add("the upgrade would lose " + refused,
                       "Drop them, or add --accept-slot-loss, which prints the commands that set them up again.");
}

void ClusterUpgrade::announce() const {
    std::cout << (is_past_admission() ? "This continues the upgrade" : "This upgrades the cluster")
              << " from PostgreSQL " << plan_.from << " to " << plan_.to << ".\n";
    if (is_past_admission())
        return;
    std::cout << "Expected downtime: about " << expected_seconds() << " s"
              << (plan_.copies ? ", and the time to copy the tables" : "") << ".\n"
              << "Until clients are admitted, a rollback loses nothing.\n";
    if (plan_.allows_late_rollback())
        std::cout << "A later rollback loses the new commits"
                  << (plan_.copies ? "" : ", and restores the tables from the backup repository") << ".\n";
    else
        std::cout << "After that there is NO way back, because pg_ha has no backup. Take one, or add --copy.\n";
}

void ClusterUpgrade::confirm() const {
    if (!is_past_admission())
        options_.consent.require("Upgrade the cluster now?");
}

// ---- the actions ----

// This host is the first, so that its journal leads a rollback to the others.
void ClusterUpgrade::prepare_members() {
    hosts_->take(plan_.primary, UpgradeStep::prepare);
    for (const std::string &name : hosts_->names())
        if (name != plan_.primary)
            hosts_->take(name, UpgradeStep::prepare);
    new_cluster_ = std::make_unique<NewCluster>(host(), host().new_data().place);
    if (plan_.to >= first_major_that_keeps_statistics)
        return;
    for (const std::string &database : database_names(server_))
        statistics_.push_back(export_statistics(server_, database));
}

// All that can be written or replayed beforehand is no part of the downtime.
void ClusterUpgrade::pause() {
    Session session = upgrade_session(server_);
    const std::string schema = session.required_schema();
    session.ask("SET statement_timeout = 0");
    session.ask("CHECKPOINT");
    const std::string position = session.value("SELECT pg_current_wal_flush_lsn()");
    wait_for_none(
        [&] {
            return session.value(
                "SELECT coalesce(min(name) || ' lags behind the primary', '') FROM pg_stat_replication JOIN " + schema +
                    "ha_members ON name = application_name WHERE replay_lsn < $1",
                {position});
        },
        {standby_timeout, "Let it catch up, or stop it and leave it out with --without."});
    for (const std::string &name : hosts_->names())
        record_losses(hosts_->take(name, UpgradeStep::flush));
    accept_losses();
    obstacles_.raise();
    session.ask("SELECT " + schema + "ha_pause()");
    const UpgradePlan now = plan_upgrade(server_, options_);
    if (now.timeline != plan_.timeline ||
        !std::ranges::equal(now.members, plan_.members, {}, &UpgradeMember::name, &UpgradeMember::name))
        throw Failure("the primary or the members have changed since the checks");
    const ClusterFindings findings = check_cluster(server_, plan_, obstacles_);
    obstacles_.raise();
    if (plan_.has_backup && !findings.has_backup)
        throw Failure("the backup for a rollback has been deleted since the checks");
    role_defaults_ = export_role_defaults(server_);
    old_collations_ = export_collation_versions(server_);
    was_archiving_ = archives_wal(session);
    was_synchronous_ = session.value("SELECT write_quorum > 1 FROM " + schema + "ha_cluster") == "t";
    os::write_file(server_.directory + "/" + upgrade_notice_file,
                   std::to_string(std::time(nullptr) + 2 * expected_seconds() + hold_margin_seconds));
    std::this_thread::sleep_for(notice_lead);
    session.ask("CHECKPOINT");
}

void ClusterUpgrade::stop_primary() {
    stopped_at_ = Clock::now();
    hosts_->take(plan_.primary, UpgradeStep::stop_old);
    const ControlData control = read_control_data(host().journal.old_bindir, server_.directory);
    if (!control.shut_down() || raw(control.redo.timeline) != plan_.timeline)
        throw Failure("the primary has not shut down cleanly", "See \"" + server_.log_file() + "\".");
    if (const std::string file = unarchived_file(server_); was_archiving_ && !file.empty())
        throw Failure("the primary could not archive WAL file " + file, "See \"" + server_.log_file() + "\".");
    shutdown_time_ = std::filesystem::last_write_time(server_.directory + "/global/pg_control");
    plan_.checkpoint = raw(control.redo.lsn);
}

void ClusterUpgrade::convert(const std::string &name) const {
    if (name != plan_.primary) {
        hosts_->take(name, UpgradeStep::stop_old);
        return;
    }
    const std::unique_ptr<NewCluster> cluster = std::move(new_cluster_); // it removes its socket before a rollback
    cluster->upgrade();
    UpgradeHost own = host();
    own.journal.plan = plan_;
    pack_new_version(own, shutdown_time_);
}

void ClusterUpgrade::install(const std::string &name) const {
    const Fd package(::open(package_.c_str(), O_RDONLY | O_CLOEXEC));
    if (package.get() < 0)
        fail("open file", package_);
    hosts_->take(name, UpgradeStep::install, package.get());
}

// The primary may have dropped a slow standby from the sync set meanwhile.
void ClusterUpgrade::await_standbys() {
    const LocalServer server = host().new_server();
    std::optional<Session> session;
    std::string schema;
    const auto obstacle = [&]() -> std::string {
        if (!session)
            schema = session.emplace(upgrade_session(server)).required_schema();
        const Answer cluster = session->ask(
            "SELECT " + schema + "ha_is_primary() AS leads, write_quorum > 1 AS is_synchronous, reason FROM " + schema +
            "ha_cluster");
        if (!cluster.is_true(0, "leads"))
            return "the new primary has no lease: " + cluster.text(0, "reason");
        if (std::string text = streaming_obstacle(*session, plan_); !text.empty())
            return text;
        return was_synchronous_ && !cluster.is_true(0, "is_synchronous") ? "no standby confirms commits" : "";
    };
    const char *hint = "The servers' logs have the reason.";
    wait_for_none(obstacle, {standby_timeout, hint});
    verify_changed_collations(server, old_collations_);
    import_statistics(server, statistics_);
    for (const PlannerStatistics &statistics : statistics_)
        if (!statistics.error.empty())
            warn("database \"" + statistics.database +
                 "\" has no statistics until it is analyzed: " + statistics.error);
    Session writer = upgrade_session(server);
    writer.set_answer_timeout(standby_timeout);
    writer.ask("SET synchronous_commit = remote_apply");
    import_role_defaults(writer, role_defaults_);
    writer.ask("SELECT pg_logical_emit_message(true, 'pg_ha', '')");
    wait_for_none(obstacle, {standby_timeout, hint});
}

void ClusterUpgrade::admit_on_primary() {
    record_losses(hosts_->take(own_name_, UpgradeStep::admit));
    if (stopped_at_)
        downtime_seconds_ = std::round(std::chrono::duration<double>(Clock::now() - *stopped_at_).count() * 10) / 10;
    os::remove_tree(package_);
}

// ---- the way back, and the result ----

// The rollback removes the directory of the command's lock, and may have renamed Debian's cluster.
void ClusterUpgrade::roll_back() {
    const LocalServer old = host().old_server();
    roll_back_upgrade(server_, options_, true);
    server_ = old;
    lock_.emplace(host().files.lock_command().release());
    journal_ = {};
    has_rolled_back_ = true;
}

void ClusterUpgrade::undo_through(std::size_t /*last*/) {
    if (host().journal.phase != UpgradePhase::none)
        roll_back();
    journal_ = {};
}

std::string ClusterUpgrade::state_hint() const {
    if (!is_unfinished())
        return has_rolled_back_ ? "The upgrade was rolled back, and no commit is lost." : Procedure::state_hint();
    return is_past_admission() ? "The upgrade is unfinished: run the same command again."
                               : R"(The cluster may be down: run the upgrade again, or "pg_hactl upgrade --rollback".)";
}

// What the operator has to do once the new version serves.
std::vector<std::string> ClusterUpgrade::tasks() const {
    std::vector<std::string> tasks;
    if (!is_past_admission())
        return tasks;
    for (const auto &[what, loss] : losses_)
        tasks.push_back("Lost: " + loss.text());
    for (const std::string &change : journal_.schema_changes)
        tasks.push_back("Changed: " + change);
    tasks.insert(tasks.end(), database_tasks_.begin(), database_tasks_.end());
    return tasks;
}

Json ClusterUpgrade::details() const {
    Json refusals = Json::array();
    for (const Failure &obstacle : obstacles_.all())
        refusals.push_back({{"error", obstacle.what()}, {"hint", text_or_null(obstacle.hint())}});
    return {{"from", plan_.from == 0 ? Json() : Json(plan_.from)},
            {"to", options_.to},
            {"primary", text_or_null(plan_.primary)},
            {"expected_downtime_seconds", rehearsal_seconds_ > 0 ? Json(expected_seconds()) : Json()},
            {"downtime_seconds", downtime_seconds_ ? Json(*downtime_seconds_) : Json()},
            {"rolled_back", has_rolled_back_},
            {"refusals", refusals},
            {"tasks", tasks()}};
}

void ClusterUpgrade::report() const {
    std::cout << "\nThe cluster runs PostgreSQL " << plan_.to;
    if (downtime_seconds_)
        std::cout << ", after " << *downtime_seconds_ << " s of downtime";
    std::cout << ". Next:\n";
    if (server_.debian.empty())
        std::cout << "- On each host, start the server and pg_hactl from " << host().journal.new_bindir
                  << " from now on.\n";
    for (const std::string &name : plan_.left_out)
        std::cout << "- " << name
                  << " is locked out. Move its data and state directories away, and run the new version's\n  "
                     "\"pg_hactl join\" there.\n"
                  << advice_to_free_port(host().old_server());
    for (const UpgradeMember &member : plan_.members)
        if (std::ranges::count(hosts_->names(), member.name) == 0)
            std::cout << "- If " << member.name << " returns, run the upgrade on " << plan_.primary
                      << " again, without --without.\n";
    for (const std::string &task : tasks())
        std::cout << "- " << task << "\n";
    if (plan_.allows_late_rollback())
        std::cout << "- To go back: pg_hactl upgrade --rollback --accept-data-loss" << options_.repeated() << "\n";
    std::cout << "- To remove the old data: pg_hactl upgrade cleanup" << options_.repeated() << "\n";
}

} // namespace

void upgrade_cluster(const LocalServer &server, const UpgradeOptions &options) {
    ClusterUpgrade(server, options).run({options.consent.dry_run, options.json});
}

} // namespace pg_ha::cli
