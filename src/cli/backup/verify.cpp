// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup verify: the restore test. It must never report success for a copy that it has not checked, and must
// never leave the copy behind.
#include "record.hpp"
#include "recovery.hpp"
#include "restore_point.hpp"
#include "scratch.hpp"

#include "cli/command/command_line.hpp"
#include "cli/host/programs.hpp"
#include "cli/output/json.hpp"
#include "cli/output/progress_line.hpp"
#include "cli/output/table.hpp"
#include "os/files.hpp"
#include "os/process.hpp"

#include <cmath>
#include <iostream>

namespace pg_ha::cli {

namespace {

constexpr std::size_t report_bytes_max = 2000;

struct VerifyOptions {
    std::string data_directory;
    std::string parent;
    bool json = false;
    bool is_scheduled = false;
};

struct TestResult {
    std::string outcome = "running"; // as the operation backup_record takes it
    std::optional<Failure> failure;
    std::optional<RestorePlan> plan;
    Recovered recovered;
    std::size_t databases = 0;
    double check_seconds = 0;
    double seconds = 0;

    [[nodiscard]] double restore_time() const { return recovered.restore_seconds + recovered.replay_seconds; }

    [[nodiscard]] std::string warning() const {
        return plan && !plan->older_gap.empty() ? "WAL file " + plan->older_gap + " is missing from the archive" : "";
    }
};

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
    for (const std::string &database : databases)
        server.run_single_user("UPDATE pg_event_trigger SET evtenabled = 'D'\nDROP EXTENSION IF EXISTS amcheck CASCADE",
                               database);
    return databases.size();
}

// pg_amcheck reads only tables and B-trees. The replay may have replaced the pages that pgBackRest has found damaged.
void check_page_checksums(const PrivateServer &server) {
    const os::Ran ran =
        os::run({program_directory() + "/pg_checksums", "--check", "-D", server.data_directory()}, os::Echo::off);
    if (ran.status != 0)
        throw Failure("the restored copy has damaged pages:\n" + ran.output.substr(0, report_bytes_max),
                      "Repair them on the member that the backup was taken from. Then make a full backup.");
}

void run_amcheck(PrivateServer &server, bool shows_progress) {
    const Conninfo login = server.conninfo(server.superuser(), "template1");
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
    // Without the user's variables, such as PGHOSTADDR, pg_amcheck cannot reach another server.
    std::vector<std::string> command = {"/usr/bin/env"};
    for (char **variable = environ; *variable != nullptr; variable++)
        if (const std::string_view text = *variable; text.starts_with("PG"))
            command.insert(command.end(), {"-u", std::string(text.substr(0, text.find('=')))});
    command.insert(command.end(), {program_directory() + "/pg_amcheck", "--all", "--install-missing",
                                   "--heapallindexed", "--progress", "--maintenance-db=" + login.text()});
    const os::Ran ran = os::run(command, os::Echo::off, hear);
    report.erase(report.find_last_not_of('\n') + 1);
    if (ran.status != 0)
        throw Failure("pg_amcheck has failed on the restored copy:\n" + report,
                      "If pg_amcheck finds the same on the primary, repair it there. Then make a full backup.");
}

class RestoreTest {
public:
    explicit RestoreTest(const VerifyOptions &options)
        : options_(options), host_(find_local_server(options.data_directory)), repository_(host_repository(host_)),
          cluster_(host_.conninfo()) {}

    TestResult run() {
        member_ = cluster_.connect().name;
        try {
            const std::string parent =
                options_.parent.empty() ? host_.setting("pg_ha.backup_verify_directory").value_or("") : options_.parent;
            Scratch scratch(scratch_path(host_, parent, ".verify"));
            scratch.clear();
            record();
            test(scratch.server());
            result_.outcome = "ok";
        } catch (const ScratchInUse &) {
            throw;
        } catch (const NoDiskSpace &failure) {
            fail_with("no_space", failure);
        } catch (const Failure &failure) {
            // Without a primary, nothing has been learned about the backup.
            if (failure.status() == exit_no_primary || failure.status() == exit_unreachable)
                throw;
            fail_with("failed", failure);
        } catch (const std::exception &error) {
            fail_with("failed", Failure(error.what()));
        }
        os::leave_if_stopped();
        result_.seconds = seconds_since(start_);
        record();
        return result_;
    }

private:
    void fail_with(const char *outcome, const Failure &failure) {
        result_.outcome = outcome;
        result_.failure = failure;
    }

