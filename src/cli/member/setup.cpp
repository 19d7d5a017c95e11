// SPDX-License-Identifier: PostgreSQL
#include "setup.hpp"

#include "cli/command/refusals.hpp"
#include "cli/host/reach.hpp"
#include "cli/host/unit.hpp"
#include "client/failure.hpp"
#include "cli/host/volumes.hpp"
#include "client/wait.hpp"
#include "os/files.hpp"
#include "os/process.hpp"
#include "cli/cluster/status.hpp"
#include "cli/output/consent.hpp"
#include "own_address.hpp"
#include "server_settings.hpp"

#include <algorithm>
#include <chrono>
#include <iostream>
#include <unistd.h>
#include <utility>

namespace pg_ha::cli {

namespace {

using Clock = std::chrono::steady_clock;
constexpr auto wait_timeout = std::chrono::minutes(10); // without progress of WAL replay
constexpr auto silence = std::chrono::seconds(5);
constexpr auto defects_may_pass = std::chrono::seconds(3); // such as not_ready, just after a start

// The number of rows if there is none, which reads as a row of nulls.
std::size_t own_row(const Answer &members) {
    std::size_t row = 0;
    while (row < members.rows() && !members.is_true(row, "is_self"))
        row++;
    return row;
}

} // namespace

void Steps::take(const std::string &what, const std::function<void()> &action) const {
    os::leave_if_stopped();
    std::cout << (only_say_ ? "would " : "") << what << std::endl;
    if (!only_say_)
        action();
}

void Undo::on_failure_of(const std::function<void()> &body) {
    try {
        body();
    } catch (const Failure &failure) {
        os::leave_if_stopped(); // Ctrl-C also ends a program that `body` runs
        throw Failure(failure.what() + run(), failure.hint(), failure.status(), failure.sqlstate());
    } catch (const std::exception &error) {
        throw Failure(error.what() + run());
    }
}

bool Undo::revert() {
    std::vector<std::function<void()>> actions = std::exchange(actions_, {});
    for (; !actions.empty(); actions.pop_back())
        actions.back()();
    return true;
}

void Undo::add(std::function<void()> action) { actions_.push_back(std::move(action)); }

void Undo::keep_file(const std::string &path) {
    if (!os::exists(path))
        return keep_absent(path);
    add([path, text = os::read_for_edit(path)] {
        if (os::read_for_edit(path) != text)
            write_configuration(path, text);
    });
}

void Undo::keep_absent(const std::string &path) {
    if (!os::exists(path))
        add([path] { os::remove_tree(path); });
}

// Returns a line to add to the error message.
std::string Undo::run() try {
    return !actions_.empty() && revert() ? "\nThe changes have been undone" : "";
} catch (const std::exception &error) {
    return std::string("\nNot all changes could be undone: ") + error.what();
}

std::string awaits_restart(Session &server) try {
    return server.value("SELECT pg_catalog.format('pending_restart AND name::text = ANY (%L)', pending) FROM " +
                        server.required_schema() + "ha_restart_status()");
} catch (const Failure &) { // the extension may be missing
    return "pending_restart";
}

void ask_for_restart(const LocalServer &server, const std::string &reason, bool allowed, Refusals &refusals) {
    std::string why;
    refusals.check([&] {
        const std::string sessions = superuser_session(server).value("SELECT count(*) - 1 FROM pg_catalog.pg_stat_activity WHERE backend_type = 'client backend'");
        why = server.name() + " " + reason + " and has to be restarted, which ends its " + sessions + " sessions";
        if (!allowed && !::isatty(STDIN_FILENO))
            throw Failure(why, "Nothing has been changed. Run the same command with --restart when that is allowed.");
    });
    refusals.raise();
    if (!allowed)
        Consent{}.require(why + ". Restart it now?");
}

void write_out(const LocalServer &server) {
    try {
        Session(server.conninfo()).ask("CHECKPOINT");
    } catch (const Failure &) {
    }
}

void warn_of_state(const LocalServer &server, const Settings &asked) {
    const std::string file = password_file(server, asked);
    if (const std::string why = why_vote_may_go(file.substr(0, file.rfind('/')), server.directory); !why.empty())
        std::cerr << "WARNING:  " << why << "\n";
}

void see_to_unit(const Steps &steps, const LocalServer &server) {
    if (server.unit().empty())
        return;
    if (!comes_back(server))
        steps.take("let systemd start " + server.unit() + " again after a crash", [&] { let_come_back(server); });
    Refusals problems; // of a server that is a member already
    check_unit_starts(server, problems);
    check_start_at_boot(server, problems);
    for (const Failure &problem : problems.all())
        std::cerr << "WARNING:  " << problem.what() << "\nHINT:  " << problem.hint() << "\n";
    if (const std::string commands = commands_for_boot(server); !commands.empty() && problems.all().empty())
        steps.take("let systemd start " + server.unit() + " at boot: " + commands, [&] { let_start_at_boot(server); });
}

void take_new_server(const Steps &steps, const LocalServer &server, Undo &undo) {
    steps.take("make " + server.name(), [&] {
        const bool adopts_data = os::exists(server.directory + "/PG_VERSION"); // as pg_createcluster does
        const bool has_directory = os::exists(server.directory);
        make_server(server);
        if (!adopts_data)
            undo.add([&server, has_directory] {
                remove_new_server(server);
                if (!has_directory)
                    os::remove_tree(server.directory);
            });
    });
}

std::set<std::string> settings_of_other_host(const LocalServer &server, const Settings &asked) {
    const std::string name = "pg_ha.advertise_address";
    const Settings written = values_in(os::read_text(server.directory + "/postgresql.auto.conf"));
    const std::string address = written.contains(name) ? written.at(name) : "";
    if (address.empty() || is_this_host(address) || (asked.contains(name) && asked.at(name) == address))
        return {};
    std::set<std::string> names;
    for (const auto &[setting, value] : written)
        if (setting == name || setting == "pg_ha.node_name" || of_one_server.contains(setting))
            names.insert(setting);
    return names;
}

HbaChange plan_hba_change(const ReadSetting &planned, MemberAccess access) {
    const auto file = planned("hba_file");
    access.has_tls = access.login.get("sslmode") == "require" || is_on(planned("ssl").value_or("on")); // not known before the server exists
    access.on_loopback = is_loopback(planned("pg_ha.advertise_address").value_or(""));
    if (!file)
        return {"pg_hba.conf", rules_for_members({}, access)};
    const HbaRules site = read_hba_rules(*file);
    HbaChange change{*file, rules_for_members(site, access)};
    for (const std::string &address : overruled_rejects(site, change.rules))
        std::cerr << "WARNING:  \"" << *file << "\" rejects " << address << ", but the members' lines at its top may admit role \"" << access.role
                  << "\" from there\nHINT:  Name only the members' networks with --network, or narrow those lines afterwards.\n";
    if (!change.rules.empty())
        check_can_write(*file, "Put these lines at its top yourself, and run the same command again:\n" + members_block(change.rules));
    if (const std::string text = os::read_text(*file); demands_tls(access.login) && with_hostssl(text, access.role) != text)
        change.tls_role = access.role;
    return change;
}

std::string HbaChange::text() const { return members_block(rules) + with_hostssl(os::read_for_edit(file), tls_role); }

Conninfo protected_login(const ReadSetting &planned, const Conninfo &login, HbaRules added, bool has_scram_password) {
    std::ranges::copy(read_hba_rules(planned("hba_file").value_or("")), std::back_inserter(added));
    const bool on_loopback = is_loopback(planned("pg_ha.advertise_address").value_or(""));
    MemberAccess access = {.role = login.get("user"), .networks = {}, .on_other_member = {}, .login = login, .on_loopback = on_loopback};
    access.has_scram_password = has_scram_password;
    return protected_login(added, access);
}

void take_hba_change(const Steps &steps, const HbaChange &change, Undo &undo) {
    if (change.is_needed())
        steps.take("allow connections from the other members in " + change.file, [&] {
            undo.keep_file(change.file);
            write_configuration(change.file, change.text());
        });
}

bool has_pg_ha(Session &server) {
    return server.value("SELECT count(*) FROM pg_catalog.pg_settings WHERE name = 'pg_ha.port'") == "1";
}

bool is_member(Session &server) {
    const bool acts = has_pg_ha(server) && !server.only_observes();
    const auto schema = acts ? server.schema() : std::nullopt;
    return schema && server.value("SELECT role <> 'passive' FROM " + *schema + "ha_cluster") == "t";
}

void update_extension(Session &server) {
    if (server.value("SELECT installed_version = default_version FROM pg_catalog.pg_available_extensions WHERE name = 'pg_ha'") != "t")
        server.ask("ALTER EXTENSION pg_ha UPDATE");
}

std::unique_ptr<Session> wait_for(const LocalServer &server) {
    std::unique_ptr<Session> session;
    const auto accepts_login = [&] {
        try {
            session = std::make_unique<Session>(superuser_session(server));
        } catch (const Failure &failure) {
            if (refuses_login(failure) || failure.status() != exit_unreachable)
                throw;
        }
        return session != nullptr;
    };
    // Whoever started it has waited. After the timeout, a last attempt throws the reason.
    return poll_until(std::chrono::minutes(1), accepts_login) ? std::move(session) : std::make_unique<Session>(superuser_session(server));
}

Conninfo login_to_watch(const LocalServer &server) {
    try {
        return superuser_session(server).conninfo();
    } catch (const Failure &failure) {
        if (!refuses_login(failure) && failure.status() == exit_unreachable)
            throw;
    }
    return Session(members_login_at(server)).conninfo();
}

bool is_primary_or_streams(const Answer &members) { return members.is_true(own_row(members), "is_primary") || members.is_true(own_row(members), "streaming"); }

bool is_standby_without_stream(const Answer &members) { return own_row(members) < members.rows() && !is_primary_or_streams(members); }

void wait_and_show(const LocalServer &server, const std::string &what, const Enough &enough) {
    std::string why, said, replayed;
    std::optional<Conninfo> conninfo;
    const auto begun = Clock::now();
    auto advanced = begun, enough_since = Clock::time_point::max();
    const auto is_shown = [&] {
        try {
            if (!conninfo)
                conninfo = login_to_watch(server);
            const View view = look(*conninfo);
            const std::vector<DefectiveMember> defective = defective_members(view.verdicts);
            if (enough(view.cluster, view.members)) {
                enough_since = std::min(enough_since, Clock::now());
                if (defective.empty() || Clock::now() - enough_since >= defects_may_pass) {
                    std::cout << "\n"
                              << format_status(view, judge(view)) << std::flush;
                    return true;
                }
            }
            // A standby streams only after it has replayed all WAL of the archive.
            const std::string position = view.members.text(own_row(view.members), "replayed_lsn");
            if (is_standby_without_stream(view.members) && position != replayed) {
                replayed = position;
                advanced = Clock::now();
            }
            why = view.cluster.text(0, "reason");
            for (const DefectiveMember &member : defective)
                why += "; " + member.name + " " + member.text;
        } catch (const Failure &failure) {
            if (refuses_login(failure))
                throw Failure(server.name() + " has started, but pg_hactl cannot log in to it: " + failure.what(),
                              "Run \"pg_hactl status\" on another member to see whether it has joined.", failure.status());
            why = failure.what();
        }
        if (Clock::now() > advanced + wait_timeout)
            throw Failure(what + ": " + why, "Run \"pg_hactl doctor\" to find the cause.");
        if (why != said && Clock::now() > begun + silence)
            std::cout << "  waiting: " << (said = why) << std::endl;
        return false;
    };
    (void)poll_until(no_timeout, is_shown);
}

} // namespace pg_ha::cli
