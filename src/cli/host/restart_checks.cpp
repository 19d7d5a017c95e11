// SPDX-License-Identifier: PostgreSQL
#include "restart_checks.hpp"

#include "cli/command/refusals.hpp"
#include "host_member.hpp"
#include "host_software.hpp"
#include "os/files.hpp"
#include "trial.hpp"
#include "unit.hpp"

#include <algorithm>
#include <iostream>

namespace pg_ha::cli {

namespace {

// Each other check refuses the command.
struct Exemptions {
    std::set<HostCheck> warns, omits;
};

Exemptions exemptions_for(Purpose purpose) {
    using enum HostCheck;
    const std::set<HostCheck> of_start = {unit, boot, config_files, needed_files, log_file, command_line, settings};
    switch (purpose) {
    case Purpose::create:
        return {};
    case Purpose::create_without_stop: // these three concern only a server that runs, and stops
        return {.warns = {}, .omits = {container, config_files, command_line}};
    case Purpose::join_standby: // the clone tries the settings and files, together with the cluster's
        return {.warns = {}, .omits = {needed_files, settings}};
    case Purpose::join_with_files: // an empty server has no clients that could miss a setting
        return {.warns = {}, .omits = {needed_files, settings, command_line}};
    case Purpose::join_with_copy:
        return {.warns = {}, .omits = {needed_files, settings, command_line, config_files}};
    case Purpose::upgrade: // it tries the settings with the new version, and does not change the start at boot
        return {.warns = {}, .omits = {boot, settings}};
    case Purpose::rollback: // it is the way out of a failed start, and has a trial with the old version
        return {.warns = {unit, needed_files, log_file}, .omits = {boot, config_files, command_line, settings}};
    case Purpose::restore:
    case Purpose::dissolve: // the server does start without such a setting
        return {.warns = {command_line}, .omits = {boot}};
    case Purpose::reinit: // it must repair a broken member
        return {.warns = of_start, .omits = {boot}};
    case Purpose::stop_only:
        return {.warns = {}, .omits = of_start};
    case Purpose::step: // its command has checked, and a step must be repeatable in any state
        return {.warns = {},
                .omits = {privileges, other_manager, container, unit, boot, config_files, needed_files, log_file,
                          command_line, settings}};
    case Purpose::doctor: // it stops nothing, and reads the errors in the files of all members itself
        return {.warns = {other_manager, log_file, command_line}, .omits = {privileges, container, config_files}};
    }
    return {};
}

std::string errors_in(Session &server, const std::string &rows) {
    const auto answer = server.try_ask("SELECT pg_catalog.string_agg(" + rows);
    return answer ? answer->text(0, "found") : "";
}

// Only a running server with a local login can be checked.
void check_config_files(const LocalServer &server, Refusals &refusals) {
    std::optional<Session> session;
    if (!Refusals().check([&] { session.emplace(server.conninfo(), Session::Kind::brief); }))
        return;
    for (const std::string &broken : {errors_in_settings(*session), errors_in_hba(*session)})
        if (!broken.empty())
            refusals.add(server.name() + " would not start again: " + broken, "Fix that first.");
}

void check_command_line(const LocalServer &server, const Settings &planned, Refusals &refusals) {
    const Answer given = superuser_session(server).ask(
        "SELECT name, reset_val, source FROM pg_catalog.pg_settings WHERE source = 'command line'"
        " AND pg_catalog.strpos(name, '.') = 0 OR source = 'environment variable' AND name = 'port'");
    for (std::size_t row = 0; row < given.rows(); row++) {
        const std::string name = given.text(row, "name");
        const char *place =
            given.text(row, "source") == "command line" ? " on its command line" : " in its environment";
        if (!planned.contains(name) && server.setting(name) != given.text(row, "reset_val"))
            refusals.add(server.name() + " was started with " + name + place +
                             ", which a restart by pg_hactl would lose",
                         "Put that setting into its configuration. pg_hactl create and join also take it with -c.");
    }
}

void run_check(HostCheck check, const LocalServer &server, const PlannedStart &start, Refusals &refusals) {
    const ReadSetting setting = start.setting ? start.setting : settings_of(server);
    const auto trial = [&] {
        const std::string present = os::read_for_edit(server.directory + "/postgresql.auto.conf");
        return Trial{server.directory, server.config_file, start.auto_conf.value_or(present), server.installation};
    };
    switch (check) {
    case HostCheck::privileges:
        return check_privileges(server);
    case HostCheck::other_manager:
        return check_has_no_other_manager(server);
    case HostCheck::container:
        if ((read_lock_file(server.directory).process == "1" || os::exists(server.directory + ".lock")) &&
            has_postmaster(server))
            refusals.add("this command would stop the server, and with it the container", start.container_hint);
        return;
    case HostCheck::unit:
        return check_unit_starts(server, refusals);
    case HostCheck::boot:
        return check_start_at_boot(server, refusals);
    case HostCheck::config_files:
        return check_config_files(server, refusals);
    case HostCheck::needed_files:
        return check_needed_files(setting, server.directory);
    case HostCheck::log_file:
        if (server.debian.empty() && server.pgdg == 0)
            check_can_write(server.log_file(),
                            "pg_hactl starts the server with that log file. Create it for that user.");
        return;
    case HostCheck::command_line:
        if (is_running(server))
            check_command_line(server, start.settings, refusals);
        return;
    case HostCheck::settings: // a member starts also with a value that pg_ha ignores
        if (!start.auto_conf)
            return try_postgres_settings(trial());
        return try_all_settings(trial(), setting("shared_preload_libraries").value_or(""));
    }
}

} // namespace

std::vector<RestartRefusal> restart_refusals(std::vector<RestartRefusal> facts, Purpose purpose) {
    const Exemptions exemptions = exemptions_for(purpose);
    for (RestartRefusal &fact : facts)
        fact.is_warning = exemptions.warns.contains(fact.check);
    // A check that could not log in has found nothing to warn of.
    std::erase_if(facts, [&](const RestartRefusal &fact) {
        return exemptions.omits.contains(fact.check) || (fact.is_warning && fact.failure.status() == exit_unreachable);
    });
    return facts;
}

std::vector<RestartRefusal> read_host_facts(const LocalServer &server, Purpose purpose, const PlannedStart &start) {
    std::vector<RestartRefusal> facts;
    for (int index = 0; index <= static_cast<int>(HostCheck::settings); index++) {
        const auto check = static_cast<HostCheck>(index);
        // A trial of unchanged files would only repeat an error that has been found in them.
        const bool is_known = check == HostCheck::settings && !start.auto_conf &&
                              std::ranges::any_of(facts, [](const RestartRefusal &fact) {
                                  return fact.check == HostCheck::config_files || fact.check == HostCheck::needed_files;
                              });
        Refusals found;
        if (!is_known && !exemptions_for(purpose).omits.contains(check))
            found.check([&] { run_check(check, server, start, found); });
        for (const Failure &failure : found.all())
            facts.push_back({check, failure});
    }
    return facts;
}

CheckedHost::CheckedHost(LocalServer server, Purpose purpose, const PlannedStart &start) : server_(std::move(server)) {
    Refusals refusals;
    for (const RestartRefusal &found : restart_refusals(read_host_facts(server_, purpose, start), purpose))
        if (found.is_warning)
            warnings_.emplace_back(found.failure.what());
        else
            refusals.add(found.failure);
    refusals.raise();
}

void CheckedHost::print_warnings() const {
    for (const std::string &warning : warnings_)
        std::cerr << "WARNING:  " << warning << "\n";
}

// Syntax errors and unknown names. The error of a known setting may only mean that it waits for a restart.
std::string errors_in_settings(Session &server) {
    return errors_in(server, "sourcefile || ', line ' || sourceline || ': ' || error, ', ') AS found"
                             " FROM pg_catalog.pg_file_settings WHERE error IS NOT NULL AND (name IS NULL OR"
                             " pg_catalog.strpos(name, '.') = 0 AND pg_catalog.current_setting(name, true) IS NULL)");
}

// A line that only cannot match, such as hostssl without ssl, has an error and a type.
std::string errors_in_hba(Session &server) {
    return errors_in(server, "'pg_hba.conf, line ' || line_number || ': ' || error, ', ') AS found"
                             " FROM pg_catalog.pg_hba_file_rules WHERE error IS NOT NULL AND type IS NULL");
}

} // namespace pg_ha::cli
