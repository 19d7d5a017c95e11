// SPDX-License-Identifier: PostgreSQL
//
// What a major upgrade stores on each member, and what the hosts send each other. None of it is a secret.
//
// An upgrade keeps the cluster's ID, members, term and timeline, and the new WAL begins after the old. For witnesses
// and routers it is thus a restart of the servers. Only the system identifier changes, which keeps the versions apart.
#pragma once

#include "cli/procedure/stored_record.hpp"
#include "member/server_data.hpp"

namespace pg_ha::cli {

struct UpgradeMember {
    std::string name, host, port;

    static void keys(auto &self, auto &key) {
        key.required("name", self.name);
        key.required("host", self.host);
        key.required("port", self.port);
    }
};

// Each member has it, so that any of them can coordinate a rollback.
struct UpgradePlan {
    std::string id; // empty: there is no upgrade
    std::string cluster;
    unsigned from = 0;
    unsigned to = 0;
    std::string new_bindir; // empty: beside each member's old programs
    std::string primary;
    std::vector<UpgradeMember> members; // the data members that take part
    std::vector<std::string> left_out;
    bool copies = false;
    bool was_paused = false;
    bool has_repository = false;
    bool has_backup = true; // for a late rollback; release 1.3 does not record it

    // Of the old primary's shutdown checkpoint.
    std::uint32_t timeline = 0;
    std::uint64_t checkpoint = 0;

    [[nodiscard]] bool allows_late_rollback() const { return copies || (has_repository && has_backup); }

    static void keys(auto &self, auto &key) {
        key.required("id", self.id);
        key.required("cluster", self.cluster);
        key.required("from", self.from);
        key.required("to", self.to);
        key.required("new_bindir", self.new_bindir);
        key.required("primary", self.primary);
        key.required("members", self.members);
        key.required("left_out", self.left_out);
        key.required("copies", self.copies);
        key.required("was_paused", self.was_paused);
        key.required("has_repository", self.has_repository);
        key.optional("has_backup", self.has_backup);
        key.required("timeline", self.timeline);
        key.required("checkpoint", self.checkpoint);
    }
};

// Something that the upgrade does not carry over.
struct UpgradeLoss {
    std::string what;

    // With a replication origin, the remedy continues with that origin's position, and then with its end.
    std::string remedy, remedy_end;
    unsigned origin = 0;

    bool needs_consent = false; // by --accept-slot-loss
    std::string position = "LAST_POSITION";

    [[nodiscard]] std::string text() const {
        return what + ". " + remedy + (origin == 0 ? "" : "'" + position + "'" + remedy_end);
    }

    static void keys(auto &self, auto &key) {
        key.required("what", self.what);
        key.required("remedy", self.remedy);
        key.required("remedy_end", self.remedy_end);
        key.required("origin", self.origin);
        key.required("needs_consent", self.needs_consent);
        key.required("position", self.position);
    }
};

// A phase is stored before its work begins. The numbers are stored.
enum class UpgradePhase : std::uint8_t {
    none = 0,
    prepared = 1, // the old version serves
    stopping = 2, // its data is still in the data directory
    old_leaves = 3,
    new_arrives = 4,
    installed = 5,
    new_leaves = 6, // a rollback has begun
    old_returns = 7,
    returned = 8,    // the old version may start again
    rolled_back = 9, // only the discarded data of the new version is left
};
constexpr UpgradePhase last_value(UpgradePhase /*any*/) { return UpgradePhase::rolled_back; }

struct UpgradeMemberJournal {
    UpgradePlan plan;
    std::string member;
    UpgradePhase phase = UpgradePhase::none;
    std::string old_bindir, new_bindir;
    std::string old_directory;
    OuterDirectories outer;

    // The new version may have changed the shared files, and may have commits of clients.
    bool has_admitted = false;

    // The old version has files of its own again, from the backup repository.
    bool has_restored = false;

    // A cleanup has begun, so there is no way back.
    bool is_discarding = false;

    std::vector<UpgradeLoss> losses;