    void test(PrivateServer &server) {
        const bool shows_progress = !options_.is_scheduled;
        if (shows_progress)
            std::cerr << "waiting for the primary to archive a restore point\n";
        const RestorePlan &plan =
            result_.plan.emplace(plan_restore(repository_, {.point = archive_restore_point(cluster_, repository_)}));
        check_disk_space(
            plan, server.directory(),
            "Free some space, or name another file system with --directory or pg_ha.backup_verify_directory.");
        result_.recovered = recover(repository_, plan, server, {.shows_progress = shows_progress});
        const WallTime start = current_instant();
        if (plan.backup.has_page_errors)
            check_page_checksums(server);
        // The check sets hint bits, for which the server would otherwise write each page to WAL.
        server.configure({{"full_page_writes", "off"}, {"fsync", "off"}});
        result_.databases = prepare_for_check(server);
        run_amcheck(server, shows_progress);
        result_.check_seconds = seconds_since(start);
    }

    void record() {
        RunRecord run = {repository_.id, "verify", result_.outcome, member_};
        if (result_.plan)
            run.label = result_.plan->backup.label;
        if (result_.outcome != "running")
            run.seconds = result_.seconds;
        if (result_.outcome == "ok")
            run.restore_seconds = result_.restore_time();
        run.detail = result_.failure ? result_.failure->what() : result_.warning();
        record_run(cluster_, run);
    }

    const VerifyOptions &options_;
    LocalServer host_;
    Repository repository_;
    Cluster cluster_;
    std::string member_;
    WallTime start_ = current_instant();
    TestResult result_;
};

std::string seconds_text(double seconds) {
    const long tenths = std::lround(seconds * 10);
    return std::to_string(tenths / 10) + "." + std::to_string(tenths % 10) + " s";
}

Json as_json(const TestResult &result) {
    const RestorePlan plan = result.plan.value_or(RestorePlan{});
    const auto if_ok = [&](const Json &value) { return result.failure ? Json() : value; };
    return {{"outcome", result.outcome},
            {"backup", text_or_null(plan.backup.label)},
            {"seconds", result.seconds},
            {"restore_seconds", if_ok(result.restore_time())},
            {"check_seconds", if_ok(result.check_seconds)},
            {"wal_bytes", if_ok(result.recovered.wal_bytes)},
            {"databases", if_ok(result.databases)},
            {"older_gap", text_or_null(plan.older_gap)},
            {"error", text_or_null(result.failure ? result.failure->what() : "")}};
}

int run_verify(const VerifyOptions &options) {
    TestResult result;
    try {
        result = RestoreTest(options).run();
    } catch (const ScratchInUse &) {
        if (!options.is_scheduled)
            throw;
        return exit_done;
    }
    const RestorePlan plan = result.plan.value_or(RestorePlan{});
    if (!result.warning().empty())
        std::cerr << "WARNING:  " << result.warning()
                  << "\nHINT:  Times between that file and the next backup cannot be restored.\n";
    if (options.json)
        std::cout << json_line(as_json(result));
    if (result.failure)
        throw Failure(std::string("the restore test has failed: ") + result.failure->what(), result.failure->hint());
    if (!options.json)
        std::cout << "The restore test has passed. Restoring backup " << plan.backup.label << " ("
                  << format_bytes(plan.backup.database_bytes) << ") and " << format_bytes(result.recovered.wal_bytes)
                  << " of WAL took " << seconds_text(result.restore_time()) << ".\npg_amcheck has checked "
                  << result.databases << " databases in " << seconds_text(result.check_seconds) << ".\n";
    return exit_done;
}

} // namespace

Action backup_verify_command(CommandLine &line) {
    VerifyOptions options;
    line.option("pgdata,D", "DIRECTORY", options.data_directory, local_directory_help);
    line.option("directory", "PARENT", options.parent,
                "make the copy in PARENT (default: pg_ha.backup_verify_directory, or beside the data directory)");
    line.flag("json", options.json, "print the result as one JSON object");
    line.flag("scheduled", options.is_scheduled,
              "for the server's schedule: show no progress, and yield to a test "
              "that is running");
    line.parse({
        .description = "pg_hactl backup verify tests a restore on this host. It restores the newest backup into a\n"
                       "temporary directory, replays the archive up to the present, checks all databases with\n"
                       "pg_amcheck, records the result, and removes the copy.",
        .usage = {"[-D DIRECTORY] [--directory PARENT] [--json]"},
        .exit_status = "0 the test has passed, 1 it has failed or there is too little disk space,\n"
                       "2 no primary, 3 this host's server is unreachable, 4 invalid command line.",
    });
    options.data_directory = absolute_if_given(options.data_directory);
    options.parent = absolute_if_given(options.parent);
    return [options] { return run_verify(options); };
}

} // namespace pg_ha::cli
