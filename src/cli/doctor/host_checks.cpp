// SPDX-License-Identifier: PostgreSQL
#include "host_checks.hpp"

#include "cli/host/restart_checks.hpp"
#include "cli/host/unit.hpp"
#include "cli/host/volumes.hpp"
#include "client/session.hpp"
#include "driver/state_file.hpp"
#include "client/failure.hpp"
#include "cli/host/member_settings.hpp"
#include "cli/host/libraries.hpp"
#include "net/runtime.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "cli/host/programs.hpp"
#include "cli/output/table.hpp"
#include "os/process.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <ctime>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr unsigned spare_percent = 10;

void check_server(const LocalServer &server, bool running, Report &report) {
    report.look("server", "runs, and its configuration loads pg_ha");
    if (!server.exists())
        return report.find("server", "", server.name() + " does not exist", not_a_member_hint);
    if (!lists_library(server.setting("shared_preload_libraries").value_or(""), "pg_ha"))
        report.find("server", "", "shared_preload_libraries lacks pg_ha: this server would start without it",
                    "Add it and restart, or let pg_hactl create or pg_hactl join do it.");
    if (running)
        return;
    const std::string command =
        server.pgdg != 0 ? "systemctl start " + server.unit() : start_command(server.directory, server.debian.empty() ? "" : server.config_file);
    report.find("server", "", server.name() + " does not run", "Start it: " + command);
    // The log may be in any language, so the reader has to find the cause in it.
    if (const std::string end = os::last_lines(end_of_log(server)); !end.empty())
        report.note("The log \"" + server.log_file() + "\" ends with:\n" + end);
}

void check_programs(Report &report) {
    report.look("programs", "pg_ha_rejoin, pg_rewind and pg_basebackup are installed");
    for (const char *name : {"pg_ha_rejoin", "pg_rewind", "pg_basebackup"})
        if (const std::string program = program_directory() + "/" + name; ::access(program.c_str(), X_OK) != 0)
            report.find("programs", "", program + ": " + std::strerror(errno) + ": a former primary cannot rejoin",
                        "Reinstall the packages of PostgreSQL and pg_ha.");
}

void check_space(const std::string &what, const std::string &directory, Report &report) {
    struct statvfs info;
    if (::statvfs(directory.c_str(), &info) != 0 || info.f_blocks == 0 || info.f_bavail * 100 / info.f_blocks >= spare_percent)
        return;
    report.find("disk", "",
                what + " has " + format_bytes(info.f_bavail * info.f_frsize) + " left, less than " + std::to_string(spare_percent) + " %: a full disk stops the server",
                "Free disk space in " + directory + ", or give it a larger disk.");
}

void check_certificate(const LocalServer &server, const std::string &secret, Report &report) {
    const auto set = [&server](const char *name) { return server.setting(name).value_or(""); };
    const CredentialFiles files{secret, {set("pg_ha.ssl_cert_file"), set("pg_ha.ssl_key_file"), set("pg_ha.ssl_ca_file")}, set("pg_ha.advertise_address")};
    const bool has_one = files.certificate != CertificateFiles{};
    if (has_one)
        report.look("certificate", "this member's is valid for its address and pg_ha.ssl_ca_file, and does not expire soon");
    try {
        const Credentials credentials = read_credentials(files);
        if (has_one && certificate_times(credentials).renew <= std::time(nullptr))
            report.find("certificate", "", "this member has " + describe_certificate(credentials), "Renew it.");
    } catch (const CredentialError &error) {
        report.find(has_one ? "certificate" : "secret", "", error.what(), error.hint());
    } catch (const std::runtime_error &) { // the secret, which was looked at before
    }
}

void check_state(const LocalServer &server, Report &report) {
    const std::string directory = server.state_directory(), secret = server.secret_file();
    report.look("state", "the state directory is private, and not in memory");
    if (!os::exists(directory))
        return report.find("state", "", "the state directory " + directory + " is missing",
                           "If this server was a member, mount that file system, or move the directory here if the data has moved. If it is lost: "
                           "mkdir -m 700, and copy the secret from another member. Never do that on a majority at once, which would lose the quorum.");
    struct stat info;
    if (::stat(directory.c_str(), &info) != 0 || info.st_uid != ::geteuid() || (info.st_mode & 0077) != 0)
        report.find("state", "", "other users can access the state directory " + directory,
                    "chown it to the server's user, and chmod 700 " + shell_argument(directory) + ".");
    if (os::is_in_memory(directory))
        report.find("state", "", "the state directory " + directory + " is in memory: a reboot loses the state of this member",
                    "Set pg_ha.state_directory to a place on disk.");
    else if (const std::string why = why_vote_may_go(directory, server.directory); !why.empty())
        report.note(why);
    report.look("secret", "this host's copy is private and well-formed");
    try {
        read_secret(secret);
    } catch (const std::exception &error) {
        report.find("secret", "", error.what(),
                    os::exists(secret) ? "chown it to the server's user and chmod 600 " + shell_argument(secret) +
                                             "; if it is damaged, copy it from another member. Then reload."
                                       : "Copy it from the same place of another member, with owner and mode 600, and restart this server.");
    }
    if (secret.starts_with(server.directory + "/"))
        report.note("the cluster's secret is inside the data directory, so every backup contains it: " + secret);
    if (const std::string former = server.directory + "/pg_ha.secret"; former != secret && os::exists(former) && os::exists(secret))
        report.find("secret", "", former + " is not used: the cluster's secret is in " + secret,
                    "Remove the unused file. To change the secret, run pg_hactl rotate --secret.");
    check_certificate(server, secret, report);
}

