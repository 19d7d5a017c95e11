// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl backup verify: the restore test. It must never report success for a copy that it has not checked, and must
// never leave the copy behind.
#include "data_check.hpp"
#include "record.hpp"
#include "restore_point.hpp"
#include "scratch.hpp"

#include "cli/command/command_line.hpp"
#include "cli/output/json.hpp"
#include "os/process.hpp"
#include "second_option.hpp"

#include <iostream>

namespace pg_ha::cli {

namespace {

struct VerifyOptions {
    std::string data_directory;
    std::string parent;
    bool json = false;
    bool is_scheduled = false;
    SecondOption second;
};

struct TestResult {
    std::string outcome = "running"; // as the operation backup_record takes it
    std::optional<Failure> failure;
    std::optional<RestorePlan> plan;
    Recovered recovered;
    CheckedData checked;
    double seconds = 0;

    [[nodiscard]] std::string warning() const {
        return plan && !plan->older_gap.empty() ? "WAL file " + plan->older_gap + " is missing from the archive" : "";
    }
};

class RestoreTest {
public:
    explicit RestoreTest(const VerifyOptions &options)
        : options_(options), host_(find_local_server(options.data_directory)),
          repository_(host_repository(host_, options.second.which())), cluster_(host_.conninfo(), Cluster::Sql::any) {}

    TestResult run() {
        member_ = cluster_.connect().name;
        try {
            const std::string parent =
                options_.parent.empty() ? host_.setting("pg_ha.backup_verify_directory").value_or("") : options_.parent;
            // A test that hangs on the second repository must not hold the directory of the first one's tests.
            Scratch scratch(scratch_path(host_, parent, options_.second.is_given ? ".verify_second" : ".verify"));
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
        result_.recovered = recover(repository_, plan, server, {.shows_progress = shows_progress, .host = &host_});
        result_.checked = check_data(server, plan.backup, shows_progress);
    }

    void record() {
        RunRecord run = {repository_.id, "verify", result_.outcome, member_};
        if (result_.plan)
            run.label = result_.plan->backup.label;
        if (result_.outcome != "running")
            run.seconds = result_.seconds;
        if (result_.outcome == "ok")
            run.restore_seconds = result_.recovered.seconds();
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

Json as_json(const TestResult &result) {
    const RestorePlan plan = result.plan.value_or(RestorePlan{});
    const auto if_ok = [&](const Json &value) { return result.failure ? Json() : value; };
    return {{"outcome", result.outcome},
            {"backup", text_or_null(plan.backup.label)},
            {"seconds", result.seconds},
            {"restore_seconds", if_ok(result.recovered.seconds())},
            {"check_seconds", if_ok(result.checked.seconds)},
            {"wal_bytes", if_ok(result.recovered.wal_bytes)},
            {"databases", if_ok(result.checked.databases)},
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
    if (!result.warning().empty())
        std::cerr << "WARNING:  " << result.warning()
                  << "\nHINT:  Times between that file and the next backup cannot be restored.\n";
    if (options.json)
        std::cout << json_line(result.recovered.summary.added_to(as_json(result)));
    if (result.failure)
        throw Failure(std::string("the restore test has failed: ") + result.failure->what(), result.failure->hint());
    if (!options.json)
        std::cout << "The restore test has passed. " << describe_test(result.recovered, result.checked);
    return exit_done;
}

} // namespace

Action backup_verify_command(CommandLine &line) {
    VerifyOptions options;
    line.option("pgdata,D", "DIRECTORY", options.data_directory, local_directory_help);
    options.second.declare(line);
    line.option("directory", "PARENT", options.parent,
                "make the copy in PARENT (default: pg_ha.backup_verify_directory, or beside the data directory)");
    line.flag("json", options.json, "print the result as one JSON object");
    line.flag("scheduled", options.is_scheduled,
              "for the server's schedule: show no progress, and yield to a test "
              "that is running");
    line.parse({
        .description = "pg_hactl backup verify tests a restore on this host. It restores the newest backup into a\n"
                       "temporary directory, replays the archive up to the present, checks the tables and B-tree\n"
                       "indexes with pg_amcheck, records the result, and removes the copy.",
        .usage = {"[-D DIRECTORY] [--second] [--directory PARENT] [--json]"},
        .exit_status = "0 the test has passed, 1 it has failed or there is too little disk space,\n"
                       "2 no primary, 3 this host's server is unreachable, 4 invalid command line.",
    });
    options.data_directory = absolute_if_given(options.data_directory);
    options.parent = absolute_if_given(options.parent);
    return with_hints_for(options.second.which(), [options] { return run_verify(options); });
}

} // namespace pg_ha::cli
