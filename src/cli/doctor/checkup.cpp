// SPDX-License-Identifier: PostgreSQL
#include "checkup.hpp"

#include "cli/host/libraries.hpp"
#include "cli/host/programs.hpp"
#include "cli/host/reach.hpp"
#include "cli/output/json.hpp"
#include "client/failure.hpp"
#include "os/process.hpp"
#include "core/recovery_parameters.hpp"
#include "net/addresses.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/output/table.hpp"
#include "os/strings.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstdlib>
#include <map>
#include <set>
#include <tuple>

namespace pg_ha::cli {

namespace {

constexpr double clocks_may_differ = 2; // seconds; pg_ha needs none of them, but whoever compares logs does

constexpr const char *unchecked_hint = "Fix that, and run pg_hactl doctor again.";

struct SettingRule {
    const char *about, *setting, *bad, *why, *good;
    bool restart;
};
constexpr SettingRule rules[] = {
    {"crash", "restart_after_crash", "off", "this server stays down when it is demoted or one of its processes crashes", "on", false},
    {"settings", "wal_level", "minimal", "no standby can stream from this server", "replica", true},
    {"settings", "hot_standby", "off", "this server cannot be an active member", "on", true},
    {"settings", "fsync", "off", "a power failure can corrupt the database", "on", false},
    {"settings", "full_page_writes", "off", "a power failure can corrupt pages, and no standby can be cloned from another", "on", false},
    {"settings", "synchronous_commit", "off", "a failover may lose acknowledged commits", "on", false},
    {"settings", "synchronous_commit", "local", "a failover may lose acknowledged commits", "on", false},
    {"settings", "synchronous_commit", "remote_write", "a failover may lose acknowledged commits", "on", false},
};

std::string setting_of(const ServerFacts &server, const std::string &name) {
    const auto found = server.settings.find(name);
    return found == server.settings.end() ? "" : found->second;
}

// The commands that give a setting this value. Except in a list of libraries, it needs no quotes in SQL.
std::string set_there(const ServerFacts &server, const std::string &setting, const std::string &value, bool restart) {
    // ALTER SYSTEM overrides the cluster's value, except for the restart-only settings that create and join write.
    const bool overrides_cluster = server.altered.contains(setting) && (!restart || setting == "archive_mode");
    if (!overrides_cluster)
        return "Run: pg_hactl config set " + setting + "=" + shell_argument(value) + (restart ? "; then pg_hactl restart --rolling." : ".");
    return "On " + server.name + ": ALTER SYSTEM SET " + setting + " = " + value + "; then " + (restart ? "restart it" : "SELECT pg_reload_conf()") + ".";
}

std::string preload_there(const ServerFacts &server, const std::vector<std::string> &entries) {
    std::string list;
    for (const std::string &entry : entries)
        list += (list.empty() ? "" : ",") + list_entry(entry);
    return set_there(server, "shared_preload_libraries", list, true);
}

void check_overridden_libraries(const ServerFacts &server, const OverriddenLine &line, Report &report) {
    std::string ignored, absent;
    std::vector<std::string> all = path_entries(line.later_value);
    for (const std::string &entry : path_entries(line.value)) {
        if (lists_library(line.later_value, library_name(entry)))
            continue;
        ignored += (ignored.empty() ? "" : ", ") + library_name(entry);
        all.insert(library_name(entry) == "citus" ? all.begin() : all.end(), entry);
        if (server.absent_libraries.contains(entry))
            absent += (absent.empty() ? "" : ", ") + library_name(entry);
    }
    if (ignored.empty())
        return;
    // A server that preloads a missing library does not start.
    const std::string otherwise = absent.empty() ? preload_there(server, all)
                                                 : "Otherwise install " + absent + ", which this host lacks, on all members, and run pg_hactl doctor again.";
    report.find("libraries", server.name, line.place + " does not load " + ignored + ", because " + line.later_place + " overrides that line",
                "Remove the line if it is obsolete. " + otherwise);
}

// A library in a line that another file overrides is a finding, since the manuals of extensions ask for exactly that line.
// Within one file, the user has replaced the line.
void check_overridden(const ServerFacts &server, Report &report) {
    std::string others;
    for (const OverriddenLine &line : server.overridden) {
        if (line.name == "shared_preload_libraries" && line.next_in_file.empty())
            check_overridden_libraries(server, line, report);
        else
            others += "\n    " + line.name + " in " + line.place + ", by " + (line.next_in_file.empty() ? line.later_place : line.next_in_file);
    }
    if (!others.empty())
        report.note("On " + server.name + ", these lines have no effect, because the second place has another value. Remove them, or change the value "
                                          "there; for pg_ha.cluster.conf, with pg_hactl config set:" +
                    others);
}

// Reports every problem of ha_health, also of later releases, unless doctor has a check of its own for it.
void check_health(const ServerFacts &server, bool is_local, Report &report) {
    static const std::set<std::string> covered = {"defects", "clock_offset_seconds"};
    static const std::set<std::string> of_backups = {"backup_age_seconds", "restore_test_age_seconds", "restorable_lag_seconds"};
    for (const CheckProblem &problem : server.health) {
        const bool is_drift = problem.check == "config_drift"; // each member reports the drift of all
        if (covered.contains(problem.check) || (is_local ? problem.check == "wal_disk_free_ratio" : is_drift))
            continue;
        if (problem.check == "archive_failure_seconds" && !server.archive_failure.empty())
            continue; // doctor has its own check for recorded failures, but none for a stuck archiver
        const char *about = problem.check == "missing_workers" ? "workers" : "health";
        const auto is_same = [&problem](const Finding &found) { return found.cure == problem.hint; };
        if ((of_backups.contains(problem.check) || problem.check.starts_with("second_")) && std::ranges::any_of(report.findings(), is_same))
            continue; // all members see the same backups
        report.find(is_drift ? "settings" : about, is_drift ? "" : server.name, problem.text, problem.hint);
    }
    for (const CheckProblem &failed : server.unchecked)
        report.find(failed.check, server.name, "could not be checked: " + failed.text, failed.hint.empty() ? unchecked_hint : failed.hint);
}

void check_settings(const ServerFacts &server, Report &report) {
    for (const SettingRule &rule : rules)
        if (setting_of(server, rule.setting) == rule.bad)
            report.find(rule.about, server.name, std::string(rule.setting) + " is " + rule.bad + ": " + rule.why,
                        set_there(server, rule.setting, rule.good, rule.restart));
    if (setting_of(server, "wal_log_hints") == "off" && setting_of(server, "data_checksums") == "off")
        report.find("rewind", server.name, "wal_log_hints is off and there are no checksums: a former primary needs a re-clone instead of a rewind",
                    set_there(server, "wal_log_hints", "on", true));
    for (const std::string &name : recovery_targets)
        if (!setting_of(server, name).empty())
            report.find("settings", server.name, name + " is set: as a standby this server stops replay at that target",
                        "On " + server.name + ": ALTER SYSTEM RESET " + name + "; if postgresql.conf has it, remove it there, too; then restart it.");
    if (setting_of(server, "archive_mode") != "off" && setting_of(server, "archive_command").empty() && setting_of(server, "archive_library").empty())
        report.find("archive", server.name, "archive_mode is on without archive_command: WAL piles up until the disk is full",
                    "Set archive_command there and reload, or archive_mode = off and restart.");
}

void check_state(const ServerFacts &server, Report &report) {
    const auto find = [&](const char *about, const std::string &what, const std::string &text, const std::string &cure) {
        if (!what.empty())
            report.find(about, server.name, text, cure);
    };
    find("restart", server.replaced + server.pending,
         server.replaced.empty() ? "a new value of " + server.pending + " waits for a restart" : server.replaced + " were replaced since its start",
         "Run: pg_hactl restart --rolling.");
    find("versions", server.extension_update, "the extension pg_ha can be updated to " + server.extension_update,
         "On the primary: ALTER EXTENSION pg_ha UPDATE.");
    find("clients", server.errors_in_hba, "its previous login rules still apply, because its files have errors: " + server.errors_in_hba,
         "Fix that and reload: the server would not start again.");
    find("settings", server.errors, "PostgreSQL cannot reload its configuration files: " + server.errors,
         "Fix that and reload: until then commits may wait for a lost standby, and the server would not start again.");
    find("archive", server.archive_failure, "the archiver fails at " + server.archive_failure,
         "Fix the error of archive_command that its log shows.");
    find("slots", server.lost_wal, "no longer retains WAL for " + server.lost_wal,
         "Start that server, which re-clones itself, or run pg_hactl reinit there. If it is permanently lost: pg_hactl remove NAME.");
    find("slots", server.idle_slots, "the slots " + server.idle_slots + " are inactive, and each retains more than 1 GB of WAL",
         "Start their consumers, or on the primary: SELECT pg_drop_replication_slot('NAME').");
    if (!server.overruled.empty())
        report.note("On " + server.name + ", the cluster's values override those in its files for " + server.overruled + ". ha_settings there shows both.");
    find("ports", server.unheard, "receives no heartbeats from " + server.unheard,
         "Start the servers that are down. If they run, open port " + setting_of(server, "pg_ha.port") + " between them and " + server.name + ", both ways.");
    if (server.free_slots < 1)
        report.find("slots", server.name, "all replication slots are in use, so WAL cannot be kept for an absent member",
                    set_there(server, "max_replication_slots", std::to_string(std::atoi(setting_of(server, "max_replication_slots").c_str()) + 10), true));
    if (server.free_senders < 2)
        report.find("slots", server.name, "fewer than two WAL senders are free, which a clone needs",
                    set_there(server, "max_wal_senders", std::to_string(std::atoi(setting_of(server, "max_wal_senders").c_str()) + 10), true));
    if (server.lacks_manager && std::ranges::count(server.health, "missing_workers", &CheckProblem::check) == 0)
        report.find("workers", server.name, "the worker \"pg_ha manager\" does not run: as primary this server could not accept writes",
                    set_there(server, "max_worker_processes", std::to_string(std::atoi(setting_of(server, "max_worker_processes").c_str()) + 8), true));
    if (std::fabs(server.clock_ahead) > clocks_may_differ)
        report.find("clocks", server.name,
                    "its clock is " + format_seconds(std::fabs(server.clock_ahead), 0) + (server.clock_ahead > 0 ? " ahead of" : " behind") + " this host's",
                    "Run a time service on every host: apt install chrony.");
}

// Each may be the next primary, and a standby must not have less than its primary.
void check_limits(const std::vector<ServerFacts> &servers, Report &report) {
    for (const char *name : recovery_parameter_names) {
        const auto value = [name](const ServerFacts &server) { return std::atoll(setting_of(server, name).c_str()); };
        const auto most = std::max_element(servers.begin(), servers.end(), [&](const auto &a, const auto &b) { return value(a) < value(b); });
        const std::vector<std::string> pending = split_list(most->pending);
        const bool is_being_lowered = std::ranges::count(pending, name) > 0;
        for (const ServerFacts &server : servers)
            if (value(server) < value(*most))
                report.find("limits", server.name,
                            std::string(name) + " is " + std::to_string(value(server)) + ", but " + std::to_string(value(*most)) + " on " + most->name +
                                ": it could not replay the WAL of " + most->name + " as primary",
                            is_being_lowered ? "Finish the change: pg_hactl restart --rolling." : set_there(server, name, std::to_string(value(*most)), true));
    }
}

void check_agreement(const std::vector<ServerFacts> &servers, Report &report) {
    const ServerFacts &first = servers.front();
    for (const ServerFacts &server : servers) {
        if (setting_of(server, "archive_mode") != setting_of(first, "archive_mode"))
            report.find("settings", server.name,
                        "archive_mode is " + setting_of(server, "archive_mode") + ", but " + setting_of(first, "archive_mode") + " on " + first.name,
                        set_there(server, "archive_mode", setting_of(first, "archive_mode"), true));
        const auto logical = std::find_if(servers.begin(), servers.end(), [](const auto &other) { return setting_of(other, "wal_level") == "logical"; });
        if (logical != servers.end() && setting_of(server, "wal_level") == "replica" && may_lead(server))
            report.find("settings", server.name, "wal_level is replica, but logical on " + logical->name + ": logical replication ends if this server is promoted",
                        set_there(server, "wal_level", "logical", true));
        if (setting_of(server, "server_version") != setting_of(first, "server_version"))
            report.find("versions", server.name,
                        "it runs PostgreSQL " + setting_of(server, "server_version") + ", but " + first.name + " runs " + setting_of(first, "server_version"),
                        "Install the newer one on both, and restart with pg_hactl restart --rolling.");
    }
}

// Extensions have to work on whoever is the next primary.  Where a role may not see the setting, it is empty.
void check_libraries(const std::vector<ServerFacts> &servers, Report &report) {
    std::map<std::string, std::pair<std::string, std::string>> loaded; // for each library, its entry and a server that has it
    for (const ServerFacts &server : servers)
        for (const std::string &entry : path_entries(may_lead(server) ? setting_of(server, "shared_preload_libraries") : ""))
            loaded.emplace(library_name(entry), std::pair{entry, server.name});
    for (const ServerFacts &server : servers) {
        const std::string own = setting_of(server, "shared_preload_libraries");
        std::vector<std::string> all = path_entries(own);
        std::string missing;
        for (const auto &[library, there] : loaded)
            if (!lists_library(own, library)) {
                missing += (missing.empty() ? "" : ", ") + library + " (as on " + there.second + ")";
                all.insert(library == "citus" ? all.begin() : all.end(), there.first); // Citus starts only as the first of all
            }
        if (may_lead(server) && own.empty())
            report.omit("libraries", server.name);
        if (may_lead(server) && !own.empty() && !missing.empty())
            report.find("libraries", server.name, "shared_preload_libraries lacks " + missing + ": it would be missing after a failover to this server",
                        "Install its package there. " + preload_there(server, all));
    }
}

// Only PostgreSQL's own apply workers wait for the quorum before they confirm a change. A library without an origin may
// only publish, and an unknown client with an origin may commit synchronously, so each alone is no finding.
void check_other_subscribers(const ServerFacts &server, Report &report) {
    const std::string loaded = subscriber_library(setting_of(server, "shared_preload_libraries"));
    const std::string risk = "a failover can lose changes that it has confirmed to its publisher";
    if (!loaded.empty() && !server.other_origins.empty())
        report.find("libraries", "", loaded + " is a subscriber here (" + server.other_origins + "): " + risk,
                    "Use CREATE SUBSCRIPTION instead, or synchronize its tables again after each failover.");
    else if (!loaded.empty())
        report.note("If " + loaded + " becomes a subscriber here, " + risk + ". Use CREATE SUBSCRIPTION instead.");
    else if (!server.other_origins.empty())
        report.note("The replication origins " + server.other_origins + " belong to a subscriber that is not built in. Unless it commits with " +
                    "synchronous_commit = on, " + risk + ".");
}

std::string differences(const ServerFacts &server, const ServerFacts &model) {
    std::string differs;
    for (const auto &[name, value] : server.chosen)
        if (const auto there = model.chosen.find(name); there != model.chosen.end() && there->second != value)
            differs += "\n    " + name + " is " + value + " on " + server.name + ", and " + there->second + " on " + model.name;
    return differs;
}

// Hosts may differ on purpose, so nothing has to be mended.
void note_differences(const std::vector<ServerFacts> &servers, Report &report) {
    const auto primary = std::find_if(servers.begin(), servers.end(), [](const ServerFacts &server) { return server.primary; });
    const ServerFacts &model = primary == servers.end() ? servers.front() : *primary;
    for (const ServerFacts &server : servers) {
        if (const std::string differs = differences(server, model); !differs.empty())
            report.note("The settings of " + server.name + " differ from those of " + model.name + ":" + differs);
    }
}

// On a loopback address, nothing leaves the host.
void check_members_tls(const std::vector<ServerFacts> &servers, Report &report) {
    std::string names, unverified;
    bool leaves_host = false;
    for (const ServerFacts &server : servers) {
        report.attempt("settings", [&] {
            const Conninfo login(setting_of(server, "pg_ha.replication_conninfo"));
            if (is_unprotected(login))
                names += (names.empty() ? "" : ", ") + server.name;
            else if (admits_impostor(login))
                unverified += (unverified.empty() ? "" : ", ") + server.name;
        });
        const std::string address = setting_of(server, "pg_ha.advertise_address");
        leaves_host = leaves_host || (!address.empty() && !is_loopback(address));
    }
    const auto tell = [&](const std::string &text, const std::string &cure) {
        if (leaves_host)
            report.find("settings", "", text, cure);
        else
            report.note("On this host, " + text + ". " + cure);
    };
    if (!names.empty())
        tell("replication may be in clear text, or from an impostor, on " + names, "Run: pg_hactl rotate --tls.");
    if (!unverified.empty())
        tell("replication is encrypted, but may be from an impostor, on " + unverified, impostor_hint);
}

void check_certificates(const ServerFacts &server, const ServerFacts &primary, Report &report) {
    if (setting_of(server, "ssl") != setting_of(primary, "ssl") || (setting_of(server, "ssl") == "on" && !(server.tls.facts && primary.tls.facts)))
        report.omit("clients", "TLS on " + server.name);
    for (const TlsDifference &difference : tls_differences(server.tls, primary.tls, primary.name))
        if (ignores_check(server, difference.setting) || ignores_check(primary, difference.setting))
            report.omit("clients", "TLS on " + server.name);
        else if (difference.is_certain)
            report.find("clients", server.name, difference.text,
                        "Install the missing file, set " + difference.setting + ", and reload. If no client needs it, add that name to pg_ha.ignored_checks.");
        else
            report.note("On " + server.name + ", " + difference.text + ".");
}

void check_clients(const std::vector<ServerFacts> &servers, Report &report) {
    const auto primary = std::find_if(servers.begin(), servers.end(), [](const ServerFacts &server) { return server.primary; });
    for (const ServerFacts &server : servers) {
        if (server.primary || !may_lead(server))
            continue;
        if (primary != servers.end())
            check_certificates(server, *primary, report);
        if (primary == servers.end() || !server.clients || !primary->clients || ignores_check(server, "pg_hba.conf") || ignores_check(*primary, "pg_hba.conf")) {
            report.omit("clients", server.name);
            continue;
        }
        std::string admitting, rejecting;
        for (const std::string &rule : missing_rules(primary->clients, server.clients)) {
            std::string &missing = rule.ends_with(" reject") ? rejecting : admitting;
            missing += (missing.empty() ? "" : "; ") + rule;
        }
        const std::string text = "its pg_hba.conf lacks these lines of " + primary->name + ": ";
        const std::string fix = " Add them for all members with pg_hactl config edit, or copy them and reload.";
        if (!admitting.empty())
            report.find("clients", server.name, text + admitting, "These clients might be refused after a failover." + fix);
        if (!rejecting.empty())
            report.find("clients", server.name, text + rejecting, "These clients might be let in after a failover." + fix);
        for (const std::string &mapping : missing_rules(primary->mappings, server.mappings))
            report.find("clients", server.name, "its pg_ident.conf lacks this line of " + primary->name + ": " + mapping,
                        "That user might be refused after a failover." + fix);
        const std::string extra = os::join(missing_rules(server.clients, primary->clients), "; ");
        if (!extra.empty())
            report.find("clients", server.name, "its pg_hba.conf has lines that the primary " + primary->name + " lacks: " + extra,
                        "Remove them if they are obsolete. Otherwise these clients work only while one of the two is the primary." + fix);
    }
}

} // namespace

bool may_lead(const ServerFacts &server) {
    return setting_of(server, "pg_ha.voter") != "off" && setting_of(server, "pg_ha.failover_priority") != "0";
}

bool ignores_check(const ServerFacts &server, const std::string &name) {
    return std::ranges::count(split_list(setting_of(server, "pg_ha.ignored_checks")), name) > 0;
}

std::string with_unit(const std::string &value, const std::string &unit) {
    using Step = std::tuple<const char *, long long, const char *>;
    static constexpr std::array<Step, 8> steps = {Step{"B", 1024, "kB"}, {"kB", 1024, "MB"}, {"MB", 1024, "GB"}, {"GB", 1024, "TB"}, // sizes, then times
                                                  {"ms", 1000, "s"},
                                                  {"s", 60, "min"},
                                                  {"min", 60, "h"},
                                                  {"h", 24, "d"}};
    if (unit.empty() || value.empty() || value == "0" || value.starts_with('-')) // these two mean "off"
        return value;
    if (value.find_first_not_of("0123456789") != std::string::npos)
        return value + unit;
    long long amount = std::atoll(value.c_str()) * std::max(std::atoll(unit.c_str()), 1LL);
    std::string name = unit.substr(std::min(unit.find_first_not_of("0123456789"), unit.size()));
    for (const auto &[from, factor, to] : steps)
        if (name == from && amount % factor == 0) {
            amount /= factor;
            name = to;
        }
    return std::to_string(amount) + name;
}

void Report::attempt(const std::string &about, const std::function<void()> &check) {
    try {
        check();
    } catch (const std::runtime_error &error) {
        os::leave_if_stopped();
        const auto *failure = dynamic_cast<const Failure *>(&error);
        find(about, "", std::string("could not be checked: ") + error.what(), failure && !failure->hint().empty() ? failure->hint() : unchecked_hint);
    }
}

void Report::look(const std::string &about, const std::string &fine) {
    if (std::ranges::count(looked_, about, &std::pair<std::string, std::string>::first) == 0)
        looked_.emplace_back(about, fine);
    omitted_[about].insert(omitted_[""].begin(), omitted_[""].end());
}

void Report::omit(const std::string &about, const std::string &member) { omitted_[about].insert(member); }

void Report::find(const std::string &about, const std::string &where, const std::string &text, const std::string &cure) {
    look(about, ""); // only the findings of a known check are printed
    findings_.push_back({about, where, text, cure});
}

void Report::note(const std::string &text) { notes_.push_back(text); }

std::string Report::for_people() const {
    std::vector<std::vector<std::string>> rows;
    for (const auto &[about, fine] : looked_) {
        bool good = true;
        for (const Finding &finding : findings_)
            if (finding.about == about) {
                rows.push_back({"FAIL", about, (finding.where.empty() ? "" : finding.where + ": ") + finding.text + ". " + finding.cure});
                good = false;
            }
        std::string omitted;
        for (const std::string &member : omitted_.at(about))
            omitted += (omitted.empty() ? "; not checked: " : ", ") + member;
        if (good)
            rows.push_back({"ok", about, fine + omitted});
    }
    const std::size_t count = findings_.size();
    std::string text = format_table(rows) + (count == 0 ? "\nno problems found\n" : "\n" + std::to_string(count) + " to fix\n");
    for (const std::string &note : notes_)
        text += "\n" + note + "\n";
    return text;
}

std::string Report::for_programs() const {
    Json checks = Json::array(), findings = Json::array();
    for (const auto &[about, fine] : looked_)
        checks.push_back(about);
    for (const Finding &finding : findings_)
        findings.push_back({{"check", finding.about}, {"member", text_or_null(finding.where)}, {"problem", finding.text}, {"cure", finding.cure}});
    return json_line({{"checks", checks}, {"notes", notes_}, {"findings", findings}});
}

void check_zones(const std::vector<PlacedMember> &members, Report &report) {
    std::map<std::string, int> voters; // by zone
    std::set<std::string> with_data;
    int all = 0;
    for (const PlacedMember &member : members) {
        all += member.voter;
        voters[member.zone] += member.voter;
        if (member.voter && member.data && !member.zone.empty())
            with_data.insert(member.zone);
    }
    if (voters.size() == 1 && voters.contains(""))
        return;
    report.look("zones", "two zones have voting servers, and a majority of the voters remains without any one zone");
    for (const PlacedMember &member : members)
        if (member.zone.empty())
            report.find("zones", member.name, "it has no zone, so it does not count as a copy in another zone",
                        member.data ? "Set pg_ha.zone there and reload." : "Set zone in its configuration file and reload it.");
    if (with_data.size() < 2)
        report.find("zones", "", "all servers that vote are in one zone: commits never wait for another zone", "Let a server of another zone vote.");
    for (const auto &[zone, count] : voters)
        if (!zone.empty() && 2 * (all - count) <= all)
            report.find("zones", "", "if zone " + zone + " is lost, no majority is left: " + std::to_string(count) + " of " + std::to_string(all) + " voters are there",
                        "Put a voter into a third zone, in place of one there: a witness is enough.");
}

void check_verdicts(const Verdicts &verdicts, Report &report) {
    if (!verdicts.unavailable.empty())
        return report.note("Members' defects were not checked: " + verdicts.unavailable + ".");
    report.look("fitness", "no member reports a defect");
    for (const DefectiveMember &member : defective_members(verdicts))
        for (const std::string &code : member.codes)
            report.find("fitness", member.name, code == member.codes.front() ? member.text : "also has the defect " + code, hint_for_defect(code));
}

void check_servers(const std::vector<ServerFacts> &servers, Report &report) {
    if (servers.empty())
        return;
    const bool agree = std::ranges::all_of(servers, [&](const ServerFacts &server) { return differences(server, servers.front()).empty(); });
    report.look("settings", std::string("fsync, full_page_writes and synchronous_commit are on; ") +
                                (agree ? "the compared settings are equal" : "the notes below list the differences between members"));
    report.look("libraries", "the servers that may be promoted have the same shared_preload_libraries");
    report.look("clients", "the servers that may be promoted have the primary's login rules, apart from order and options, and its authorities' names");
    report.look("limits", "max_connections and the other limits of recovery are equal");
    report.look("crash", "restart_after_crash is on");
    report.look("rewind", "wal_log_hints or data checksums are on, as pg_rewind needs");
    report.look("slots", "there are WAL senders and replication slots to spare");
    report.look("workers", "each worker of pg_ha has a slot, and its manager runs");
    report.look("health", "ha_health reports no other problem");
    report.look("archive", setting_of(servers.front(), "archive_mode") == "off" ? "archive_mode is off" : "the archiver reports no failure");
    report.look("clocks", "each server's is within 2 s of this host's");
    report.look("versions", "the servers run one version of PostgreSQL, and the extension needs no update");
    report.look("restart", "no reloaded setting and no replaced program waits for a restart");
    check_members_tls(servers, report);
    for (const ServerFacts &server : servers) {
        check_settings(server, report);
        check_state(server, report);
        check_overridden(server, report);
        check_health(server, &server == &servers.front(), report);
    }
    check_limits(servers, report);
    check_agreement(servers, report);
    check_libraries(servers, report);
    check_other_subscribers(servers.front(), report);
    check_clients(servers, report);
    note_differences(servers, report);
    if (const std::string &names = servers.front().weak_commits; !names.empty())
        report.note("A failover can lose the last commits of these, which have their own synchronous_commit: " + names + ".");
    const auto &settings = servers.front().settings;
    if (const auto repository = settings.find("pg_ha.backup_repository"); repository != settings.end() && repository->second.empty())
        report.note("pg_ha makes no backups of this cluster. Unless another tool does, run \"pg_hactl backup setup\".");
}

} // namespace pg_ha::cli
