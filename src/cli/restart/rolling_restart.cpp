// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl restart --rolling takes the steps of plan.hpp, and surveys the cluster again before each one.
//
// It must never restart a server while another is down, or continue after a server has failed to start. A server
// restarts in place for new settings. Otherwise pg_hactl runs the user's command, or prompts the user.
#include "rolling_restart.hpp"

#include "cli/cluster/command_lock.hpp"
#include "cli/cluster/connection_option.hpp"
#include "cli/cluster/logical_slots.hpp"
#include "cli/cluster/operator.hpp"
#include "cli/cluster/reason_codes.hpp"
#include "cli/cluster/rolling.hpp"
#include "cli/cluster/unlogged_tables.hpp"
#include "cli/config/change.hpp"
#include "cli/host/account.hpp"
#include "cli/output/table.hpp"
#include "client/wait.hpp"
#include "os/process.hpp"
#include "own_values.hpp"
#include "survey.hpp"

#include <algorithm>
#include <chrono>
#include <iostream>

namespace pg_ha::cli {

namespace {

using Clock = std::chrono::steady_clock;

struct RollingOptions {
    Conninfo conninfo;
    std::string command;     // for the shell, with {host}, {port} and {name}
    unsigned patience = 600; // seconds for one server to return
    bool all = false;
    SwitchoverOptions switchover{};
    bool dry_run = false;
    bool is_for_setup = false; // of backups, or for SQL; it also restarts a sole server, although its clients wait

    // An earlier run of the same job has ended with its server, which may still be restarting.
    bool is_resumed = false;
};

constexpr const char *repeat_hint = "Run the same command again afterwards: it continues where it stopped.";

// An interrupted run may have left a server in the middle of its restart.
constexpr unsigned first_survey_timeout_s = 15;

constexpr auto schema_check_timeout = std::chrono::seconds(30);

constexpr auto new_config_timeout = std::chrono::seconds(30);

constexpr auto usual_restart_time = std::chrono::seconds(5);

bool has_primary(const Survey &survey) {
    return judge(survey.view).status != exit_no_primary && survey.primary() != nullptr;
}

bool all_are_alive(const Survey &survey) {
    const Answer &members = survey.view.members;
    for (std::size_t row = 0; row < members.rows(); row++)
        if (members.text(row, "liveness") != "alive")
            return false;
    return true;
}

// Waiting does not help against these.
bool is_lasting(const Failure &failure) {
    const std::string &state = failure.sqlstate();
    return failure.status() == exit_misused || state == sqlstate::invalid_authorization ||
           state == sqlstate::invalid_password || state == sqlstate::insufficient_privilege;
}

// Including the recovery limits.
std::set<std::string> pending_on(const RollingServer &server) {
    std::set<std::string> names(server.pending.begin(), server.pending.end());
    for (std::size_t i = 0; i < recovery_parameter_names.size(); i++)
        if (server.limits.configured[i] != server.limits.running[i])
            names.insert(recovery_parameter_names[i]);
    return names;
}

// The server's pending settings whose cluster-wide value no member runs with yet.
std::vector<std::string> untried_settings(const Survey &survey, const std::string &name, const Overrides &overrides) {
    std::set<std::string> settings = pending_on(survey.server(name));
    for (const RollingServer &other : survey.servers)
        std::erase_if(settings, [&](const std::string &setting) {
            return !pending_on(other).contains(setting) && !overrides.contains({other.name, setting});
        });
    return {settings.begin(), settings.end()};
}

class RollingRestart {
public:
    explicit RollingRestart(const RollingOptions &options) : options_(options), cluster_(options.conninfo) {}
    int run();

private:
    // Returns why the survey does not satisfy the caller yet, or an empty string.
    using Obstacle = std::function<std::string(const Survey &)>;

    Survey wait_until(const Obstacle &obstacle_of, const std::function<Failure(const Failure &)> &at_timeout,
                      unsigned seconds);
    Survey first_survey();
    std::optional<Step> step_in(const Survey &survey) const;
    Survey wait_for_step();
    Survey wait_for_return(const Survey &before, const std::string &name);

