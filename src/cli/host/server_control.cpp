// SPDX-License-Identifier: PostgreSQL
#include "server_control.hpp"

#include "account.hpp"
#include "client/wait.hpp"
#include "driver/repository_file.hpp"
#include "host_member.hpp"
#include "member/running.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"

#include <csignal>
#include <filesystem>
#include <iostream>
#include <sstream>
#include <sys/wait.h>

namespace pg_ha::cli {

namespace {

constexpr std::chrono::minutes stalled_start_timeout{10};
constexpr std::chrono::hours stop_timeout{1};
constexpr std::chrono::seconds exit_timeout{10};

Failure control_failure(const LocalServer &server, const std::string &action, const std::string &output = "") {
    const std::string end = end_of_log(server);
    return Failure("could not " + action + " " + server.name() + ":\n" + os::last_lines(end.empty() ? output : end),
                   "These are the last lines of \"" + server.log_file() + "\".");
}

os::Command control_command(const LocalServer &server, const std::string &action) {
    if (const std::size_t slash = server.debian.find('/'); !server.debian.empty())
        return {{"/usr/bin/pg_ctlcluster", server.debian.substr(0, slash), server.debian.substr(slash + 1), action},
                environment_for(Child::member_server)};
    os::Command command = server.installation.command(
        Child::member_server, "pg_ctl", {"-D", server.directory, "-l", server.log_file(), "-w", "-m", "fast", action});
    // A site's own archive_command may need them.
    if (action == "start" && !server.setting(repository_setting).value_or("").empty())
        remove_pgbackrest_variables(command.environment);
    return command;
}

// Errors from before the start of the logging collector are only in the journal. A plain stop would also stop the
// units that require this one, such as an application's, and the start would not bring them back.
void control_unit(const LocalServer &server, const std::string &action) {
    const os::Ran bound = systemctl({"show", "--value", "--property=BoundBy", server.unit()});
    if (action == "stop" && bound.status == 0 && bound.output.size() > 1)
        std::cerr << "WARNING:  units with BindsTo= stop with the server. Start them again afterwards: " + bound.output;
    const char *mode = action == "stop" ? "--job-mode=ignore-requirements" : "--job-mode=replace";
    if (const os::Ran ran = systemctl({action, mode, server.unit()}); ran.status != 0)
        throw Failure("could not " + action + " " + server.name() + ": " + os::last_lines(ran.output),
                      "See \"journalctl -u " + server.unit() + "\" and \"" + server.log_file() + "\".");
}

void control(const LocalServer &server, const std::string &action) {
    (void)std::signal(SIGHUP, SIG_IGN);
    if (action != "stop")
        keep_port_from_environment(server);
    if (server.pgdg != 0 ? action != "reload" : action == "stop" && !server.unit().empty() && os::is_root()) {
        control_unit(server, action);
        if (action == "start" || !is_running(server)) // or else it was not started by its unit
            return;
    }
    const os::Command command = control_command(server, action);
    std::optional<AsRoot> root;
    if (!server.debian.empty())
        root.emplace();
    if (const os::Ran ran = os::run(command, os::Echo::off); ran.status != 0)
        throw control_failure(server, action, ran.output);
}

// The tools wait only until postmaster.pid is gone. The postmaster holds pg_ha's lock until it has exited, and a start
// would take it for a running server.
void wait_for_exit(const LocalServer &server) {
    (void)poll_until(exit_timeout, [&] {
        return os::exists(server.directory + "/postmaster.pid") || !member_runs(server.directory);
    });
}

// The tools give up after a minute, which a large server's last checkpoint can exceed.
void shut_down(const LocalServer &server) try {
    if (has_postmaster(server) || !server.unit().empty())
        control(server, "stop");
    wait_for_exit(server);
} catch (const Failure &) {
    (void)poll_until(stop_timeout,
                     [&] { return read_lock_file(server.directory).status != "stopping" || !has_postmaster(server); });
    wait_for_exit(server);
    if (has_postmaster(server))
        throw;
}

void add_open_files(const std::string &process, std::set<std::string> &files) {
    std::error_code ended;
    for (std::filesystem::directory_iterator file("/proc/" + process + "/fd", ended), end; file != end;
         file.increment(ended))
        if (const std::string path = std::filesystem::read_symlink(*file, ended); path.starts_with('/'))
            files.insert(path);
    std::istringstream children(os::read_text("/proc/" + process + "/task/" + process + "/children"));
    for (std::string child; children >> child;)
        add_open_files(child, files);
}

// WAL replay, the flush before it and a rejoin all advance by opening further files.
void wait_for_startup(const LocalServer &server) {
    const std::string process = read_lock_file(server.directory).process;
    std::set<std::string> files;
    auto advanced = std::chrono::steady_clock::now();
    (void)poll_until(no_timeout, [&] {
        const LockFile lock = read_lock_file(server.directory);
        if (lock.process != process || !os::exists("/proc/" + process + "/cwd"))
            throw control_failure(server, "start");
        if (lock.status == "ready" || lock.status == "standby")
            return true;
        if (files.empty())
            std::cout << "  waiting until " << server.name() << " has finished its recovery" << std::endl;
        const std::size_t known = files.size();
        add_open_files(process, files);
        if (files.size() > known)
            advanced = std::chrono::steady_clock::now();
        if (std::chrono::steady_clock::now() - advanced > stalled_start_timeout)
            throw Failure(server.name() + " runs, but its recovery has not advanced for 10 minutes",
                          "\"" + server.log_file() + "\" may show what it waits for. Then run the same command again.");
        return false;
    });
}

// Ctrl-C also ends a program that `work` runs, which then looks like a failure.
void run_interruptible(const std::function<void()> &work) try { work(); } catch (const Failure &) {
    os::leave_if_stopped();
    throw;
}

// Returns a line to add to the error message.
std::string recover_from(const Outage &outage, const LocalServer &server, bool was_running) {
    std::string stopped = "\n" + server.name() + " may still be stopped";
    try {
        os::forget_stop();
        shut_down(server); // an interrupted stop may still be in progress
        if (!outage.undo() || !was_running)
            return "\n" + server.name() + " is stopped";
        start_server(server);
        return "\nThe changes have been undone, and " + server.name() + " runs again";
    } catch (const os::Stopped &) {
        return stopped;
    } catch (const std::exception &error) {
        return std::string("\nNot all changes could be undone: ") + error.what() + stopped;
    }
}

} // namespace

void stop_server(const CheckedHost &host, StopPermit /*permit*/, const Outage &outage) {
    const LocalServer &server = host.server();
    if (outage.is_dry_run)
        return outage.work();
    const bool was_running = has_postmaster(server);
    bool is_starting = false;
    const auto run = [&] {
        shut_down(server);
        outage.work();
        is_starting = outage.ends_with_start;
        if (is_starting)
            start_server(server);
    };
    if (!outage.undo)
        return run();
    try {
        run_interruptible(run);
    } catch (const Failure &failure) {
        throw Failure(failure.what() + recover_from(outage, server, was_running), failure.hint(), failure.status(),
                      failure.sqlstate());
    } catch (const std::exception &error) {
        throw Failure(error.what() + recover_from(outage, server, was_running));
    } catch (const os::Stopped &) {
        if (!is_starting) {
            std::cerr << recover_from(outage, server, was_running) << ". Run the same command again.\n";
            throw;
        }
        // The server may have used its new settings, and pg_ctl has passed Ctrl-C on to it.
        os::forget_stop();
        shut_down(server);
        start_server(server);
        std::cerr << server.name() << " runs with its new settings. Run the same command again.\n";
        throw;
    }
}

void start_server(const LocalServer &server) {
    try {
        if (!has_postmaster(server))
            control(server, "start");
    } catch (const Failure &) {
        if (!has_postmaster(server)) // or else only the tool has given up
            throw;
    }
    if (has_postmaster(server))
        wait_for_startup(server);
}

void start_without_delay(const LocalServer &server) {
    if (server.debian.empty())
        return start_server(server);
    os::Command command = control_command(server, "start");
    command.words.insert(command.words.begin(), {"/bin/sh", "-c", "\"$@\" >/dev/null 2>&1 &", "sh"});
    if (!server.unit().empty())
        command = {"/usr/bin/systemctl", "start", "--no-block", server.unit()};
    {
        const AsRoot root;
        run_or_fail(command, "could not start " + server.name());
    }
    if (!poll_until(std::chrono::seconds(20), [&] { return read_lock_file(server.directory).status == "ready"; }))
        wait_for_startup(server);
}

void reload_server(const LocalServer &server) { control(server, "reload"); }

// After a reboot, the process ID in the lock file may belong to another program.
void stop_in_directory(const Installation &installation, const std::string &data, const char *mode) {
    const auto runs = [&data] {
        std::error_code missing;
        return std::filesystem::equivalent("/proc/" + read_lock_file(data).process + "/cwd", data, missing);
    };
    if (!runs())
        return;
    const os::Ran ran = os::query(
        installation.command(Child::private_server, "pg_ctl", {"-D", data, "-m", mode, "-t", "3600", "stop"}));
    if (runs())
        throw Failure("could not stop the server in \"" + data + "\": " + os::last_lines(ran.output));
}

void become_postgres(const LocalServer &server) {
    while (::waitpid(-1, nullptr, WNOHANG) > 0) { // PostgreSQL would take other children for its own
    }
    os::replace_process(
        {{server.installation.program("postgres"), "-D", server.directory}, {{"LC_ALL", std::nullopt}}});
    fail("run", server.installation.program("postgres"));
}

} // namespace pg_ha::cli
