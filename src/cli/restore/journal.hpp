// SPDX-License-Identifier: PostgreSQL
//
// What a restore of the cluster stores on a host, in DATA.restore beside the data directory: the journals and the
// unfinished copies. A stage is stored only after its work is durable. No journal contains the cluster secret.
#pragma once

#include "cli/host/local_server.hpp"
#include "cli/output/json.hpp"
#include "data_swap.hpp"
#include "os/descriptor.hpp"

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

// Each member's own progress.
struct MemberJournal {
    std::string restore_id;
    std::string leader; // the member on whose host the command runs
    MemberStage stage = MemberStage::none;
    OuterDirectories outer;

    [[nodiscard]] bool is_unfinished() const { return stage != MemberStage::none && stage != MemberStage::installed; }
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(MemberJournal, restore_id, leader, stage, outer)

enum class RestoreStage : std::uint8_t {
    none = 0,
    restoring = 1,  // nothing has been stopped
    replayed = 2,   // the copy has reached the time; nothing has been stopped
    stopping = 3,   // from here on, the restore has to be finished
    stopped = 4,    // no old member can start, and the archive has their WAL
    final_copy = 5, // the copy is complete, on a timeline that the old cluster has not used
    configured = 6, // it is the primary of the new cluster, with the former configuration
    done = 7,
};

struct RestoreMember {
    std::string name, host;
    std::uint16_t port = 0;
    std::string peer; // "db1:7432"
    bool is_witness = false;
    bool is_voter = false;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(RestoreMember, name, host, port, peer, is_witness, is_voter)

// What the restored database lacks, or has in an older version.
struct FormerSettings {
    std::string settings, hba, ident; // the cluster-wide configuration
    std::map<std::string, std::string> of_ha_set;
    std::map<std::string, std::string> fences;
    bool paused = false;
    std::int64_t lease_ms = 0;
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(FormerSettings, settings, hba, ident, of_ha_set, fences, paused, lease_ms)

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
    std::vector<RestoreMember> members;
    FormerSettings former;
    std::uint32_t chosen_timeline = 0; // that the replay follows; 0: not chosen yet
    std::uint32_t newest_timeline = 0; // that the old cluster or the archive has used
    std::uint32_t copy_timeline = 0;   // 0: the copy is incomplete
    std::uint32_t last_timeline = 0;   // of the old cluster, once it has stopped

    // The timeline and segment with which the archive ended at the replay.
    std::pair<std::uint32_t, std::uint64_t> replayed_archive;

    [[nodiscard]] bool must_be_finished() const {
        return stage >= RestoreStage::stopping && stage != RestoreStage::done;
    }
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(RestoreJournal, id, stage, typed_time, time, leader, old_cluster, repository_id,
                                   members, former, chosen_timeline, newest_timeline, copy_timeline, last_timeline,
                                   replayed_archive, typed_timeline)

// Creates nothing. Throws Failure if the data directory is missing.
std::string restore_directory(const LocalServer &server);

// A missing journal has the stage none. Both throw Failure for a damaged one.
MemberJournal read_member_journal(const LocalServer &server);
RestoreJournal read_restore_journal(const LocalServer &server);

void write_journal(const LocalServer &server, const MemberJournal &journal);
void write_journal(const LocalServer &server, const RestoreJournal &journal);

// Held by the command on the leader's host. Throws Failure if another command holds it.
Fd lock_restore(const LocalServer &server);

// Held by each step on a member. It waits, because a step can outlive the command that has started it.
Fd lock_member_step(const LocalServer &server);

} // namespace pg_ha::cli
