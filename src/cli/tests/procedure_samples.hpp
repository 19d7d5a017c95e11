// SPDX-License-Identifier: PostgreSQL
//
// The values that the releases have encoded in the folders restore and upgrade of test/releases: each journal that a
// release has extended, and the requests and replies of 1.6. They must stay as they are.
#pragma once

#include "cli/restore/member_steps.hpp"
#include "cli/upgrade/journal.hpp"

namespace pg_ha::cli::samples {

inline RestoreMember leader() { return {"db1", "db1.example.com", 5432, "db1.example.com:7432", false, true}; }
inline FormerConfig config() { return {12, "work_mem = '8MB' # caf\xe9\n", "host all all ::1/128 trust\n", "m a b\n"}; }

inline FormerCluster cluster() {
    const RestoreMember witness = {"w", "fd00::3", 0, "[fd00::3]:7432", true, false};
    return {{4, 17}, {leader(), witness}, {{"synchronous", "on"}}, {{"db2", "bad disk"}}, true, 1500};
}

inline MemberJournal member_journal() {
    return {"20261227T140500", "db1", "old cluster", MemberStage::retired, {{"16400", "/space"}, {"pg_wal", "/wal"}}};
}

inline RestoreJournal restore_journal() {
    return {.id = "20261227T140500",
            .stage = RestoreStage::stopped,
            .typed_time = "10 minutes ago",
            .typed_timeline = 2,
            .time = "2026-12-27 13:55:00+00",
            .leader = "db1",
            .old_cluster = "old cluster",
            .repository_id = "repository",
            .former = cluster(),
            .config = config(),
            .newest_timeline = 5,
            .copy_timeline = 6,
            .last_timeline = 4,
            .replayed_archive = {3, 77}};
}

inline UpgradePlan upgrade_plan(bool has_backup) {
    return {.id = "20261230T040500",
            .cluster = "cluster",
            .from = 15,
            .to = 17,
            .new_bindir = "/opt/17/bin",
            .primary = "db1",
            .members = {{"db1", "db1.example.com", "5432"}, {"db2", "fd00::2", "5433"}},
            .left_out = {"db3"},
            .copies = true,
            .was_paused = true,
            .has_repository = true,
            .has_backup = has_backup,
            .timeline = 4,
            .checkpoint = std::uint64_t{5} << 32};
}

inline UpgradeLoss upgrade_loss() { return {"a subscription", "Advance it to ", ", and enable it.", 3, true, "0/60"}; }

// Each of these calls visit(file, record).
void for_each_restore_journal(auto visit) {
    for (const std::string release : {"1.2", "1.3", "1.6"})
        visit(release + "/restore/member", member_journal());
    RestoreJournal journal = restore_journal();
    visit("1.2/restore/journal", journal);
    journal.source_id = "attached";
    journal.overrides = "-c work_mem=8MB";
    journal.backup = "20261227-135000F";
    journal.lacks_last_wal = journal.is_serving = true;
    journal.next_transaction = 0x1000002f1;
    visit("1.3/restore/journal", journal);
    RestoreJournal short_journal = restore_journal();
    short_journal.last_commit = journal.last_commit = 1798379700000000;
    visit("1.5/restore/journal", short_journal);
    visit("1.6/restore/journal", journal);
}

void for_each_upgrade_journal(auto visit) {
    visit("1.3/upgrade/journal", UpgradeJournal{UpgradeStage::admitting, {}});
    visit("1.4/upgrade/journal", UpgradeJournal{UpgradeStage::admitting, {"a changed view"}});
    visit("1.6/upgrade/journal", UpgradeJournal{UpgradeStage::done, {"a changed view"}});
    UpgradeMemberJournal prepared;
    prepared.plan = upgrade_plan(false);
    prepared.member = "db2";
    prepared.phase = UpgradePhase::prepared;
    prepared.losses = {upgrade_loss()};
    visit("1.4/upgrade/member", prepared);
    UpgradeMemberJournal member = prepared;
    member.phase = UpgradePhase::rolled_back;
    member.old_bindir = "/opt/15/bin";
    member.new_bindir = "/opt/17/bin";
    member.old_directory = "/data/caf\xe9";
    member.outer = {{"16400", "/space"}, {"pg_wal", "/wal"}};
    member.has_admitted = member.has_restored = member.is_discarding = true;
    visit("1.6/upgrade/member", member);
    member.plan = upgrade_plan(true);
    member.phase = UpgradePhase::installed;
    member.losses = {};
    visit("1.3/upgrade/member", member);
}

void for_each_step_message(auto visit) {
    visit("1.6/restore/request", StepRequest{MemberStep::claim,
                                             "db2",
                                             "20261227T140500",
                                             "new cluster",
                                             "repository",
                                             leader(),
                                             "db1:7432, db2:7432",
                                             std::uint64_t{5} << 32,
                                             {"16400"}});
    visit(
        "1.6/restore/reply",
        StepReply{
            cluster(), config(), {"a warning"}, {4, 0x60001a0}, 5, {"/data.before_restore"}, "the repository is full"});
    const std::string change = R"(database "shop" uses collation "de-x-icu" in version 153.120, )"
                               "and the new installation has version 153.128";
    visit("1.6/upgrade/request", UpgradeRequest{UpgradeStep::discard, "db2", "db1", upgrade_plan(false)});
    visit("1.6/upgrade/reply", UpgradeReply{.new_collations = {change}});
    visit("1.6/upgrade/full_reply", UpgradeReply{.notes = {"a note"},
                                                 .rehearsal_seconds = 2.5,
                                                 .schema_changes = {"a changed view"},
                                                 .losses = {upgrade_loss()},
                                                 .obstacles = {{"an extension is missing", "Install it."}},
                                                 .new_collations = {change},
                                                 .kept_data = {"/data.upgrade_15"},
                                                 .has_admitted = true,
                                                 .is_unfinished = true});
}

} // namespace pg_ha::cli::samples
