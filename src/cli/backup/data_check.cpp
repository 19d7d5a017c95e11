// SPDX-License-Identifier: PostgreSQL
#include "data_check.hpp"

#include "cli/output/progress_line.hpp"
#include "cli/output/table.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

namespace pg_ha::cli {

namespace {

constexpr std::size_t report_bytes_max = 2000;

// Such a function may depend on the application's time zone or search_path. So only the index's structure is checked,
// and pg_amcheck, which would compare it with its table, skips it as invalid.
const std::string calls_users_function =
    " WHERE indisvalid AND indexrelid IN (SELECT objid FROM pg_depend JOIN pg_class c ON c.oid = objid"
    " WHERE classid = 'pg_class'::regclass AND refclassid IN ('pg_proc'::regclass, 'pg_operator'::regclass)"
    " AND relkind = 'i' AND relpersistence <> 't' AND relam = 403)";

// The restored catalogs must neither run code in pg_amcheck's sessions, nor make them fail or wait.
std::size_t prepare_for_check(PrivateServer &server) {
    const std::string prepared = server.data_directory() + "/pg_twophase/";
    for (const std::string &transaction : os::entries(prepared))
        os::remove_tree(prepared + transaction);
    server.run_single_user("DELETE FROM pg_db_role_setting\n"
                           "UPDATE pg_database SET datallowconn = true WHERE datname <> 'template0'");
    const std::vector<std::string> databases =
        server.query_names("SELECT datname AS name FROM pg_database WHERE datallowconn AND datconnlimit <> -2");
    // pg_amcheck installs the current amcheck, but does not update an older one.
    const std::string script =
        "UPDATE pg_event_trigger SET evtenabled = 'D'\nDROP EXTENSION IF EXISTS amcheck CASCADE\n"
        "CREATE EXTENSION amcheck SCHEMA pg_catalog\n"
        "CREATE TEMP TABLE checked AS SELECT count(bt_index_check(indexrelid)) FROM pg_index" +
        calls_users_function + "\nUPDATE pg_index SET indisvalid = false" + calls_users_function;
    for (const std::string &database : databases)
        server.run_single_user(script, database);
    return databases.size();
}

// pg_amcheck reads only tables and B-trees. The replay may have replaced the pages that pgBackRest has found damaged.
void check_page_checksums(const PrivateServer &server) {
    const os::Ran ran = os::run(server.command("pg_checksums", {"--check", server.data_directory()}), os::Echo::off);
    if (ran.status != 0)
        throw Failure("the restored copy has damaged pages:\n" + ran.output.substr(0, report_bytes_max),
                      "Repair them on the member that the backup was taken from. Then make a full backup.");
}

void run_amcheck(PrivateServer &server, bool shows_progress) {
    const Conninfo login = server.conninfo(server.superuser(), "postgres");
    server.start();
    server.wait_until_ready();
    ProgressLine progress("checking tables and indexes", shows_progress);
    std::string report;
    const auto hear = [&](const std::string &line) {
        // A line of progress ends with the share of pages: "3/8 relations (37%), 12/90 pages (13%)".
        const std::size_t open = line.rfind('(');
        if (open != std::string::npos && line.find("%)", open) != std::string::npos)
            progress.show(std::strtoul(&line[open + 1], nullptr, 10));
        else if (report.size() < report_bytes_max)
            report += line;
        return os::Heard::progress;
    };
    const os::Command command = server.command("pg_amcheck", {"--all", "--install-missing", "--heapallindexed",
                                                              "--progress", "--maintenance-db=" + login.text()});
    const os::Ran ran = os::run(command, os::Echo::off, hear);
    report.erase(report.find_last_not_of('\n') + 1);
    if (ran.status != 0)
        throw Failure("pg_amcheck has failed on the restored copy:\n" + report,
                      "If pg_amcheck finds the same on the primary, repair it there. Then make a full backup.");
}

} // namespace

CheckedData check_data(PrivateServer &server, const Backup &backup, bool shows_progress) {
    const WallTime start = current_instant();
    if (backup.has_page_errors)
        check_page_checksums(server);
    // The check sets hint bits, for which the server would otherwise write each page to WAL.
    server.configure({{"full_page_writes", "off"}, {"fsync", "off"}});
    const std::size_t databases = prepare_for_check(server);
    run_amcheck(server, shows_progress);
    return {databases, seconds_since(start)};
}

std::string describe_test(const Recovered &recovered, const CheckedData &checked) {
    return "Restoring backup " + recovered.backup.label + " (" + format_bytes(recovered.backup.database_bytes) +
           ") and " + format_bytes(recovered.wal_bytes) + " of WAL took " + format_seconds(recovered.seconds(), 1) +
           ".\npg_amcheck has checked " + std::to_string(checked.databases) + " databases in " +
           format_seconds(checked.seconds, 1) + ".\n" + recovered.summary.text();
}

} // namespace pg_ha::cli
