// SPDX-License-Identifier: PostgreSQL
//
// What the coordinating host of a restore and a member send each other. No request contains a secret or a password.
#pragma once

#include "journal.hpp"

namespace pg_ha::cli {

// The numbers are sent.
enum class MemberStep : std::uint8_t {
    check = 1,         // changes nothing
    retire = 2,        // stops the server, and sets its data and its vote aside
    archive = 3,       // archives the WAL of the old data
    follow = 4,        // copies the leader's data, and starts the server
    list_old_data = 5, // changes nothing
    remove_old_data = 6,
    claim = 7, // writes the member's journal, as retire does first
};
constexpr MemberStep last_value(MemberStep /*any*/) { return MemberStep::claim; }

struct StepRequest {
    MemberStep kind = MemberStep::check;
    std::string member; // the name of the receiver
    std::string restore_id{};
    std::string cluster{}; // the old cluster's ID; for follow, the new one's
    std::string repository_id{};
    RestoreMember leader{};
    std::string peers{};     // for pg_ha.peers
    std::uint64_t bytes = 0; // of the copy that the member must have space for

    // Of check, once the copy is complete: the OIDs of its tablespaces.
    std::vector<std::string> tablespaces{};

    // The sender's release, by which a later one can refuse it. It is empty for 1.6.
    std::string release{};

    // Of claim: it also stops the server. Release 1.6 leaves that to retire.
    bool stops = false;

    [[nodiscard]] bool only_checks() const { return kind == MemberStep::check || kind == MemberStep::list_old_data; }

    static void keys(auto &self, auto &key) {
        key.required("kind", self.kind);
        key.required("member", self.member);
        key.required("restore_id", self.restore_id);
        key.required("cluster", self.cluster);
        key.required("repository_id", self.repository_id);
        key.required("leader", self.leader);
        key.required("peers", self.peers);
        key.required("bytes", self.bytes);
        key.optional("tablespaces", self.tablespaces);
        key.optional("release", self.release);
        key.optional("stops", self.stops);
    }
};

struct StepReply {
    // Of check.
    FormerCluster cluster{};
    FormerConfig config{};
    std::vector<std::string> warnings{};

    // Of retire: the end of its WAL, as timeline and LSN.
    std::pair<std::uint32_t, std::uint64_t> end_of_wal{};

    // Of archive: no new timeline may have this number or a lower one.
    std::uint32_t newest_timeline = 0;

    std::vector<std::string> old_data{};

    // Of check: why the member could not archive its WAL.
    std::string archive_problem{};

    static void keys(auto &self, auto &key) {
        key.required("cluster", self.cluster);
        key.required("config", self.config);
        key.required("warnings", self.warnings);
        key.required("end_of_wal", self.end_of_wal);
        key.required("newest_timeline", self.newest_timeline);
        key.required("old_data", self.old_data);
        key.optional("archive_problem", self.archive_problem);
    }
};

} // namespace pg_ha::cli
