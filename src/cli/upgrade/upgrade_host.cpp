// SPDX-License-Identifier: PostgreSQL
#include "upgrade_host.hpp"

#include "cli/host/host_member.hpp"
#include "client/failure.hpp"
#include "debian_move.hpp"
#include "member/upgrade_marks.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

namespace pg_ha::cli {

namespace {

// For /usr/lib/postgresql/15/bin and /usr/pgsql-15/bin.
std::string sibling_bindir(const std::string &bindir, const UpgradePlan &plan) {
    const std::string end = std::to_string(plan.from) + "/bin";
    if (!bindir.ends_with(end))
        throw Failure("could not derive the directory of the new programs from \"" + bindir + "\"",
                      "Name it with --new-bindir.");
    return bindir.substr(0, bindir.size() - end.size()) + std::to_string(plan.to) + "/bin";
}

} // namespace

JournalFiles upgrade_files_of(const LocalServer &server) {
    return {versionless_path(server), "upgrade", "docs/major-upgrade.md"};
}

UpgradeHost::UpgradeHost(LocalServer server)
    : files(upgrade_files_of(server)), journal(files.read<UpgradeMemberJournal>("member")), found_(std::move(server)) {
    if (journal.phase == UpgradePhase::none)
        files.check_has_only({"journal", "member"});
}

void UpgradeHost::begin(const UpgradePlan &plan) {
    journal.plan = plan;
    journal.old_bindir = superuser_session(found_).value("SELECT setting FROM pg_config WHERE name = 'BINDIR'");
    journal.new_bindir = plan.new_bindir.empty() ? sibling_bindir(journal.old_bindir, plan) : plan.new_bindir;
    journal.old_directory = found_.directory;
    journal.outer = outer_directories(found_.directory);
}

void UpgradeHost::enter(UpgradePhase phase) {
    journal.phase = phase;
    store();
}

// The state directory is named after the path with which the old server was started.
LocalServer UpgradeHost::old_server() const {
    LocalServer server = server_of_version(found_, journal.plan.from, {journal.old_bindir});
    server.directory = journal.old_directory;
    return server;
}

LocalServer UpgradeHost::new_server() const {
    return server_of_version(old_server(), journal.plan.to, {journal.new_bindir});
}

LocalServer UpgradeHost::server() const {
    if (journal.phase == UpgradePhase::none)
        return found_;
    return journal.phase == UpgradePhase::installed ? new_server() : old_server();
}

Conninfo upgrade_conninfo(const LocalServer &server, const std::string &database) {
    Conninfo conninfo = server.conninfo();
    conninfo.set("dbname", database);
    conninfo.set("application_name", upgrade_application_name);
    conninfo.set("options",
                 startup_options(SessionUse::dump, static_cast<int>(major_version_of(server.directory)) * 10000));
    return conninfo;
}

Session upgrade_session(const LocalServer &server, const std::string &database) {
    return Session(upgrade_conninfo(server, database));
}

std::vector<std::string> first_column(Session &session, const std::string &query) {
    const Answer answer = session.ask(query);
    std::vector<std::string> values(answer.rows());
    for (std::size_t row = 0; row < values.size(); row++)
        values[row] = answer.text(row, answer.columns().front());
    return values;
}

std::string server_message(const Session &session, const std::exception &error) {
    const std::string text = error.what();
    const std::string address = session.server() + ": ";
    return text.substr(text.starts_with(address) ? address.size() : 0);
}

// A connection names its database by the stored bytes.
std::vector<std::string> database_names(const LocalServer &server) {
    Session session = upgrade_session(server);
    session.ask("SET client_encoding = 'SQL_ASCII'");
    return first_column(session,
                        "SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY oid");
}

// The programs print the failed statement after the error, and it can have any length.
std::string cause_in(const std::string &output) {
    constexpr std::size_t cause_bytes_max = 600;
    if (output.empty())
        return "the program has ended without a message, so it may have been killed";
    const std::size_t error = output.rfind(": error: ");
    if (error == std::string::npos || output.size() < cause_bytes_max)
        return os::last_lines(output);
    const std::string rest = output.substr(output.rfind('\n', error) + 1);
    return rest.substr(0, std::min(rest.rfind('\n', cause_bytes_max), cause_bytes_max));
}

std::string run_hactl(const Installation &installation, const LocalServer &server,
                      const std::vector<std::string> &arguments) {
    os::Command command = {installation.program("pg_hactl")};
    command.add(arguments);
    if (server.debian.empty())
        command.add({"-D", server.directory});
    else
        command.environment["PGCLUSTER"] = server.debian;
    return run_or_fail(command, "\"pg_hactl " + arguments.front() + "\" has failed");
}

} // namespace pg_ha::cli
