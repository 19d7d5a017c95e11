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

// These settings decide how the constants of a dump are written and read. As options of each connection, they
// override the different values that the two servers, a role or a database may have. They also lift the limits that a
// site has set for its applications, and that a large schema would exceed. A database's default role could not
// restore its schema, and a standby refuses serializable transactions.
inline constexpr const char *dump_options =
    "-c lc_monetary=C -c array_nulls=on -c transform_null_equals=off -c DateStyle=ISO -c IntervalStyle=postgres"
    " -c TimeZone=UTC -c default_transaction_read_only=off -c role=none"
    " -c default_transaction_isolation=read\\ committed"
    " -c statement_timeout=0 -c idle_session_timeout=0 -c temp_file_limit=-1";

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

// True if the version of this data directory has them, and the setting event_triggers.
bool has_login_triggers(const std::string &data);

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

// Returns the output, or throws Failure with `what` and the output's end.
std::string run_or_fail(const std::vector<std::string> &command, const std::string &what, const std::string &hint = "");

// Runs the pg_hactl of an installation for this server.
std::string run_hactl(const Installation &installation, const LocalServer &server,
                      const std::vector<std::string> &arguments);

// Stops a server that runs in this directory, whichever program has started it.
void stop_in_directory(const Installation &installation, const std::string &data, const char *mode);

} // namespace pg_ha::cli
