// SPDX-License-Identifier: PostgreSQL
//
// A member's host during a major upgrade: its journal, and its server under either version.
#pragma once

#include "cli/host/local_server.hpp"
#include "cli/procedure/journal_files.hpp"
#include "client/session.hpp"
#include "journal.hpp"
#include "member/server_data.hpp"

namespace pg_ha::cli {

JournalFiles upgrade_files_of(const LocalServer &server);

inline constexpr unsigned first_major_that_keeps_slots = 17;

class UpgradeHost {
public:
    // Reads the journal, which may be missing.
    explicit UpgradeHost(LocalServer server);

    // Fills the journal from the running old server, and stores nothing.
    void begin(const UpgradePlan &plan);

    void store() const { files.write("member", journal); }
    void enter(UpgradePhase phase);

    [[nodiscard]] LocalServer old_server() const;
    [[nodiscard]] LocalServer new_server() const;

    // The one that runs, or is to run.
    [[nodiscard]] LocalServer server() const;

    [[nodiscard]] ServerData old_data() const { return data_of("old", journal.plan.from); }
    [[nodiscard]] ServerData new_data() const { return data_of("new", journal.plan.to); }
    [[nodiscard]] std::string path(const std::string &name) const { return files.directory() + "/" + name; }

    JournalFiles files;
    UpgradeMemberJournal journal;

private:
    [[nodiscard]] ServerData data_of(const std::string &name, unsigned major) const {
        return {path(name), ".upgrade_" + std::to_string(major), major, journal.outer};
    }

    LocalServer found_;
};

// A superuser's session that the new version accepts before it admits clients. It must then read no user's table.
Conninfo upgrade_conninfo(const LocalServer &server, const std::string &database);
Session upgrade_session(const LocalServer &server, const std::string &database = "postgres");

// The first column of each row.
std::vector<std::string> first_column(Session &session, const std::string &query);

// The error of a query without the server's address, so that it is the same on all members.
std::string server_message(const Session &session, const std::exception &error);

// Those that accept connections.
std::vector<std::string> database_names(const LocalServer &server);

// For a message, the last error of PostgreSQL's programs with the lines that follow it, or else the output's end.
std::string cause_in(const std::string &output);

// Runs the pg_hactl of an installation for this server.
std::string run_hactl(const Installation &installation, const LocalServer &server,
                      const std::vector<std::string> &arguments);

} // namespace pg_ha::cli