// pg_ha never deletes it, and the next rewind needs the space.
void note_diverged_wal(const LocalServer &server, Report &report) {
    const std::string directory = server.state_directory() + "/diverged";
    std::vector<std::int64_t> times; // each name ends with one
    if (os::exists(directory))
        for (const std::string &name : os::entries(directory))
            times.push_back(std::strtoll(name.c_str() + name.rfind('-') + 1, nullptr, 10));
    if (!times.empty())
        report.note(directory + " keeps " + format_bytes(os::tree_bytes(directory)) + " of diverged WAL, the oldest from " +
                    time_text(std::ranges::min(times)) + ". Inspect it with pg_hactl diverged, and delete what you do not need.");
}

void check_unit(const LocalServer &server, bool running, Report &report) {
    report.look("unit", "systemd starts this server at boot, and again after a crash");
    const std::string state = unit_property(server.unit(), "ActiveState"); // it throws if this user cannot reach systemd
    if (const std::string commands = commands_for_boot(server); !commands.empty())
        report.find("unit", "", "it does not start at boot", "Run: " + commands + ".");
    if (running && (state == "inactive" || state == "failed"))
        report.find("unit", "", "it was not started by " + server.unit() + ", so systemd would not notice a crash",
                    "Stop it in the way that it was started, and start that unit.");
    if (!comes_back(server))
        report.find("unit", "", "systemd does not start it again after a crash",
                    "systemctl edit " + shell_argument(server.unit()) +
                        ", and write there: [Unit], StartLimitIntervalSec=0, [Service], Restart=on-failure, RestartSec=1s, each on its own line.");
}

void check_restart(const LocalServer &server, Report &report) {
    report.look("start", "this server would start again after a stop");
    for (const RestartRefusal &found : restart_refusals(read_host_facts(server, Purpose::doctor), Purpose::doctor))
        if (found.is_warning)
            report.note(found.failure.what());
        else
            report.find(found.check == HostCheck::unit || found.check == HostCheck::boot ? "unit" : "start", "", found.failure.what(), found.failure.hint());
}

void check_other_disks(const LocalServer &server, Report &report) {
    std::vector<std::string> places = {server.directory + "/pg_wal"};
    if (const std::string links = server.directory + "/pg_tblspc"; os::exists(links))
        for (const std::string &oid : os::entries(links))
            check_space("the file system of tablespace " + oid, places.emplace_back(links + "/" + oid), report);
    // pg_rewind reads these directories on both sides, and stops at what it may not read.
    for (const std::string &place : places)
        if (const std::string found = place + "/lost+found"; os::exists(found) && ::access(found.c_str(), R_OK | X_OK) != 0)
            report.find("disk", "", found + " cannot be read, so a former primary needs a re-clone instead of a rewind", "chown it to the server's user.");
}

} // namespace

void check_host(const LocalServer &server, bool running, Report &report) {
    report.attempt("server", [&] { check_server(server, running, report); });
    if (!server.exists())
        return;
    check_programs(report);
    report.attempt("state", [&] { check_state(server, report); });
    report.look("disk", std::to_string(spare_percent) + " % or more is free for this host's data, WAL and tablespaces");
    check_space("the file system of the data", server.directory, report);
    if (const std::string wal = os::link_target(server.directory + "/pg_wal"); !wal.empty())
        check_space("the file system of the WAL", wal, report);
    report.attempt("disk", [&] { check_other_disks(server, report); });
    report.attempt("disk", [&] { note_diverged_wal(server, report); });
    report.attempt("unit", [&] {
        if (!server.unit().empty())
            check_unit(server, running, report);
    });
    check_restart(server, report);
}

} // namespace pg_ha::cli
