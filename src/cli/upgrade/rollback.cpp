// SPDX-License-Identifier: PostgreSQL
#include "rollback.hpp"

#include "cli/cluster/command_lock.hpp"
#include "cli/host/host_member.hpp"
#include "cli/procedure/procedure.hpp"
#include "client/conninfo.hpp"
#include "cluster_check.hpp"
#include "debian_move.hpp"

#include <algorithm>
#include <iostream>
#include <libpq-fe.h>

namespace pg_ha::cli {

namespace {

bool answers_ping(const UpgradeMember &member) {
    Conninfo address;
    address.set_server(member.host, member.port);
    address.set("connect_timeout", "3");
    return PQping(address.text().c_str()) != PQPING_NO_RESPONSE;
}

class Rollback : public Procedure {
public:
    Rollback(const LocalServer &server, const UpgradeOptions &options, bool is_automatic)
        : Procedure("rollback"), server_(server), options_(options), is_automatic_(is_automatic), host_(server) {}

private:
    std::vector<Step> open() override;
    void prepare() override;
    [[nodiscard]] Stage stage() const override { return stage_; }
    void reach(Stage stage) override { stage_ = stage; }
    void announce() const override;
    void confirm() const override;
    void report() const override;
    [[nodiscard]] Json details() const override {
        return {{"from", plan().to}, {"to", plan().from}, {"loses_commits", loses_commits_}};
    }

    [[nodiscard]] const UpgradePlan &plan() const { return host_.journal.plan; }
    void check_other_members() const;

    LocalServer server_;
    const UpgradeOptions &options_;
    bool is_automatic_;
    UpgradeHost host_;
    std::unique_ptr<UpgradeHosts> hosts_;
    mutable std::optional<CommandLock> cluster_lock_;
    Stage stage_ = 0;
    bool loses_commits_ = false;
};

// The standbys record the admission before the primary does, so they know of it even if the primary is lost.
std::vector<ProcedureStep> Rollback::open() {
    using enum UpgradeStep;
    if (host_.journal.phase == UpgradePhase::none)
        throw Failure("this member has no upgrade to roll back",
                      "None has begun here, or its old data has been removed.");
    hosts_ = std::make_unique<UpgradeHosts>(server_, host_.journal.member, options_, plan());
    const std::vector<std::string> &all = hosts_->names();
    for (const std::string &name : all) {
        const UpgradeReply reply = hosts_->take(name, check_rollback);
        loses_commits_ = reply.has_admitted || loses_commits_;
        for (const std::string &note : reply.notes)
            warn(std::string(name).append(": ").append(note));
    }

    std::vector<Step> steps;
    const auto add = [&steps](const char *name, const std::string &text, const std::vector<std::string> &hosts,
                              const Step::Work &action) {
        const auto begun = static_cast<Stage>(steps.size() + 1);
        steps.push_back({.name = name,
                         .text = text,
                         .hosts = hosts,
                         .begun = begun,
                         .done = begun + 1,
                         .action = action,
                         .is_parallel = true});
    };
    const auto on_each = [this](UpgradeStep step) {
        return [this, step](const std::string &name) { hosts_->take(name, step); };
    };
    const std::vector<std::string> here = {host_.journal.member};
    if (loses_commits_ && !plan().copies)
        add("restore_tables", "restore the old tables from the backup repository", all, on_each(restore_tables));
    add("stop", "stop PostgreSQL " + std::to_string(plan().to), all, on_each(stop_new));
    add("start", "start PostgreSQL " + std::to_string(plan().from) + " on the old data", all, on_each(return_old));
    add("resume", "wait for a primary, and resume failover", here,
        [this](const std::string &) { hosts_->take_on_primary(resume); });
    if (loses_commits_ && plan().has_repository)
        add("backup", "take a full backup", here, [this](const std::string &) { hosts_->take_on_primary(back_up); });
    add("finish", loses_commits_ ? "record the rollback" : "remove the new data", hosts_->names_with_own_last(),
        on_each(end_rollback));
    steps.back().is_parallel = false;
    if (host_.journal.phase == UpgradePhase::rolled_back)
        stage_ = steps.back().done;
    return steps;
}

// Before the admission, a member that keeps the new version accepts no client.
void Rollback::check_other_members() const {
    for (const UpgradeMember &member : plan().members)
        if (std::ranges::count(options_.without, member.name) > 0 && answers_ping(member))
            throw Failure(member.name + " is running, so it cannot be left out", "Stop it first.");
    const std::optional<HostMember> own = find_host_member(host_.server());
    if (!own)
        return;
    for (const Member &member : own->members())
        if (member.kind == MemberKind::data && std::ranges::count(hosts_->names(), member.name) == 0 &&
            std::ranges::count(options_.without, member.name) == 0)
            throw Failure(member.name + " has not taken part in the upgrade, and has no old data",
                          "Stop it, and leave it out with --without.");
    check_left_out(own->state.configuration, hosts_->names());
}

void Rollback::prepare() {
    if (!loses_commits_ || stage_ != 0)
        return;
    if (!plan().allows_late_rollback())
        throw Failure("there is no way back: the new version has changed the tables, and the cluster had no backups",
                      "Restore a backup of your own, or copy the data to the old version with pg_dump.");
    if (!options_.accepts_data_loss && !options_.consent.dry_run)
        throw Failure("the new version has admitted clients, and a rollback loses all their commits",
                      R"(To go back anyway, run "pg_hactl upgrade --rollback --accept-data-loss".)");
    if (host_.journal.phase == UpgradePhase::installed)
        check_other_members();
}

void Rollback::announce() const {
    std::cout << (is_automatic_ ? "Rolling back" : "This returns the cluster") << " to PostgreSQL " << plan().from
              << ". " << (loses_commits_ ? "All commits since the upgrade are lost." : "No commit is lost.")
              << std::endl;
}

void Rollback::confirm() const {
    if (!is_automatic_)
        options_.consent.require("Roll the upgrade back?");
    if (!loses_commits_ || host_.journal.phase != UpgradePhase::installed)
        return;
    try {
        if (const auto own = find_host_member(host_.server()))
            cluster_lock_.emplace("upgrade --rollback", [self = *own] { return reach_primary(self).session; }).hold({});
    } catch (const Failure &failure) { // without a primary, no other command stops a server
        if (failure.sqlstate() == sqlstate::lock_not_available)
            throw;
    }
}

void Rollback::report() const {
    std::cout << "The cluster runs PostgreSQL " << plan().from << " again.\n";
    for (const std::string &name : options_.without)
        if (loses_commits_)
            std::cout << "- If " << name << " returns, move its data and state directories away, and join it again.\n"
                      << advice_to_free_port(host_.new_server());
        else if (std::ranges::count(plan().members, name, &UpgradeMember::name) > 0)
            std::cout << "- If " << name << " returns, run \"pg_hactl upgrade --rollback\" there.\n";
    if (loses_commits_)
        std::cout << "- Passwords and the cluster-wide configuration are as before the upgrade. Repeat any rotation.\n"
                  << "- To remove the data of PostgreSQL " << plan().to << ": pg_hactl upgrade cleanup"
                  << options_.repeated() << "\n";
}

} // namespace

void roll_back_upgrade(const LocalServer &server, const UpgradeOptions &options, bool is_automatic) {
    Rollback(server, options, is_automatic)
        .run({.dry_run = options.consent.dry_run, .json = options.json && !is_automatic, .shows_plan = !is_automatic});
}

} // namespace pg_ha::cli
