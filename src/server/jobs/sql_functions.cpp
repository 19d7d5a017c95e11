// SPDX-License-Identifier: PostgreSQL
//
// The SQL functions that run a subcommand of pg_hactl, and the view ha_jobs. Short work runs while the caller waits, so
// its refusal is an ERROR. Long work becomes a job (runner.cpp). No job may contain a credential, or any text of a
// user.
#include "command.hpp"
#include "config/sql_values.hpp"
#include "config/store.hpp"
#include "config/worker.hpp"
#include "os/strings.hpp"
#include "repository/repository.hpp"
#include "shared/compat.hpp"
#include "shared/errcodes.hpp"
#include "shared/invitation_mask.hpp"
#include "shared/refusal.hpp"
#include "shared/requester.hpp"
#include "store.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

PG_FUNCTION_INFO_V1(ha_rolling_restart);
PG_FUNCTION_INFO_V1(ha_backup_setup);
PG_FUNCTION_INFO_V1(ha_backup_now);
PG_FUNCTION_INFO_V1(ha_cancel_job);
PG_FUNCTION_INFO_V1(ha_doctor);
PG_FUNCTION_INFO_V1(ha_job_status);
}

#include <algorithm>

namespace pg_ha::jobs {

namespace {

using config::Arguments, config::Nullable, config::Refusal;

// Linux limits each argument of a program to 128 kB.
constexpr std::size_t argument_bytes_max = 100000;

bool is_true(FunctionCallInfo fcinfo, int number) { return !PG_ARGISNULL(number) && PG_GETARG_BOOL(number); }

// The options whose arguments are true. Those arguments begin at `first`.
std::string flags_of(FunctionCallInfo fcinfo, int first, std::initializer_list<const char *> options) {
    std::string flags;
    for (const char *option : options)
        if (is_true(fcinfo, first++))
            flags.append(" ").append(option);
    return flags;
}

std::string switchover_flags(FunctionCallInfo fcinfo, int first) {
    return flags_of(fcinfo, first, {"--end-lock-holders", "--accept-slot-loss", "--accept-unlogged-loss"});
}

[[noreturn]] void refuse(const Printed &printed) {
    constexpr std::string_view hint_label = "\nHINT:  ";
    const std::string error = error_in(printed.errors);
    const std::size_t end = error.rfind(hint_label);
    throw Refusal(error.empty() ? printed.ending.failure : error.substr(0, end), "",
                  end == std::string::npos ? "" : error.substr(end + hint_label.size()), errcode_order_refused);
}

void report(int level, std::string text) {
    guarded([&text] { make_readable(text.data()); });
    if (text = os::trim(text); !text.empty())
        config::emit(level, text);
}

// Without the signs of life, and other lines that only show progress.
std::string warnings_in(const std::string &printed) {
    constexpr std::string_view label = "WARNING:  ";
    std::string warnings;
    for (const std::string &line : os::lines_of(printed))
        if (line.starts_with(label))
            warnings.append(line, label.size()).append("\n");
        else if (line.starts_with("HINT:  ") && !warnings.empty())
            warnings.append(line).append("\n");
    return os::trim(warnings);
}

// Returns the command's output.
std::string run_or_refuse(const Arguments &words, std::string_view input = "") {
    const Printed printed = run_command(words, input);
    if (!printed.ending.failure.empty())
        refuse(printed);
    report(WARNING, warnings_in(printed.errors));
    return printed.output;
}

// Returns the ID for a new job. One job at a time needs no queue, in which a request could become outdated.
int64 reserve_job() {
    lock_jobs();
    if (const std::optional<Job> other = running_job())
        throw Refusal("job " + std::to_string(other->id) + " is still running: " + other->command, "",
                      "Wait until ha_jobs shows its end, or stop it with ha_cancel_job().", ERRCODE_OBJECT_IN_USE);
    config::require_worker();
    const std::vector<Job> jobs = stored_jobs();
    return jobs.empty() ? 1 : jobs.back().id + 1;
}

int64 start_job(const std::string &command) {
    Job job{.id = reserve_job(), .command = command, .requested_at = GetCurrentTimestamp()};
    guarded([&job] { job.requested_by = requesting_user(); });
    store_job(job);
    config::emit(NOTICE, "job " + std::to_string(job.id) + " has been requested: " + command, "",
                 "The view ha_jobs shows its progress and its result, on any member.");
    return job.id;
}

// `body` returns the ID of a new job, or 0 for a null result.
template <class Body> Datum on_primary(FunctionCallInfo fcinfo, const char *action, const Body &body) {
    config::require_cluster();
    if (RecoveryInProgress()) {
        const pg_ha::Snapshot *seen = snapshot_head();
        ereport(ERROR, (errcode(ERRCODE_READ_ONLY_SQL_TRANSACTION), errmsg("cannot %s on a standby", action),
                        hint_primary(seen)));
    }
    refuse_without_lease(action, ERROR, ERRCODE_READ_ONLY_SQL_TRANSACTION);
    PreventCommandIfReadOnly(psprintf("%s()", get_func_name(fcinfo->flinfo->fn_oid)));
    int64 id = 0;
    config::raise_on_failure([&] {
        config::require_home_database("the list of jobs");
        id = body();
    });
    fcinfo->isnull = id == 0;
    return Int64GetDatum(id);
}

int64 restart_members(FunctionCallInfo fcinfo) {
    const std::string command = "restart --rolling" + switchover_flags(fcinfo, 1);
    if (!is_true(fcinfo, 0))
        return start_job(command);
    report(NOTICE, run_or_refuse(os::split(command + " --dry-run", ' ')));
    return 0;
}

int64 take_backup(FunctionCallInfo fcinfo) {
    const std::string type = config::text_argument(fcinfo, 0).value_or("");
    if (type != "full" && type != "diff" && type != "incr")
        throw Refusal("invalid type of backup", "", "Use full, diff or incr.");
    if (repository_id(is_true(fcinfo, 1) ? Which::second : Which::first)[0] == '\0')
        throw Refusal(is_true(fcinfo, 1) ? "no second repository is set up" : "backups are not set up", "",
                      "Call ha_backup_setup() first.", ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
    return start_job("backup now --type " + type + flags_of(fcinfo, 1, {"--second"}));
}

// The positions of some parameters of ha_backup_setup().
enum SetupParameter : std::uint8_t { secrets = 1, options = 5, keep_full, second, off, dry_run = 13, end_lock_holders };

Arguments setup_arguments(FunctionCallInfo fcinfo) {
    const std::string flags = flags_of(
        fcinfo, second, {"--second", "--off", "--no-encryption", "--replace", "--take-over", "--yes", "--dry-run"});
    Arguments words = os::split("backup setup" + flags, ' ');
    const auto add = [&words](const char *option, const Nullable &value) {
        if (value && value->size() > argument_bytes_max)
            throw Refusal("an argument is too long", "", "");
        if (value)
            words.push_back(option + ("=" + *value));
    };
    int number = 0;
    for (const char *option : {"--repository", "--secrets", "--stanza", "--s3-endpoint", "--s3-region"}) {
        const Nullable value = config::text_argument(fcinfo, number);
        add(option, value && number == secrets ? "-" : value);
        number++;
    }
    for (const Nullable &option : config::text_array_argument(fcinfo, options))
        add("--option", option);
    if (!PG_ARGISNULL(keep_full))
        add("--keep-full", std::to_string(PG_GETARG_INT32(keep_full)));
    return words;
}

bool awaits_archive_mode() {
    const std::string query = "SELECT FROM " + config::extension_schema() +
                              ".ha_config_status() WHERE pending_restart"
                              " AND name OPERATOR(pg_catalog.=) 'archive_mode'";
    return !config::query_catalogs(query.c_str()).empty();
}

// The credentials reach each member in the caller's part. Only the restart is left for a job.
int64 set_up_backups(FunctionCallInfo fcinfo) {
    const bool may_restart = !is_true(fcinfo, second) && !is_true(fcinfo, off) && !is_true(fcinfo, dry_run);
    if (!is_true(fcinfo, dry_run) && IsInTransactionBlock(true))
        throw Refusal("ha_backup_setup() cannot run inside a transaction block", "A rollback would not undo it.",
                      "Send it as a statement of its own.", ERRCODE_ACTIVE_SQL_TRANSACTION);
    Arguments words = setup_arguments(fcinfo);
    if (may_restart) {
        reserve_job();
        words.emplace_back("--no-restart");
    }
    Arguments lines = os::lines_of(run_or_refuse(words, config::text_argument(fcinfo, secrets).value_or("")));
    std::erase_if(lines, [](const std::string &line) { return line.ends_with("pg_hactl restart --rolling"); });
    report(NOTICE, os::join(lines, "\n"));
    if (!may_restart || !awaits_archive_mode())
        return 0;
    return start_job("restart --rolling" + switchover_flags(fcinfo, end_lock_holders));
}

void cancel_job(int64 id) {
    lock_jobs();
    std::optional<Job> job = running_job();
    if (!job || job->id != id)
        throw Refusal("job " + std::to_string(id) + " is not running", "", "The view ha_jobs lists the jobs.",
                      ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE);
    job->state = job_cancelled;
    guarded([&job] { job->output.append("cancelled by ").append(requesting_user()).append("\n"); });
    store_job(*job);
}

// The exit status is the same for a finding as for an error.
void put_findings(FunctionCallInfo fcinfo) {
    Printed printed = run_command({"doctor", "--json"});
    if (printed.output.empty())
        refuse(printed);
    const char *literal = nullptr;
    guarded([&] {
        make_readable(printed.output.data());
        literal = quote_literal_cstr(printed.output.c_str());
    });
    const std::string json = std::string("(") + literal + "::pg_catalog.json OPERATOR(pg_catalog.->) ";
    for (const config::Fields &note :
         config::query_catalogs(("SELECT pg_catalog.json_array_elements_text" + json + "'notes')").c_str()))
        report(NOTICE, note.front());
    const std::string findings = "SELECT * FROM pg_catalog.json_to_recordset" + json +
                                 "'findings') AS f(\"check\" pg_catalog.text, member pg_catalog.text,"
                                 " problem pg_catalog.text, cure pg_catalog.text)";
    for (const config::Fields &row : config::query_catalogs(findings.c_str()))
        config::put_row(fcinfo, {row[0], row[1].empty() ? Nullable() : row[1], row[2], row[3]});
}

void put_job(FunctionCallInfo fcinfo, const Job &job) {
    const auto time = [](int64 value) {
        const char *text = nullptr;
        guarded([&] { text = timestamptz_to_str(value); }); // always ISO
        return std::string(text);
    };
    const std::string output = os::trim(job.output);
    std::string message = job.state == job_failed ? error_in(output) : "";
    if (message.empty())
        message = os::trim(output.substr(output.rfind('\n') + 1));
    if (const std::string warnings = warnings_in(output); job.state == job_done && !warnings.empty())
        message += "\nWARNING:  " + warnings;
    config::put_row(fcinfo, {std::to_string(job.id), job.command, job.state, message,
                             job.member.empty() ? Nullable() : job.member, job.requested_by, time(job.requested_at),
                             time(job.updated_at), output});
}

} // namespace

} // namespace pg_ha::jobs

Datum ha_rolling_restart(PG_FUNCTION_ARGS) {
    using namespace pg_ha::jobs;
    return on_primary(fcinfo, "start a rolling restart", [fcinfo] { return restart_members(fcinfo); });
}

Datum ha_backup_setup(PG_FUNCTION_ARGS) {
    using namespace pg_ha::jobs;
    pg_ha::mask_invitation_in_statement(); // the extended protocol has reported the text again
    return on_primary(fcinfo, "set up backups", [fcinfo] { return set_up_backups(fcinfo); });
}

Datum ha_backup_now(PG_FUNCTION_ARGS) {
    using namespace pg_ha::jobs;
    return on_primary(fcinfo, "start a backup", [fcinfo] { return take_backup(fcinfo); });
}

Datum ha_cancel_job(PG_FUNCTION_ARGS) {
    using namespace pg_ha::jobs;
    return on_primary(fcinfo, "cancel a job", [fcinfo] {
        cancel_job(PG_GETARG_INT64(0));
        return PG_GETARG_INT64(0);
    });
}

Datum ha_doctor(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    require_library(); // without the hooks, nothing has checked the caller
    InitMaterializedSRF(fcinfo, 0);
    config::raise_on_failure([fcinfo] { jobs::put_findings(fcinfo); });
    return static_cast<Datum>(0);
}

Datum ha_job_status(PG_FUNCTION_ARGS) {
    using namespace pg_ha;
    InitMaterializedSRF(fcinfo, 0);
    config::raise_on_failure([fcinfo] {
        config::require_home_database("the list of jobs");
        for (const jobs::Job &job : jobs::stored_jobs())
            jobs::put_job(fcinfo, job);
    });
    return static_cast<Datum>(0);
}
