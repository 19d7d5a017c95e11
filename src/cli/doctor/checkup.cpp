// SPDX-License-Identifier: PostgreSQL
#include "checkup.hpp"

#include "cli/output/json.hpp"
#include "core/recovery_parameters.hpp"
#include "net/addresses.hpp"
#include "cli/member/server_settings.hpp"
#include "cli/output/table.hpp"

#include <algorithm>
#include <cmath>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <set>

namespace pg_ha::cli {

namespace {

constexpr double clocks_may_differ = 2; // seconds; pg_ha needs none of them, but whoever compares logs does

struct SettingRule {
    const char *about, *setting, *bad, *why, *good;
    bool restart;
};
constexpr SettingRule rules[] = {
    {"crash", "restart_after_crash", "off", "this server stays down when it is demoted or a process of it crashes", "on", false},
    {"settings", "wal_level", "minimal", "no standby can follow this server", "replica", true},
    {"settings", "hot_standby", "off", "this server takes no part in the cluster", "on", true},
    {"settings", "fsync", "off", "a power cut destroys the database", "on", false},
    {"settings", "full_page_writes", "off", "a power cut may destroy pages, and no standby can be cloned from another", "on", false},
    {"settings", "synchronous_commit", "off", "a failover may lose commits that clients were told of", "on", false},
    {"settings", "synchronous_commit", "local", "a failover may lose commits that clients were told of", "on", false},
    {"settings", "synchronous_commit", "remote_write", "a failover may lose commits that clients were told of", "on", false},
};

std::string setting_of(const ServerFacts &server, const std::string &name) {
    const auto found = server.settings.find(name);
    return found == server.settings.end() ? "" : found->second;
}

std::string set_there(const ServerFacts &server, const std::string &setting, const std::string &value, bool restart) {
    return "On " + server.name + ": ALTER SYSTEM SET " + setting + " = " + value + "; then " +
           (restart ? "restart it" : "SELECT pg_reload_conf()") + ".";
}

void check_settings(const ServerFacts &server, Report &report) {
    for (const SettingRule &rule : rules)
        if (setting_of(server, rule.setting) == rule.bad)
            report.find(rule.about, server.name, std::string(rule.setting) + " is " + rule.bad + ": " + rule.why,
                        set_there(server, rule.setting, rule.good, rule.restart));
    if (setting_of(server, "wal_log_hints") == "off" && setting_of(server, "data_checksums") == "off")
        report.find("rewind", server.name, "wal_log_hints is off and there are no checksums: an old primary cannot be rewound, only copied anew",
                    set_there(server, "wal_log_hints", "on", true));
    for (const std::string &name : recovery_targets)
        if (!setting_of(server, name).empty())
            report.find("settings", server.name, name + " is set: as a standby this server stops following there",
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
         "Restart it. For all, one after the other: pg_hactl restart --rolling.");
    find("versions", server.extension_update, "the extension pg_ha can be updated to " + server.extension_update,
         "On the primary: ALTER EXTENSION pg_ha UPDATE.");
    find("clients", server.errors_in_hba, "the rules from before hold, since its files have errors: " + server.errors_in_hba,
         "Mend that and reload: it would not start again.");
    find("settings", server.errors, "PostgreSQL takes no change from its files: " + server.errors,
         "Mend that and reload: until then commits may wait for a server that is gone, and it would not start again.");
    find("archive", server.archive_failure, "the archiver fails at " + server.archive_failure,
         "Its log says what archive_command answered: mend that.");
    find("slots", server.lost_wal, "keeps no WAL any more for " + server.lost_wal,
         "Start that server: it clones itself anew. If it is gone for good: pg_hactl remove NAME.");
    find("slots", server.idle_slots, "nobody uses the slots " + server.idle_slots + ", and each keeps more than 1 GB of WAL",
         "Start who reads from them, or on the primary: SELECT pg_drop_replication_slot('NAME').");
    find("settings", server.overruled, "its files say something else about " + server.overruled + " than the cluster, whose values hold",
         "SELECT * FROM ha_settings there shows both: change the files, or the cluster with pg_hactl set.");
    find("ports", server.unheard, "does not hear " + server.unheard,
         "Start the servers that are down. If they run, open port " + setting_of(server, "pg_ha.port") + " between them and " + server.name + ", both ways.");
    if (server.free_slots < 1)
        report.find("slots", server.name, "all replication slots are in use, so WAL cannot be kept for an absent member",
                    set_there(server, "max_replication_slots", std::to_string(std::atoi(setting_of(server, "max_replication_slots").c_str()) + 10), true));
    if (server.free_senders < 2)
        report.find("slots", server.name, "fewer than two WAL senders are free, which a clone needs",
                    set_there(server, "max_wal_senders", std::to_string(std::atoi(setting_of(server, "max_wal_senders").c_str()) + 10), true));
    if (server.lacks_manager)
        report.find("workers", server.name, "the worker \"pg_ha manager\" does not run: as primary this server could not let anybody write",
                    set_there(server, "max_worker_processes", std::to_string(std::atoi(setting_of(server, "max_worker_processes").c_str()) + 8), true));
    if (std::fabs(server.clock_ahead) > clocks_may_differ) {
        char seconds[32];
        std::snprintf(seconds, sizeof seconds, "%.0f s", std::fabs(server.clock_ahead));
        report.find("clocks", server.name, std::string("its clock is ") + seconds + (server.clock_ahead > 0 ? " ahead of" : " behind") + " this host's",
                    "Run a time service on every host: apt install chrony.");
    }
}

// Each may be the next primary, and a standby must not have less than its primary.
void check_limits(const std::vector<ServerFacts> &servers, Report &report) {
    for (const char *name : recovery_parameter_names) {
        const auto value = [name](const ServerFacts &server) { return std::atoll(setting_of(server, name).c_str()); };
        const auto most = std::max_element(servers.begin(), servers.end(), [&](const auto &a, const auto &b) { return value(a) < value(b); });
        for (const ServerFacts &server : servers)
            if (value(server) < value(*most))
                report.find("limits", server.name,
                            std::string(name) + " is " + std::to_string(value(server)) + " and on " + most->name + " " + std::to_string(value(*most)) +
                                ": it could not follow that one as primary",
                            set_there(server, name, std::to_string(value(*most)), true));
    }
}

bool may_lead(const ServerFacts &server) {
    return setting_of(server, "pg_ha.voter") != "off" && setting_of(server, "pg_ha.failover_priority") != "0";
}

void check_agreement(const std::vector<ServerFacts> &servers, Report &report) {
    const ServerFacts &first = servers.front();
    for (const ServerFacts &server : servers) {
        if (setting_of(server, "archive_mode") != setting_of(first, "archive_mode"))
            report.find("settings", server.name,
                        "archive_mode is " + setting_of(server, "archive_mode") + " and on " + first.name + " " + setting_of(first, "archive_mode"),
                        set_there(server, "archive_mode", setting_of(first, "archive_mode"), true));
        const auto logical = std::find_if(servers.begin(), servers.end(), [](const auto &other) { return setting_of(other, "wal_level") == "logical"; });
        if (logical != servers.end() && setting_of(server, "wal_level") == "replica" && may_lead(server))
            report.find("settings", server.name, "wal_level is replica and on " + logical->name + " logical: logical replication ends once this server is the primary",
                        set_there(server, "wal_level", "logical", true));
        if (setting_of(server, "server_version") != setting_of(first, "server_version"))
            report.find("versions", server.name,
                        "it runs PostgreSQL " + setting_of(server, "server_version") + " and " + first.name + " " + setting_of(first, "server_version"),
                        "Install the newer one on both, and restart with pg_hactl restart --rolling.");
    }
}

// Extensions have to work on whoever is the next primary.  Where a role may not see the setting, it is empty.
void check_libraries(const std::vector<ServerFacts> &servers, Report &report) {
    std::map<std::string, std::string> loaded; // and by whom
    for (const ServerFacts &server : servers)
        for (const std::string &library : split_list(may_lead(server) ? setting_of(server, "shared_preload_libraries") : ""))
            loaded.emplace(library, server.name);
    for (const ServerFacts &server : servers) {
        const std::vector<std::string> own = split_list(setting_of(server, "shared_preload_libraries"));
        std::string missing, all;
        for (const std::string &library : own)
            all += (all.empty() ? "" : ",") + library;
        for (const auto &[library, name] : loaded)
            if (std::find(own.begin(), own.end(), library) == own.end()) {
                missing += (missing.empty() ? "" : ", ") + library + " (as on " + name + ")";
                all = library == "citus" ? library + "," + all : all + "," + library; // Citus starts only as the first of all
            }
        if (may_lead(server) && !own.empty() && !missing.empty())
            report.find("libraries", server.name, "shared_preload_libraries lacks " + missing + ": what needs it fails once this server is the primary",
                        "Install its package there. " + set_there(server, "shared_preload_libraries", all, true));
    }
}

// Hosts may differ on purpose, so nothing has to be mended.
void note_differences(const std::vector<ServerFacts> &servers, Report &report) {
    const auto primary = std::find_if(servers.begin(), servers.end(), [](const ServerFacts &server) { return server.primary; });
    const ServerFacts &model = primary == servers.end() ? servers.front() : *primary;
    for (const ServerFacts &server : servers) {
        std::string differs;
        for (const auto &[name, value] : server.chosen)
            if (const auto there = model.chosen.find(name); there != model.chosen.end() && there->second != value)
                differs += (differs.empty() ? "" : ", ") + name + " = " + value + " (" + there->second + ")";
        if (!differs.empty())
            report.note(server.name + " has other settings than " + model.name + ": " + differs);
    }
}

void check_clients(const std::vector<ServerFacts> &servers, Report &report) {
    const auto primary = std::find_if(servers.begin(), servers.end(), [](const ServerFacts &server) { return server.primary; });
    for (const ServerFacts &server : servers) {
        if (primary == servers.end() || !may_lead(server))
            continue;
        std::string missing;
        for (const std::string &rule : missing_rules(primary->clients, server.clients))
            missing += (missing.empty() ? "" : "; ") + rule;
        if (!missing.empty())
            report.find("clients", server.name, "its pg_hba.conf lacks what that of " + primary->name + " has: " + missing,
                        "Copy these lines and reload: these clients could not log in after a failover.");
    }
}

} // namespace

void Report::look(const std::string &about, const std::string &fine) { looked_.emplace_back(about, fine); }

void Report::find(const std::string &about, const std::string &where, const std::string &text, const std::string &cure) {
    findings_.push_back({about, where, text, cure});
}

void Report::note(const std::string &text) { notes_.push_back(text); }

std::string Report::for_people() const {
    std::vector<std::vector<std::string>> rows;
    for (const auto &[about, fine] : looked_) {
        bool good = true;
        for (const Finding &finding : findings_)
            if (finding.about == about) {
                rows.push_back({"MEND", about, (finding.where.empty() ? "" : finding.where + ": ") + finding.text + ". " + finding.cure});
                good = false;
            }
        if (good)
            rows.push_back({"ok", about, fine});
    }
    const std::size_t count = findings_.size();
    std::string text = format_table(rows) + (count == 0 ? "\nnothing to mend\n" : "\n" + std::to_string(count) + " to mend\n");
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
    report.look("zones", "commits are in two, and any one can be lost");
    for (const PlacedMember &member : members)
        if (member.zone.empty())
            report.find("zones", member.name, "nobody has said in which zone it is, so no commit counts on it for another zone",
                        member.data ? "Set pg_ha.zone there and reload." : "Set zone in its configuration file and reload it.");
    if (with_data.size() < 2)
        report.find("zones", "", "all servers that vote are in one zone: commits never wait for another", "Let a server of another zone vote.");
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
    report.look("settings", "safe, and the same on all members");
    report.look("libraries", "every server loads what the others load");
    report.look("clients", "every server that may lead lets the same ones in");
    report.look("limits", "max_connections and the like let every member follow every other");
    report.look("crash", "a server that is demoted comes back by itself");
    report.look("rewind", "an old primary can be rewound");
    report.look("slots", "there are WAL senders and replication slots to spare");
    report.look("workers", "the manager worker runs");
    report.look("archive", "nothing fails");
    report.look("clocks", "agree");
    report.look("versions", "agree");
    report.look("restart", "no server runs anything old");
    for (const ServerFacts &server : servers) {
        check_settings(server, report);
        check_state(server, report);
    }
    check_limits(servers, report);
    check_agreement(servers, report);
    check_libraries(servers, report);
    check_clients(servers, report);
    note_differences(servers, report);
}

} // namespace pg_ha::cli