    static void keys(auto &self, auto &key) {
        key.required("plan", self.plan);
        key.required("member", self.member);
        key.required("phase", self.phase);
        key.required("old_bindir", self.old_bindir);
        key.required("new_bindir", self.new_bindir);
        key.required("old_directory", self.old_directory);
        key.required("outer", self.outer);
        key.required("has_admitted", self.has_admitted);
        key.required("has_restored", self.has_restored);
        key.required("is_discarding", self.is_discarding);
        key.optional("losses", self.losses);
    }
};

// The numbers are stored.
enum class UpgradeStage : std::uint8_t {
    none = 0,
    begun = 1,     // a repeated command rolls back, and starts over
    confirmed = 2, // the new version is ready for clients
    admitting = 3, // from here on, a repeated command continues
    serving = 4,
    analyzed = 5,
    done = 6,
};
constexpr UpgradeStage last_value(UpgradeStage /*any*/) { return UpgradeStage::done; }

// On the coordinating host.
struct UpgradeJournal {
    UpgradeStage stage = UpgradeStage::none;
    std::vector<std::string> schema_changes; // that the operator has accepted

    static void keys(auto &self, auto &key) {
        key.required("stage", self.stage);
        key.optional("schema_changes", self.schema_changes);
    }
};

inline bool is_unfinished(const UpgradeMemberJournal &member, const UpgradeJournal &coordinator) {
    const bool is_upgraded = member.phase == UpgradePhase::installed && member.has_admitted &&
                             (coordinator.stage == UpgradeStage::none || coordinator.stage >= UpgradeStage::analyzed);
    return !is_upgraded && member.phase != UpgradePhase::rolled_back;
}

// The numbers are sent.
enum class UpgradeStep : std::uint8_t {
    check = 1,
    inspect = 2,
    check_rollback = 3,
    prepare = 4,
    flush = 5,
    stop_old = 6,
    install = 7, // a standby reads the package from its standard input
    admit = 8,
    resume = 9, // this one and the next two are for the current primary
    analyze = 10,
    back_up = 11,
    restore_tables = 12,
    stop_new = 13,
    return_old = 14,
    end_rollback = 15,
    discard = 16,
};
constexpr UpgradeStep last_value(UpgradeStep /*any*/) { return UpgradeStep::discard; }

struct UpgradeRequest {
    UpgradeStep kind = UpgradeStep::check;
    std::string member; // the receiver
    std::string sender;
    UpgradePlan plan;

    // The sender's release, by which a later one can refuse it. It is empty for 1.6.
    std::string release{};

    // Without it, a member of 1.6 reports its obstacles as one error.
    bool reads_obstacles = true;

    // Such a step has a timeout. A rehearsal has none, because its time depends on the schema.
    [[nodiscard]] bool only_checks() const {
        return kind == UpgradeStep::inspect || kind == UpgradeStep::check_rollback;
    }

    static void keys(auto &self, auto &key) {
        key.required("kind", self.kind);
        key.required("member", self.member);
        key.required("sender", self.sender);
        key.required("plan", self.plan);
        key.optional("reads_obstacles", self.reads_obstacles);
        key.optional("release", self.release);
    }
};

// A reason to refuse the upgrade.
struct UpgradeObstacle {
    std::string text, hint;

    bool operator==(const UpgradeObstacle &) const = default;

    static void keys(auto &self, auto &key) {
        key.required("text", self.text);
        key.required("hint", self.hint);
    }
};

struct UpgradeReply {
    std::vector<std::string> notes{}; // warnings of a check, or tasks for the operator
    double rehearsal_seconds = 0;
    std::vector<std::string> schema_changes{};
    std::vector<UpgradeLoss> losses{};
    std::vector<UpgradeObstacle> obstacles{};
    std::vector<std::string> new_collations{}; // the versions that differ in the new installation

    // Of inspect. check_rollback reports only has_admitted, and notes.
    std::vector<std::string> kept_data{};
    bool has_admitted = false;
    bool is_unfinished = false;

    static void keys(auto &self, auto &key) {
        key.required("notes", self.notes);
        key.required("rehearsal_seconds", self.rehearsal_seconds);
        key.required("kept_data", self.kept_data);
        key.required("has_admitted", self.has_admitted);
        key.required("is_unfinished", self.is_unfinished);
        key.optional("schema_changes", self.schema_changes);
        key.optional("losses", self.losses);
        key.optional("obstacles", self.obstacles);
        key.optional("new_collations", self.new_collations);
    }
};

} // namespace pg_ha::cli
