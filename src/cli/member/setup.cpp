// SPDX-License-Identifier: PostgreSQL
#include "setup.hpp"

#include "client/failure.hpp"
#include "cli/host/volumes.hpp"
#include "os/process.hpp"
#include "cli/cluster/status.hpp"

#include <chrono>
#include <iostream>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

using Clock = std::chrono::steady_clock;
constexpr auto start_patience = std::chrono::minutes(10); // a large server has much to recover
constexpr auto silence = std::chrono::seconds(5);
constexpr auto defects_may_pass = std::chrono::seconds(3); // such as not_ready, just after a start

std::string errors_in(Session &server, const std::string &rows) {
    const auto answer = server.try_ask("SELECT pg_catalog.string_agg(" + rows);
    return answer ? answer->text(0, "found") : "";
}

} // namespace

void Steps::take(const std::string &what, const std::function<void()> &action) const {
    os::leave_if_stopped();
    std::cout << (only_say_ ? "would " : "") << what << std::endl;
    if (!only_say_)
        action();
}

// Syntax errors and unknown names.  The error of a known setting may only mean that it waits for a restart.
std::string errors_in_settings(Session &server) {
    return errors_in(server, "sourcefile || ', line ' || sourceline || ': ' || error, ', ') AS found FROM pg_catalog.pg_file_settings"
                             " WHERE error IS NOT NULL AND (name IS NULL OR"
                             " pg_catalog.strpos(name, '.') = 0 AND pg_catalog.current_setting(name, true) IS NULL)");
}

std::string errors_in_hba(Session &server) {
    return errors_in(server, "'pg_hba.conf, line ' || line_number || ': ' || error, ', ') AS found FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL");
}

void ask_for_restart(const LocalServer &server, const std::string &reason, bool allowed) {
    Session session(server.conninfo());
    for (const std::string &broken : {errors_in_settings(session), errors_in_hba(session)})
        if (!broken.empty())
            throw Failure(server.name() + " would not start again: " + broken, "Mend that first. Nothing has been changed.");
    if (allowed)
        return;
    const std::string sessions = session.value("SELECT count(*) - 1 FROM pg_catalog.pg_stat_activity WHERE backend_type = 'client backend'");
    const std::string why = server.name() + " " + reason + " and has to be restarted, which ends its " + sessions + " sessions";
    if (!::isatty(STDIN_FILENO))
        throw Failure(why, "Nothing has been changed. Run the same command with --restart when that is allowed.");
    std::cout << why << ". Restart it now? [y/N] " << std::flush;
    const std::string answer = answer_of_user();
    if (answer != "y" && answer != "Y" && answer != "yes")
        throw Failure("not restarted", "Nothing has been changed.");
}

void warn_of_state(const LocalServer &server, const Settings &asked) {
    const std::string file = password_file(server, asked);
    if (const std::string why = why_vote_may_go(file.substr(0, file.rfind('/')), server.directory); !why.empty())
        std::cerr << "WARNING:  " << why << "\n";
}

void see_to_unit(const Steps &steps, const LocalServer &server) {
    if (!server.unit().empty() && !comes_back(server))
        steps.take("let systemd start " + server.unit() + " again after a crash", [&] { let_come_back(server); });
}

bool has_pg_ha(Session &server) {
    return server.value("SELECT count(*) FROM pg_catalog.pg_settings WHERE name = 'pg_ha.port'") == "1";
}

bool is_member(Session &server) {
    const bool acts = has_pg_ha(server) && !server.only_observes();
    const auto schema = acts ? server.schema() : std::nullopt;
    return schema && server.value("SELECT role <> 'passive' FROM " + *schema + "ha_cluster") == "t";
}

std::unique_ptr<Session> wait_for(const LocalServer &server) {
    const Conninfo conninfo = server.conninfo();
    for (const auto end = Clock::now() + std::chrono::minutes(1);; ::usleep(100000)) { // whoever started it has waited
        os::leave_if_stopped();
        try {
            return std::make_unique<Session>(conninfo);
        } catch (const Failure &failure) {
            if (Clock::now() >= end)
                throw;
        }
    }
}

void wait_and_show(const LocalServer &server, const std::string &what, const Enough &enough) {
    std::string why, said;
    const Conninfo conninfo = server.conninfo();
    const auto begun = Clock::now();
    auto enough_since = Clock::time_point::max();
    while (Clock::now() < begun + start_patience) {
        os::leave_if_stopped();
        try {
            const View view = look(conninfo);
            const std::vector<DefectiveMember> defective = defective_members(view.verdicts);
            if (enough(view.cluster, view.members)) {
                enough_since = std::min(enough_since, Clock::now());
                if (defective.empty() || Clock::now() - enough_since >= defects_may_pass) {
                    std::cout << "\n"
                              << format_status(view, judge(view)) << std::flush;
                    return;
                }
            }
            why = view.cluster.text(0, "reason");
            for (const DefectiveMember &member : defective)
                why += "; " + member.name + " " + member.text;
        } catch (const Failure &failure) {
            why = failure.what();
        }
        if (why != said && Clock::now() > begun + silence)
            std::cout << "  waiting: " << (said = why) << std::endl;
        ::usleep(100000);
    }
    throw Failure(what + ": " + why, "\"pg_hactl doctor\" looks for the cause.");
}

} // namespace pg_ha::cli