    void wait_for_newest_config();
    void print_plan(const Survey &survey);
    void wait_for_schema_checks(const Survey &survey);
    bool relieve_primary(const Survey &survey);

    bool restart_in_place(const Address &address, bool lower_limits);
    void check_configuration(const Address &address);
    std::string run_command(const Address &address);
    bool stays_down(const Address &address);
    std::string restart_by_command(const Survey &before, const std::string &name);
    std::string begin(const Survey &before, const Step &step);
    [[noreturn]] void roll_back(const Survey &before, const std::string &name, const std::string &cause);
    void take(const Survey &before, const Step &step);

    const RollingOptions &options_;
    Cluster cluster_;
    CommandLock lock_{"restart", cluster_};
    std::set<std::string> forced_; // by --all, and not restarted yet
    std::set<std::string> restarted_;
    std::set<std::pair<std::string, std::string>> tried_; // each server's name, with what its restart was to renew
};

// ---- waiting ----

Survey RollingRestart::wait_until(const Obstacle &obstacle_of,
                                  const std::function<Failure(const Failure &)> &at_timeout, unsigned seconds) {
    const auto start = Clock::now(), end = start + std::chrono::seconds(seconds);
    std::string said;
    std::optional<Survey> survey;
    (void)poll_until(no_timeout, [&] {
        try {
            const std::string obstacle = obstacle_of(survey.emplace(take_survey(cluster_)));
            if (obstacle.empty())
                return true;
            throw Failure(obstacle);
        } catch (const Failure &obstacle) {
            os::leave_if_stopped();
            if (Clock::now() >= end || is_lasting(obstacle))
                throw is_lasting(obstacle) ? obstacle : at_timeout(obstacle);
            const bool may_be_restarting =
                obstacle.status() == exit_unreachable && Clock::now() - start < usual_restart_time;
            if (!may_be_restarting && std::exchange(said, obstacle.what()) != obstacle.what())
                std::cout << "  waiting: " << said << std::endl;
            return false;
        }
    });
    return std::move(survey).value();
}

Survey RollingRestart::first_survey() {
    const auto obstacle_of = [](const Survey &survey) {
        if (!has_primary(survey))
            throw Failure("there is no primary", "\"pg_hactl status\" shows what is blocking an election.",
                          exit_no_primary);
        return std::string();
    };
    return wait_until(obstacle_of, std::identity(),
                      options_.is_resumed ? options_.patience : std::min(options_.patience, first_survey_timeout_s));
}

std::optional<Step> RollingRestart::step_in(const Survey &survey) const {
    if (obstacle_in(survey.view).empty())
        return next_step(survey.servers, forced_);
    return has_primary(survey) && all_are_alive(survey) ? repair_step(survey.servers) : std::nullopt;
}

// Until the next step may begin, or the cluster is healthy and none is left. A restart or a promotion would end a base
// backup.
Survey RollingRestart::wait_for_step() {
    const auto obstacle_of = [this](const Survey &survey) -> std::string {
        if (step_in(survey)) {
            for (const auto &[name, postmaster] : survey.postmasters)
                if (postmaster.sends_base_backup)
                    return "a base backup of " + name + " is being taken";
            return "";
        }
        const std::string obstacle = obstacle_in(survey.view), behind = standby_behind_limits(survey.servers);
        return obstacle.empty() && !behind.empty() ? behind + " has not replayed the primary's lower limits" : obstacle;
    };
    const auto at_timeout = [this](const Failure &obstacle) {
        return Failure("the cluster was not ready within " + std::to_string(options_.patience) +
                           " s: " + obstacle.what(),
                       std::string("Run \"pg_hactl doctor\" to find the cause. ") + repeat_hint);
    };
    for (;;) {
        lock_.hold(std::chrono::seconds(options_.patience));
        if (Survey survey = wait_until(obstacle_of, at_timeout, options_.patience); lock_.is_held())
            return survey;
    }
}

// In a cluster that was degraded before, the next standby may be what keeps it so.
Survey RollingRestart::wait_for_return(const Survey &before, const std::string &name) {
    const auto obstacle_of = [&](const Survey &survey) -> std::string {
        const RollingServer &server = survey.server(name);
        const Postmaster &postmaster = survey.postmasters.at(name);
        if (postmaster.started == before.postmasters.at(name).started)
            return name + " has not been restarted";
        if (!server.primary && !server.streams && postmaster.failure.empty())
            return name + " does not stream";
        const bool degraded_before = !obstacle_in(before.view).empty();
        return degraded_before && has_primary(survey) ? "" : obstacle_in(survey.view);
    };
    const auto at_timeout = [&](const Failure &obstacle) {
        return Failure(
            name + " did not come back within " + std::to_string(options_.patience) + " s: " + obstacle.what(),
            std::string("The other members keep running. Check that server's log, and start it. ") + repeat_hint);
    };
    return wait_until(obstacle_of, at_timeout, options_.patience);
}

// A setting that was stored a moment ago is not pending on a member until that member has loaded it.
void RollingRestart::wait_for_newest_config() {
    std::string behind;
    if (!poll_until(new_config_timeout, [&] { return (behind = member_without_newest_config(cluster_)).empty(); }))
        throw Failure(behind + " has not loaded the cluster's newest configuration",
                      std::string("Wait until its WAL replay has caught up. ") + repeat_hint);
}

// ---- the switchover ----

void RollingRestart::print_plan(const Survey &survey) {
    for (const RollingServer &server : survey.servers) {
        const std::string changes = planned_changes(server, survey.servers);
        std::cout << server.name << (server.primary ? " (primary)" : "") << ": "
                  << (!changes.empty() ? "restart, " + changes
                      : options_.all   ? "restart"
                                       : "nothing to do")
                  << std::endl;
        const std::optional<Step> step = server.primary ? step_of_primary(survey.servers, forced_) : std::nullopt;
        if (step && step->kind == StepKind::lower_limits)
            std::cout
                << "  a lower limit needs a restart of the primary without a switchover; writes stop until it is back"
                << std::endl;
        else if (const std::string lost = step ? slots_lost_in_failover(cluster_).names : ""; !lost.empty())
            std::cout << "  replication slots that would be lost with the switchover: " << lost << std::endl;
    }
}

// A restarted standby has forgotten the defects of its schema, and the choice of the successor depends on them.
void RollingRestart::wait_for_schema_checks(const Survey &survey) {
    std::string name;
    const auto all_are_checked = [&] {
        try {
            name = unchecked_standby(cluster_, survey);
        } catch (const Failure &) { // the next survey reports a member that stays unreachable
            name = "a standby";
        }
        return name.empty();
    };
    if (!poll_until(schema_check_timeout, all_are_checked))
        std::cerr << "WARNING:  " << name << " has not finished its schema check, so it may lack files or sort text "
                  << "differently\nHINT:  Run \"pg_hactl status\" after the restart." << std::endl;
}

// Returns false if the primary needs its higher limits to follow a standby. Its shutdown then causes the switchover.
bool RollingRestart::relieve_primary(const Survey &survey) {
    if (!options_.switchover.accepts_slot_loss)
        require_slot_copies(cluster_, "To keep them, run \"pg_hactl pause\", restart the primary yourself, and run "
                                      "\"pg_hactl resume\" when it is the primary again. "
                                      "To give them up, add --accept-slot-loss.");
    try {
        switch_over(cluster_, successor_for_older_primary(cluster_, survey), options_.switchover,
                    options_.is_for_setup ? "cannot_archive" : "");
    } catch (const Failure &failure) {
        const Answer members = failure.sqlstate() == sqlstate::order_refused ? look(cluster_).members : Answer{{}, {}};
        for (std::size_t row = 0; row < members.rows(); row++)
            if (members.is_true(row, "is_primary") && has_reason(members, row, Reason::lower_limits))
                return false;
        throw;
    }
    return true;
}

// ---- one restart ----

// False if the role may not do that. The restart may end the session before its answer has left.
bool RollingRestart::restart_in_place(const Address &address, bool lower_limits) {
    Connection member = cluster_.connect(address);
    bool is_sent = false;
    try {
        cluster_.call(member, "checkpoint"); // shortens the shutdown
        if (options_.switchover.accepts_slot_loss)
            member.session.ask("SET pg_ha.refuse_slot_loss = off");
        std::cout << "restarting " << address.name << " in place" << (lower_limits ? ", as the primary" : "")
                  << std::endl;
        is_sent = true;
        cluster_.call(member, "restart", {lower_limits ? "true" : "false"});
    } catch (const Failure &failure) {
        if (failure.sqlstate() == sqlstate::insufficient_privilege && !lower_limits)
            return false;
        if (!is_sent || (failure.status() != exit_unreachable && failure.sqlstate() != sqlstate::admin_shutdown))
            throw Failure(address.name + " was not restarted: " + failure.what(), failure.hint(), failure.status());
    }
    return true;
}

void RollingRestart::check_configuration(const Address &address) {
    Connection member = cluster_.connect(address);
    try {
        cluster_.call(member, "config_check");
    } catch (const Failure &failure) {
        throw Failure(address.name + " was not restarted: " + failure.what(), failure.hint(), failure.status());
    }
}

// Returns the command's last output if it has failed, and otherwise an empty string.
std::string RollingRestart::run_command(const Address &address) {
    const std::string command = fill_in(options_.command, address.name, address.host, address.port);
    std::cout << "restarting " << address.name << ": " << command << std::endl;
    const os::Ran ran = run_as_caller(command, std::chrono::seconds(options_.patience));
    const std::string output = os::last_lines(ran.output);
    return ran.status == 0 ? "" : output.empty() ? "it printed nothing" : output;
}

// True if no postmaster listens there until the timeout.
bool RollingRestart::stays_down(const Address &address) {
    const auto is_down = [&] {
        try {
            start_time_of(cluster_, address);
            return false;
        } catch (const Failure &failure) {
            return failure.sqlstate() == sqlstate::unable_to_connect;
        }
    };
    return !poll_until(std::chrono::seconds(options_.patience), std::not_fn(is_down));
}

// A postmaster that fails with the cluster's new settings restores the previous ones, so a second start can succeed.
// Returns why the first one failed, or an empty string.
std::string RollingRestart::restart_by_command(const Survey &before, const std::string &name) {
    const Postmaster &old = before.postmasters.at(name);
    std::string failure = run_command(old.address);
    const bool may_fall_back = !pending_on(before.server(name)).empty();
    if (failure.empty() && !(may_fall_back && stays_down(old.address)))
        return "";
    if (failure.empty()) // pg_ctl of PostgreSQL 18 succeeds if a standby exits during its start
        failure = "the command has succeeded, but the server is not running";
    std::optional<std::string> started; // absent: it is down
    try {
        started = start_time_of(cluster_, old.address);
    } catch (const Failure &) {
        os::leave_if_stopped();
    }
    if (started == old.started || !may_fall_back || (!started && !run_command(old.address).empty()))
        throw Failure("the command for " + name + " failed: " + failure,
                      "The other members keep running. Check that this server runs. " + std::string(repeat_hint));
    return failure;
}

// Returns why the --command failed at first, or an empty string.
std::string RollingRestart::begin(const Survey &before, const Step &step) {
    const RollingServer &server = before.server(step.name);
    const Address &address = before.postmasters.at(step.name).address;
    const bool lowers = step.kind == StepKind::lower_limits;
    const bool only_settings = server.outdated.empty() && !forced_.contains(step.name);
    if ((lowers || (only_settings && options_.command.empty())) && restart_in_place(address, lowers))
        return "";
    check_configuration(address);
    if (!options_.command.empty())
        return restart_by_command(before, step.name);
    std::cout << "restart " << step.name << " now, on host " << address.host << std::endl;
    if (restarted_.empty())
        std::cout << "  HINT:  A restart in place applies only settings, and needs the role ha_operator. "
                     "To have this done for you, add --command 'ssh {host} systemctl restart UNIT'."
                  << std::endl;
    return "";
}

// Only a change that no member runs with is taken back. If another member has started with it, the cause is on this
// host.
void RollingRestart::roll_back(const Survey &before, const std::string &name, const std::string &cause) {
    std::string hint =
        "Correct the settings on " + name + ", or its next ordinary start fails the same way. " + repeat_hint;
    try {
        const std::vector<std::string> names = untried_settings(before, name, config_overrides(cluster_));
        if (!names.empty() &&
            roll_back_settings(cluster_, names, before.postmasters.at(before.primary()->name).started))
            hint =
                "The change of the cluster's configuration has been rolled back; \"pg_hactl config history\" shows it.";
    } catch (const Failure &failure) {
        os::leave_if_stopped();
        std::cerr << "WARNING:  could not roll back the cluster's configuration: " << failure.what() << std::endl;
        hint = "If \"pg_hactl config\" made the change, revert it with \"pg_hactl config undo\". Otherwise correct "
               "the files on " +
               name + ".";
    }
    throw Failure(name + " did not start with the new settings, and runs with the previous ones: " + cause, hint);
}

void RollingRestart::take(const Survey &before, const Step &step) {
    const RollingServer &old = before.server(step.name);
    const bool lowers = step.kind == StepKind::lower_limits;
    if (const std::string changes = due_changes(old, before.servers);
        !lowers && !tried_.emplace(step.name, changes).second)
        throw Failure(step.name + " was restarted and still has " + changes, "See that server's log.");
    const auto begun = Clock::now();
    const std::string command_failure = begin(before, step);
    Survey after = wait_for_return(before, step.name);
    if (!command_failure.empty()) { // the new settings are pending again only once it has fetched them again
        wait_for_config(cluster_);
        after = wait_for_return(before, step.name);
    }
    const RollingServer &server = after.server(step.name);
    if (const std::string &failure = after.postmasters.at(step.name).failure; !failure.empty())
        roll_back(before, step.name, failure);
    if (!command_failure.empty() && server.pending == old.pending && !due_changes(server, after.servers).empty())
        roll_back(before, step.name, command_failure);
    if (lowers && (!server.primary || server.limits.running != old.limits.configured))
        throw Failure(step.name + " did not return as the primary with the lower limits",
                      std::string("The standbys wait 30 s for it. \"pg_hactl events\" shows what happened. ") +
                          repeat_hint);
    forced_.erase(step.name);
    restarted_.insert(step.name);
    std::cout << "  " << step.name << (server.primary ? " is the primary again after " : " is back in service after ")
              << format_seconds(std::chrono::duration<double>(Clock::now() - begun).count(), 1) << std::endl;
}

int RollingRestart::run() {
    first_survey();
    if (!options_.dry_run)
        lock_.hold(std::chrono::seconds(options_.patience));
    wait_for_newest_config();
    Survey survey = first_survey();
    if (options_.is_resumed && survey.servers.size() > 1)
        survey = wait_for_step();
    for (const RollingServer &server : survey.servers)
        if (options_.all)
            forced_.insert(server.name);
    refuse_unequal_limits(survey.servers);
    print_plan(survey);
    if (!next_step(survey.servers, forced_) && standby_behind_limits(survey.servers).empty()) {
        require_configured_limits(survey.servers);
        std::cout << (options_.is_resumed ? "done: all restarts are complete" : "no server had to be restarted")
                  << std::endl;
        return exit_done;
    }
    if (step_of_primary(survey.servers, forced_)) {
        Connection named = cluster_.connect();
        // A sole server starts as the primary, and so keeps the rows.
        if (!options_.dry_run && !options_.switchover.accepts_unlogged_loss && survey.servers.size() > 1)
            require_no_unlogged_rows(named.session);
        warn_of_unlogged_tables(named.session);
    }
    if (options_.is_for_setup && survey.servers.size() == 1) {
        take(survey, {StepKind::restart, survey.servers.front().name});
        return exit_done;
    }
    if (!can_ever_switch_over(survey.view))
        throw Failure("no server could take over from the primary: that requires three voters",
                      "Restart each standby yourself, wait until \"pg_hactl status\" shows that it streams, and "
                      "restart the primary last. "
                      "Writes stop until it is back. To lower a limit, begin with SELECT ha_restart(lower_limits => "
                      "true) on the primary.");
    const std::optional<Step> last = step_of_primary(survey.servers, forced_);
    const OwnValues own = last && last->kind == StepKind::restart ? warn_of_own_values(cluster_, survey) : OwnValues{};
    if (options_.dry_run)
        return exit_done;
    bool awaits_checks = true;
    for (survey = wait_for_step(); const std::optional<Step> step = step_in(survey); survey = wait_for_step()) {
        refuse_unequal_limits(survey.servers);
        const bool switches_over = step->kind != StepKind::lower_limits && survey.server(step->name).primary;
        if (switches_over && awaits_checks) {
            wait_for_schema_checks(survey);
            awaits_checks = false; // the next survey shows what they have found
        } else if (!switches_over || !relieve_primary(survey)) {
            take(survey, *step);
        }
    }
    const std::string left_behind = values_left_behind(cluster_, survey, own);
    std::cout << "done: " << restarted_.size() << " restarted" << left_behind << std::endl;
    require_configured_limits(survey.servers);
    return exit_done;
}

} // namespace

int restart_pending_servers(const Conninfo &conninfo, const SwitchoverOptions &switchover) {
    RollingOptions options;
    options.switchover = switchover;
    options.conninfo = conninfo;
    options.is_for_setup = true;
    return RollingRestart(options).run();
}

Action restart_job_command(CommandLine &line) {
    RollingOptions rolling;
    line.flag("rolling", rolling.is_for_setup, "restart one server at a time, or a sole server");
    rolling.switchover.declare_for_restart(line);
    line.flag("dry-run", rolling.dry_run, "only show what would be done");
    line.flag("resumed", rolling.is_resumed, "continue after a restart or a change of the primary");
    line.parse({.description = "The primary runs this command for ha_rolling_restart() and ha_backup_setup().",
                .usage = {"--rolling [--resumed] [OPTION]..."},
                .exit_status = "As for pg_hactl restart."});
    return [rolling] { return RollingRestart(rolling).run(); };
}

Action restart_command(CommandLine &line) {
    RollingOptions rolling;
    bool is_rolling = false;
    line.flag("rolling", is_rolling, "restart one server at a time (required)");
    std::string conninfo;
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.option("command", "COMMAND", rolling.command,
                "shell command that restarts one server; {host}, {port} and {name} are replaced (default: restart in "
                "place for settings, otherwise prompt)");
    line.flag("all", rolling.all, "also restart servers that have no pending restart");
    rolling.switchover.declare_for_restart(line);
    line.option("patience", "SECONDS", rolling.patience, "timeout for each server to return (default: 600)");
    line.flag("dry-run", rolling.dry_run, "only show what would be done");
    line.parse({
        .description = "pg_hactl restart --rolling restarts the servers that need it after a change of settings or a\n"
                       "package update. It restarts the standbys one at a time, switches over, and restarts the old\n"
                       "primary. To lower a limit such as max_connections, it restarts the primary first. It stops\n"
                       "if a server does not return; run it again to continue.",
        .usage = {"--rolling [-d CONNINFO]", "--rolling --command 'ssh {host} systemctl restart postgresql@15-main'"},
        .exit_status = "0 success, 1 failed, 2 no primary, 3 a server is unreachable,\n"
                       "4 invalid command line.",
    });
    if (!is_rolling)
        line.misuse("--rolling is missing");
    rolling.conninfo = Conninfo(conninfo);
    return [rolling] { return RollingRestart(rolling).run(); };
}

} // namespace pg_ha::cli
