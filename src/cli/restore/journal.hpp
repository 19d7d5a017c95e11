// SPDX-License-Identifier: PostgreSQL
//
// What a restore of the cluster stores on a host, in DATA.restore beside the data directory: the journals and the
// unfinished copies. A stage is stored only after its work is durable. No journal contains the cluster secret.
#pragma once

#include "cli/host/local_server.hpp"
#include "cli/procedure/journal_files.hpp"
#include "data_swap.hpp"

#include <chrono>
#include <cstdint>

namespace pg_ha::cli {

// In the order of a restore. The numbers are stored.
enum class MemberStage : std::uint8_t {
    none = 0,
    retiring = 1,  // the member belongs to this restore, and may still have its old data
    retired = 2,   // its old data and its vote are set aside
    copied = 3,    // its new data is complete
    installed = 4, // its new data is in the data directory
};
constexpr MemberStage last_value(MemberStage /*any*/) { return MemberStage::installed; }

// Each member's own progress.
struct MemberJournal {
    std::string restore_id;
    std::string leader; // the member on whose host the command runs
    std::string old_cluster;
    MemberStage stage = MemberStage::none;
    OuterDirectories outer;

    [[nodiscard]] bool is_unfinished() const { return stage != MemberStage::none && stage != MemberStage::installed; }

    static void keys(auto &self, auto &key) {
        key.required("restore_id", self.restore_id);
        key.required("leader", self.leader);
        key.required("old_cluster", self.old_cluster);
        key.required("stage", self.stage);
        key.required("outer", self.outer);
    }
};

enum class RestoreStage : std::uint8_t {
    none = 0,
    restoring = 1,  // nothing has been stopped
    replayed = 2,   // the copy has reached the time; nothing has been stopped
    stopping = 3,   // from here on, the restore has to be finished
    stopped = 4,    // no old member can start, and the archive has their WAL unless lacks_last_wal is set
    final_copy = 5, // the copy is complete, on a timeline that the old cluster has not used
    configured = 6, // it is the primary of the new cluster, with the former configuration
    done = 7,
};
constexpr RestoreStage last_value(RestoreStage /*any*/) { return RestoreStage::done; }

struct RestoreMember {
    std::string name, host;
    std::uint16_t port = 0;
    std::string peer; // "db1:7432"
    bool is_witness = false;
    bool is_voter = false;

    static void keys(auto &self, auto &key) {
        key.required("name", self.name);
        key.required("host", self.host);
        key.required("port", self.port);
        key.required("peer", self.peer);
        key.required("is_witness", self.is_witness);
        key.required("is_voter", self.is_voter);
    }
};

// The cluster-wide configuration, of which the restored database has an older version.
struct FormerConfig {
    std::uint64_t version = 0;
    std::string settings, hba, ident;

    static void keys(auto &self, auto &key) {
        key.required("version", self.version);
        key.required("settings", self.settings);
        key.required("hba", self.hba);
        key.required("ident", self.ident);
    }
};

// What the members' state files have, and the new cluster would lack.
struct FormerCluster {
    std::pair<std::uint32_t, std::uint64_t> version;
    std::vector<RestoreMember> members; // sorted by name
    std::map<std::string, std::string> of_ha_set;
    std::map<std::string, std::string> fences;
    bool paused = false;
    std::int64_t lease_ms = 0;

    static void keys(auto &self, auto &key) {
        key.required("version", self.version);
        key.required("members", self.members);
        key.required("of_ha_set", self.of_ha_set);
        key.required("fences", self.fences);
        key.required("paused", self.paused);
        key.required("lease_ms", self.lease_ms);
    }
};

// The progress of the whole restore, on the leader's host.
struct RestoreJournal {
    std::string id;
    RestoreStage stage = RestoreStage::none;
    std::string typed_time;
    std::uint32_t typed_timeline = 0;
    std::string time; // absolute
    std::string leader;
    std::string old_cluster;
    std::string repository_id;
    FormerCluster former;
    FormerConfig config;
    std::uint32_t newest_timeline = 0; // that the old cluster or the archive has used
    std::uint32_t copy_timeline = 0;   // 0: the copy is incomplete
    std::uint32_t last_timeline = 0;   // of the old cluster, once it has stopped

    // The timeline and segment with which the archive ended, if the replay needs whatever WAL follows. Otherwise zeros.
    std::pair<std::uint32_t, std::uint64_t> replayed_archive;

    std::string source_id{}; // of the attached repository that has the backup; empty for the cluster's
    std::string overrides{}; // with which the copy is made, as options of the command
    std::string backup{};    // from which it was made

    // The archive has refused the old cluster's last WAL. The restore is not done before it has that WAL.
    bool lacks_last_wal = false;

    // The restored cluster has all its members and settings, so a further run must leave it alone.
    bool is_serving = false;

    // The new primary's first transaction ID after those of the restore. 0: unknown.
    std::uint64_t next_transaction = 0;

    // The time of the copy's last commit, in microseconds since 1970. -1: before its backup. 0: unknown.
    std::int64_t last_commit = 0;

    [[nodiscard]] bool must_be_finished() const {
        return stage >= RestoreStage::stopping && stage != RestoreStage::done;
    }

    static void keys(auto &self, auto &key) {
        key.required("id", self.id);
        key.required("stage", self.stage);
        key.required("typed_time", self.typed_time);
        key.required("time", self.time);
        key.required("leader", self.leader);
        key.required("old_cluster", self.old_cluster);
        key.required("repository_id", self.repository_id);
        key.required("former", self.former);
        key.required("config", self.config);
        key.required("newest_timeline", self.newest_timeline);
        key.required("copy_timeline", self.copy_timeline);
        key.required("last_timeline", self.last_timeline);
        key.required("replayed_archive", self.replayed_archive);
        key.required("typed_timeline", self.typed_timeline);
        key.optional("source_id", self.source_id);
        key.optional("overrides", self.overrides);
        key.optional("backup", self.backup);
        key.optional("lacks_last_wal", self.lacks_last_wal);
        key.optional("is_serving", self.is_serving);
        key.optional("next_transaction", self.next_transaction);
        key.optional("last_commit", self.last_commit);
    }
};

JournalFiles restore_files_of(const LocalServer &server);

// Creates nothing.
std::string restore_directory(const LocalServer &server);

// Throws Failure if that directory has an operator's files.
void check_can_remove_restore_directory(const LocalServer &server);

// A missing journal has the stage none. Both throw Failure for a damaged one, and for one of a later format.
MemberJournal read_member_journal(const LocalServer &server);
RestoreJournal read_restore_journal(const LocalServer &server);

// The time since the leader's journal was written, which must exist.
std::chrono::seconds age_of_restore_journal(const LocalServer &server);

void write_journal(const LocalServer &server, const MemberJournal &journal);
void write_journal(const LocalServer &server, const RestoreJournal &journal);

} // namespace pg_ha::cli
