// SPDX-License-Identifier: PostgreSQL
#include "unit.hpp"

#include "account.hpp"
#include "member_settings.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"

#include <sstream>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

// debian/extension/postrm and rpm/pg_ha.spec recognize the file by this text, too.
constexpr const char *restart_drop_in =
    "[Unit]\nStartLimitIntervalSec=0\n\n[Service]\nRestart=on-failure\nRestartSec=1s\n";

std::string require_systemctl(const std::vector<std::string> &arguments) {
    const os::Ran ran = systemctl(arguments);
    if (ran.status != 0)
        throw Failure("systemctl " + arguments.front() + " has failed: " + os::last_lines(ran.output));
    return ran.output.substr(0, ran.output.find('\n'));
}

// The exit status is also 0 for a unit that is enabled only until the next boot.
bool has_unit_file_state(const std::string &unit, const std::string &state) {
    return systemctl({"is-enabled", unit}).output.starts_with(state + "\n");
}

std::string drop_in_directory(const LocalServer &server) {
    return "/etc/systemd/system/" + server.unit() + ".service.d";
}

std::string start_file(const LocalServer &server) { return parent_of(server.config_file) + "/start.conf"; }

// As Debian's generator reads it at boot.
std::string start_mode(const LocalServer &server) {
    if (server.debian.empty() || !os::exists(start_file(server)))
        return "auto";
    std::string mode;
    for (const std::string &line : os::lines_of(os::read_text(start_file(server))))
        if (std::string word; std::istringstream(line.substr(0, line.find('#'))) >> word)
            mode += word;
    return mode;
}

// Debian's generator attaches the clusters to postgresql.service.
std::string unit_to_enable(const LocalServer &server) { return server.debian.empty() ? server.unit() : "postgresql"; }

std::string command_for_start_mode(const LocalServer &server) {
    return "echo auto >" + shell_argument(start_file(server));
}

Failure start_mode_refusal(const LocalServer &server) {
    return Failure("\"" + start_file(server) + "\" says " + start_mode(server),
                   "As root, run: " + command_for_start_mode(server));
}

void check_is_not_masked(const std::string &unit, Refusals &refusals) {
    if (has_unit_file_state(unit, "masked"))
        refusals.add("the unit " + unit + " is masked", "Run: systemctl unmask " + shell_argument(unit));
}

// Debian enables patroni.service on each host that has the package, so that unit counts only for Patroni's own data.
std::string enabled_patroni_units(const LocalServer &server) {
    std::string units;
    if (os::exists(server.directory + "/patroni.dynamic.json") && has_unit_file_state("patroni", "enabled"))
        units = " patroni";
    if (const std::size_t at = server.unit().find('@'); at != std::string::npos)
        if (const std::string unit = "patroni" + server.unit().substr(at); has_unit_file_state(unit, "enabled"))
            units += " " + shell_argument(unit);
    return units;
}

} // namespace

std::string unit_property(const std::string &unit, const std::string &name) {
    return require_systemctl({"show", "--value", "--property=" + name, unit});
}

std::string commands_for_boot(const LocalServer &server) {
    if (has_unit_file_state(server.unit(), "enabled"))
        return "";
    std::string commands = start_mode(server) == "auto" ? "" : command_for_start_mode(server);
    if (!has_unit_file_state(unit_to_enable(server), "enabled"))
        commands += (commands.empty() ? "systemctl enable " : "; systemctl enable ") + unit_to_enable(server);
    return commands;
}

// The server's user writes the file, because root must not follow a link in that user's directory.
void let_start_at_boot(const LocalServer &server) {
    if (start_mode(server) != "auto")
        write_configuration(start_file(server), "auto\n");
    if (!has_unit_file_state(unit_to_enable(server), "enabled"))
        require_systemctl({"enable", unit_to_enable(server)});
}

void check_unit_starts(const LocalServer &server, Refusals &refusals) {
    if (start_mode(server) == "disabled")
        refusals.add(start_mode_refusal(server));
    if (!server.unit().empty())
        check_is_not_masked(server.unit(), refusals);
}

void check_start_at_boot(const LocalServer &server, Refusals &refusals) {
    if (server.unit().empty())
        return;
    if (start_mode(server) != "auto" && ::access(start_file(server).c_str(), W_OK) != 0)
        refusals.add(start_mode_refusal(server));
    check_is_not_masked(unit_to_enable(server), refusals);
    if (const std::string units = enabled_patroni_units(server); !units.empty())
        refusals.add("Patroni would manage this server after the next boot",
                     "If Patroni still runs, pause it first. Run: systemctl disable --now" + units);
}

bool comes_back(const LocalServer &server) {
    const std::string restart = unit_property(server.unit(), "Restart");
    return restart != "no" && restart != "on-success" && restart != "on-watchdog";
}

void let_come_back(const LocalServer &server) {
    const AsRoot root;
    const std::string directory = drop_in_directory(server);
    os::make_directory(directory, 0755);
    os::write_file(directory + "/restart.conf", restart_drop_in);
    require_systemctl({"daemon-reload"});
}

bool has_restart_drop_in(const LocalServer &server) {
    const AsRoot root;
    return !server.unit().empty() && os::read_text(drop_in_directory(server) + "/restart.conf") == restart_drop_in;
}

void remove_restart_drop_in(const LocalServer &server) {
    const AsRoot root;
    const std::string directory = drop_in_directory(server);
    os::remove_tree(directory + "/restart.conf");
    ::rmdir(directory.c_str()); // unless it has other drop-ins
    require_systemctl({"daemon-reload"});
}

} // namespace pg_ha::cli
