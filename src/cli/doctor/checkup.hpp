// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl doctor finds wrong with servers whose settings and state are known, each with its cure.  Pure.
#pragma once

#include "cli/host/client_certificates.hpp"
#include "cli/cluster/routed_sessions.hpp"
#include "cli/cluster/verdicts.hpp"

#include <functional>
#include <map>
#include <set>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct Finding {
    std::string about; // the check that found it
    std::string where; // a member's name; empty: the cluster
    std::string text, cure;
};

// Which checks were made, in their order, and what they found.
class Report {
public:
    void look(const std::string &about, const std::string &fine); // fine: what it means that nothing was found
    void find(const std::string &about, const std::string &where, const std::string &text, const std::string &cure);
    void note(const std::string &text); // to be known, not to be mended
    // Runs a check.  If it throws, that is a finding, and the caller continues with the next check.
    void attempt(const std::string &about, const std::function<void()> &check);
    // The check has not examined this member, which its "ok" line then says.  An empty `about` stands for each later look().
    void omit(const std::string &about, const std::string &member);
    const std::vector<Finding> &findings() const { return findings_; }

    std::string for_people() const;
    std::string for_programs() const; // JSON

private:
    std::vector<std::pair<std::string, std::string>> looked_;
    std::vector<Finding> findings_;
    std::vector<std::string> notes_;
    std::map<std::string, std::set<std::string>> omitted_;
};

// A line of a configuration file that has no effect, because a later line sets another value.
struct OverriddenLine {
    std::string name;
    std::string place, value; // FILE:LINE
    std::string later_place, later_value;
    std::string next_in_file; // the place of the next line for this setting in the same file; empty if there is none
};

struct CheckProblem {
    std::string check, text, hint;
};

// "4MB" for the value 512 and the unit "8kB" of pg_settings.
std::string with_unit(const std::string &value, const std::string &unit);

struct ServerFacts {
    std::string name;
    bool primary = false;
    std::map<std::string, std::string> settings;
    std::map<std::string, std::string> chosen; // those that mostly are the same on all hosts
    std::string errors_in_hba;
    std::string errors;            // in its configuration files
    double clock_ahead = 0;        // of this host's, in seconds
    std::string replaced, pending; // files and settings that wait for a restart
    std::string extension_update;  // the version that ALTER EXTENSION would bring
    int free_slots = 1, free_senders = 2;
    bool has_slots_of_others = false;
    bool lacks_manager = false;  // PostgreSQL had no room for that worker
    std::string archive_failure; // the file that the archiver cannot archive
    std::string idle_slots;      // of others, not in use, that keep much WAL
    std::string lost_wal;        // members for which this server keeps no WAL any more
    std::string unheard;         // members that this one does not hear
    std::string overruled;       // its own settings of which the cluster has others
    std::string other_origins;   // replication origins that belong to no built-in subscription
    std::string weak_commits;    // roles and databases with their own synchronous_commit
    ClientRules clients, mappings;
    ServerTls tls;

    std::set<std::string> altered; // settings whose values come from ALTER SYSTEM
    std::vector<OverriddenLine> overridden;
    std::set<std::string> absent_libraries; // entries of those lines that doctor's own host has not installed
    std::vector<CheckProblem> health;       // the problems in ha_health
    std::vector<CheckProblem> unchecked;    // doctor's checks whose queries have failed

    std::optional<RoutedSessions> routed; // nothing if the server does not show them
};

struct PlacedMember {
    std::string name, zone;
    bool voter = false, data = true;
};
// Nothing where nobody has a zone.
void check_zones(const std::vector<PlacedMember> &members, Report &report);

// One finding for each defect of each member.
void check_verdicts(const Verdicts &verdicts, Report &report);

bool may_lead(const ServerFacts &server);
bool ignores_check(const ServerFacts &server, const std::string &name); // pg_ha.ignored_checks lists it

void check_servers(const std::vector<ServerFacts> &servers, Report &report);

} // namespace pg_ha::cli
