// SPDX-License-Identifier: PostgreSQL
#include "status.hpp"

#include "client/wait.hpp"
#include "followers.hpp"
#include "reason_codes.hpp"
#include "cli/output/json.hpp"
#include "core/address_text.hpp"
#include "connection_option.hpp"
#include "os/process.hpp"
#include "cli/output/table.hpp"

#include <algorithm>
#include <ctime>
#include <format>
#include <iostream>
#include <ranges>
#include <set>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

struct StatusOptions {
    Conninfo conninfo;
    bool json = false;
    double interval = 2; // of watch, seconds
    unsigned count = 0;  // of watch; 0: without end
    FindUnfinished find_unfinished = nullptr;
};

constexpr const char *status_exit_status = "0 healthy, 1 degraded, 2 no primary, 3 no member reachable,\n4 invalid command line.";

// Columns of ha_members that the table shows or that are of no use to people; whatever else a server
// tells of a member (how far a rejoin has come) is shown below it under its own name.
const std::set<std::string> shown_columns = {
    "name", "kind", "role", "liveness", "is_primary", "is_self", "voter",
    "priority", "term", "timeline", "lsn", "replayed_lsn", "lag_bytes", "lag",
    "streaming", "last_heard", "in_recovery", "postgres_host", "postgres_port", "peer_host", "peer_port",
    "node_id", "reason", "incarnation", "in_sync_set", "http_port", "fenced", "reason_codes", "problem",
    "cache_warm_ratio"};

// A standby with less has a line below the table.
constexpr double warm_cache_ratio = 0.9;

// Leaves out the checks whose result all members share.
constexpr const char *about_one_member = " AND \"check\" !~ '^(defects|config_drift|backup_|restor|second_)'";

constexpr const char *hint_for_stopped_server =
    "\"pg_hactl doctor\" and \"pg_hactl events\" also work while this server is down. For the cluster's state, run this command on another member.";

std::string vote_of(const Answer &members, std::size_t row) {
    if (!members.is_true(row, "voter"))
        return "learner";
    return members.is_true(row, "in_sync_set") ? "voter, sync" : "voter";
}

std::string zones_of(const Answer &cluster) {
    const auto zones = cluster.get(0, "commit_zones");
    return !zones || zones->empty() ? "" : ", commits are in " + *zones + (*zones == "1" ? " zone" : " zones");
}

std::string lag_of(const Answer &members, std::size_t row) {
    const auto bytes = members.get(row, "lag_bytes");
    return bytes ? format_bytes(std::strtoull(bytes->c_str(), nullptr, 10)) : "";
}

std::string address_of(const Answer &members, std::size_t row) {
    const bool witness = members.text(row, "kind") == "witness";
    return host_and_port(members.text(row, witness ? "peer_host" : "postgres_host"),
                         members.text(row, witness ? "peer_port" : "postgres_port"));
}

bool is_alive(const Answer &members, std::size_t row) { return members.text(row, "liveness") == "alive"; }

// The name of the elected member, if it is alive and has this role.  Otherwise empty.
std::string elected_as(const Answer &members, const std::string &role) {
    for (std::size_t row = 0; row < members.rows(); row++)
        if (members.is_true(row, "is_primary") && is_alive(members, row) && members.text(row, "role") == role)
            return members.text(row, "name");
    return "";
}

std::string format_members(const View &view) {
    const Answer &members = view.members;
    std::vector<std::vector<std::string>> rows = {
        {"NAME", "ADDRESS", "ROLE", "LIVENESS", "VOTE", "STREAMS", "TIMELINE", "LSN", "RECEIVE LAG", "REPLAY LAG"}};
    for (std::size_t row = 0; row < members.rows(); row++) {
        const std::string name = members.text(row, "name");
        const bool witness = members.text(row, "kind") == "witness";
        const std::string role = is_alive(members, row) ? members.text(row, "role") : "unknown";
        const bool follows = !witness && is_alive(members, row) && !members.is_true(row, "is_primary") && role != "deposed";
        const std::string streams = members.is_true(row, "streaming") ? "yes" : "no";
        rows.push_back({name, address_of(members, row), witness ? "witness" : role, members.text(row, "liveness"), vote_of(members, row),
                        follows ? streams : "", members.text(row, "timeline"), members.text(row, "lsn"),
                        follows ? lag_of(members, row) : "", follows ? replay_lag_of(view.verdicts, name) : ""});
    }
    return format_table(rows);
}

// The progress of a rejoin or a removal is current although its member is down: the primary reports it.
std::string note_of(const Answer &members, std::size_t row) {
    const std::string reason = members.text(row, "reason");
    if (members.is_true(row, "streaming") && reason == "follows " + elected_as(members, "primary")) // the table shows that
        return "";
    const bool current = is_alive(members, row) ? members.text(row, "role") != "deposed"
                                                : has_reason(members, row, Reason::rejoining) || has_reason(members, row, Reason::removal_planned) ||
                                                      has_reason(members, row, Reason::link_refused);
    return current || reason.empty() ? reason : "last known: " + reason;
}

std::string counted(const std::string &count, const std::string &noun) { return count + " " + noun + (count == "1" ? "" : "s"); }

std::string format_summary(const View &view, const Health &health) {
    const Answer &c = view.cluster;
    std::string text = std::string(word_for(health.status)) + ": ";
    if (health.status != exit_no_primary)
        text += "primary " + c.text(0, "primary_name") + ", ";
    text += "term " + c.text(0, "term") + ", " + counted(c.text(0, "voters"), "voter") + ", " + counted(c.text(0, "members"), "member");
    if (const auto sync_set = c.get(0, "sync_set"))
        text += ", write quorum " + c.text(0, "write_quorum") + " of " + *sync_set;
    return text + zones_of(c) + " (asked " + view.asked + ")\n";
}

std::string format_troubles(const View &view) {
    std::string text;
    for (std::size_t row = 0; row < view.troubles.rows(); row++)
        if (view.troubles.text(row, "check") != "defects" || !view.verdicts.unavailable.empty()) // else it is among the problems
            text += "  " + view.asked + " has a problem: " + view.troubles.text(row, "problem") + ". " + view.troubles.text(row, "hint") + "\n";
    for (const Trouble &other : view.other_troubles)
        text += "  " + other.member + " has a problem: " + other.problem + ". " + other.hint + "\n";
    if (!view.verdicts.unavailable.empty())
        text += "  Members' defects and replay lag are not shown: " + view.verdicts.unavailable + ".\n";
    return text;
}

// A member that cannot log in would not stream again.  A restart has its own trial start.
bool forbids_restarts(const std::string &code) { return !is_readiness_code(code) || code == "refuses_members" || code == "cannot_log_in"; }

std::string format_fixes(const Verdicts &verdicts) {
    std::set<std::string> seen;
    std::string text;
    for (const DefectiveMember &member : defective_members(verdicts))
        for (const std::string &code : member.codes)
            if (is_readiness_code(code) && seen.insert(code).second)
                text += "  to fix " + code + ": " + hint_for_defect(code) + "\n";
    return text;
}

std::string format_details(const Answer &members) {
    std::string text;
    for (std::size_t row = 0; row < members.rows(); row++) {
        std::string line;
        for (const std::string &column : members.columns())
            if (const auto value = members.get(row, column); value && !value->empty() && !shown_columns.contains(column))
                line += (line.empty() ? "" : ", ") + column + " " + *value;
        if (const auto warmth = members.get(row, "cache_warm_ratio"); warmth && std::stod(*warmth) < warm_cache_ratio)
            line += (line.empty() ? "" : ", ") + std::format("has cached {:.0f} % of the primary's working set", std::stod(*warmth) * 100);
        if (const std::string reason = note_of(members, row); !reason.empty())
            line = reason + (line.empty() ? "" : "; ") + line;
        if (!line.empty())
            text += "  " + members.text(row, "name") + ": " + line + "\n";
    }
    return text;
}

View look_at_one(Session &session, const std::string &schema) {
    View view;
    view.cluster = session.ask("SELECT *, pg_catalog.row_to_json(c) AS json FROM " + schema + "ha_cluster c");
    view.members = session.ask("SELECT * FROM " + schema + "ha_members ORDER BY name");
    view.members_json = session.value("SELECT coalesce(pg_catalog.json_agg(m), '[]') FROM " + schema + "ha_members m");
    const std::string troubles = "FROM " + schema + "ha_health h WHERE problem IS NOT NULL";
    if (auto found = session.try_ask("SELECT \"check\", problem, hint " + troubles)) {
        view.troubles = std::move(*found);
        view.troubles_json = session.value("SELECT coalesce(pg_catalog.json_agg(h), '[]') " + troubles);
    }
    view.last_failover = session.try_ask("SELECT *, at::timestamptz(0) AS moment, date_trunc('second', now() - at) AS age, row_to_json(f) AS json FROM " + schema +
                                         "ha_failovers f WHERE cause_code IS DISTINCT FROM 'switchover' AND old_primary <> new_primary ORDER BY at DESC LIMIT 1")
                             .value_or(Answer({}, {}));
    view.verdicts = read_verdicts(session, schema);
    view.backups = read_backup_summary(session, schema + "ha_backups");
    if (view.backups.row.is_true(0, "configured"))
        if (BackupSummary second = read_backup_summary(session, schema + "ha_second_backups"); second.row.is_true(0, "configured"))
            view.second_backups = std::move(second);
    view.asked = view.cluster.text(0, "node_name");
    return view;
}

// A server calls the defects of a later release "other". That forbids restarts, unless their member can name them.
void name_later_defects(Cluster cluster, View &view) {
    cluster.set_connect_timeout(2);
    for (const DefectiveMember &member : defective_members(view.verdicts))
        for (std::size_t row = 0; row < view.members.rows(); row++) {
            if (view.members.text(row, "name") != member.name || member.codes.back() != "other")
                continue;
            try {
                Connection own = cluster.connect(cli::address_of(view.members, row), Session::Kind::brief);
                const std::string query = "SELECT pg_catalog.array_to_string(reasons, ',') AS codes FROM " + own.schema + "ha_fitness WHERE name = $1";
                if (const auto codes = own.session.ask(query, {member.name}).get(0, "codes"))
                    view.verdicts.own_codes[member.name] = *codes;
            } catch (const Failure &) { // it need not let this role in
                os::leave_if_stopped();
            }
        }
}

// Heartbeats carry the defects, which decide the health. The warnings of ha_health are known only to their member.
std::vector<Trouble> troubles_of_others(Cluster &cluster, const View &view) {
    std::vector<Trouble> troubles;
    cluster.set_connect_timeout(2);
    const Answer &members = view.members;
    for (std::size_t row = 0; row < members.rows(); row++) {
        const Address address = cli::address_of(members, row);
        if (members.is_true(row, "is_self") || members.text(row, "kind") == "witness" || !is_alive(members, row) || !can_serve(view.verdicts, address.name))
            continue;
        try {
            Connection other = cluster.connect(address, Session::Kind::brief);
            const auto rows = other.session.try_ask("SELECT * FROM " + other.schema + "ha_health WHERE problem IS NOT NULL" + about_one_member);
            for (std::size_t i = 0; rows && i < rows->rows(); i++)
                troubles.push_back({address.name, rows->text(i, "check"), rows->text(i, "problem"), rows->text(i, "hint")});
        } catch (const Failure &) {
            troubles.push_back({address.name, "login", "its warnings could not be read from here", "Run \"pg_hactl status\" on its host."});
        }
    }
    return troubles;
}

void write_out(const std::string &text) { std::cout << text << std::flush; }

// None if the user has named another host, or may not read this host's files.
std::vector<UnfinishedCommand> unfinished_here(const StatusOptions &options, Cluster *reached) {
    try {
        if (os::is_root() && !options.conninfo.get("user").empty()) // reading the files would give up root's login
            return {};
        if (reached ? !reached->is_local() : !names_this_host(options.conninfo))
            return {};
        const std::string directory = reached ? reached->connect().session.value("SHOW data_directory") : "";
        return options.find_unfinished(find_local_server(directory));
    } catch (const std::runtime_error &) {
        os::leave_if_stopped();
        return {};
    }
}

// An unfinished command may be the reason why no server answers.
View look_with_journals(const StatusOptions &options) {
    Cluster cluster(options.conninfo);
    try {
        View view = look(cluster);
        view.unfinished = unfinished_here(options, &cluster);
        view.other_troubles = troubles_of_others(cluster, view);
        return view;
    } catch (const IsFollower &) {
        throw;
    } catch (const Failure &failure) {
        const std::vector<UnfinishedCommand> unfinished = unfinished_here(options, nullptr);
        if (unfinished.empty() && failure.status() == exit_unreachable && !failure.sqlstate().starts_with("28") && failure.hint() != not_a_member_hint &&
            names_this_host(options.conninfo))
            throw Failure(failure.what(), (failure.hint().empty() ? "" : failure.hint() + " ") + hint_for_stopped_server, failure.status());
        if (unfinished.empty())
            throw;
        throw Failure(failure.what() + ("\n" + unfinished.front().text), unfinished.front().hint, failure.status());
    }
}

std::string status_text(const StatusOptions &options, int &status) try {
    const View view = look_with_journals(options);
    const Health health = judge(view);
    status = health.status;
    return options.json ? format_json(view, health) : format_status(view, health);
} catch (const IsFollower &follower) {
    status = follower.report.problems.empty() ? exit_done : exit_failed;
    return options.json ? format_site_json(follower.report) : format_site(follower.report);
}

std::string round_of_watch(const StatusOptions &options, int &status) {
    try {
        return status_text(options, status);
    } catch (const Failure &failure) {
        if (failure.status() == exit_misused)
            throw;
        status = failure.status();
        if (options.json) // one object for each round, whatever happens
            return json_line({{"health", nullptr}});
        return std::string("no member is reachable: ") + failure.what() + "\n";
    }
}

int run_status(const StatusOptions &options) {
    int status = exit_done;
    write_out(status_text(options, status));
    return status;
}

int run_watch(const StatusOptions &options) {
    const bool screen = ::isatty(STDOUT_FILENO) && !options.json;
    int status = exit_done;
    try {
        for (unsigned round = 1;; round++) {
            const std::string text = round_of_watch(options, status);
            if (options.json)
                write_out(text);
            else
                write_out((screen ? "\033[H\033[2J" : "") + time_text(std::time(nullptr)) + "  " + text + (screen ? "" : "\n"));
            if (round == options.count)
                return status;
            (void)poll_until(std::chrono::milliseconds(std::llround(options.interval * 1000)), [] { return false; });
        }
    } catch (const os::Stopped &) {
        return status;
    }
}

Health verdict_of_server(const Answer &cluster) {
    Health health{.status = exit_no_primary};
    health.problems = json_from_server(cluster.text(0, "json")).at("problems").get<std::vector<std::string>>();
    for (const ExitStatus status : {exit_done, exit_failed, exit_no_primary})
        if (cluster.text(0, "health") == word_for(status))
            health.status = status;
    return health;
}

void declare_status(CommandLine &line, StatusOptions &options, std::string &conninfo) {
    line.option("dbname,d", "CONNINFO", conninfo, any_members_help);
    line.flag("json", options.json, "print one JSON object with all columns of ha_cluster, ha_members and ha_fitness");
}

} // namespace

Health judge_columns(const View &view) {
    Health health;
    const auto degraded = [&health](const std::string &problem, bool is_obstacle = true) {
        if (is_obstacle)
            health.obstacles.push_back(problem);
        health.problems.push_back(problem);
        health.status = std::max(health.status, exit_failed);
    };
    const auto headless = [&health](const std::string &problem) {
        health.problems.push_back(problem);
        health.obstacles.push_back(problem);
        health.status = exit_no_primary;
    };
    const Answer &cluster = view.cluster, &members = view.members;
    for (std::size_t row = 0; row < members.rows(); row++) {
        const std::string name = members.text(row, "name"), liveness = members.text(row, "liveness");
        const bool is_primary = members.is_true(row, "is_primary");
        if (members.is_true(row, "fenced"))
            degraded(name + " is fenced by an operator");
        if (has_reason(members, row, Reason::slots_lost))
            degraded("replication slots were lost", false);
        if (has_reason(members, row, Reason::slots_at_risk))
            degraded("a failover may lose replication slots", false);
        if (has_reason(members, row, Reason::stalled))
            degraded(name + " receives no WAL");
        if (liveness != "alive")
            degraded(name + " is " + (liveness.empty() ? "not known to be alive" : liveness));
        else if (has_reason(members, row, Reason::awaits_delay))
            health.obstacles.push_back(name + " does not stream before its delay has passed");
        else if (members.text(row, "kind") != "witness" && !is_primary && !members.is_true(row, "streaming"))
            degraded(name + " does not stream");
    }
    for (const DefectiveMember &member : defective_members(view.verdicts))
        degraded(member.name + " " + member.text, std::ranges::any_of(member.codes, forbids_restarts));
    if (const std::string winner = elected_as(members, "promoting"); !winner.empty())
        headless(winner + " is elected, but its promotion is not complete");
    else if (elected_as(members, "primary").empty())
        headless("no primary is known to " + view.asked);
    if (!cluster.is_true(0, "quorum"))
        headless(view.asked + " cannot reach a majority of the voters");
    if (cluster.get(0, "lease_left") == "00:00:00")
        headless("the primary's lease has expired: it cannot acknowledge commits");
    if (const std::string why = cluster.text(0, "failover_reason"); !cluster.is_true(0, "failover_possible"))
        degraded("a failover is not possible" + (why.empty() ? "" : ": " + why));
    return health;
}

Health judge(const View &view) {
    Health health = view.cluster.get(0, "health") ? verdict_of_server(view.cluster) : judge_columns(view);
    if (view.unfinished.empty())
        return health;
    // The server's reason advises a resume, a promotion or a start, which would disturb the unfinished command.
    const std::string advice = view.cluster.text(0, "failover_reason");
    for (std::string &problem : health.problems)
        if (!advice.empty() && problem.ends_with(advice))
            problem = "a failover is not possible: finish that command first";
    for (const UnfinishedCommand &command : view.unfinished | std::views::reverse)
        health.problems.insert(health.problems.begin(), command.text + ". " + command.hint);
    health.status = std::max(health.status, exit_failed);
    return health;
}

bool only_reads(const Answer &members, std::size_t row) {
    return has_reason(members, row, Reason::read_replica);
}

const char *word_for(ExitStatus health) {
    switch (health) {
    case exit_done: return "healthy";
    case exit_failed: return "degraded";
    default: return "no primary";
    }
}

std::string format_status(const View &view, const Health &health) {
    std::string text = format_summary(view, health);
    for (const std::string &problem : health.problems)
        text += "  ! " + problem + "\n";
    if (view.unfinished.empty() && view.cluster.is_true(0, "paused")) // the journals may be on other hosts
        text += "  If a major upgrade has paused the elections, do not resume them: finish the upgrade.\n";
    if (view.unfinished.empty() && !view.cluster.is_true(0, "quorum"))
        text += "  Start the missing voters. If they are permanently lost, \"pg_hactl failover\" shows what a forced failover would lose.\n";
    text += format_fixes(view.verdicts);
    if (const std::string time = expected_failover_time(view.verdicts); !time.empty())
        text += "  expected failover time: " + time + "\n";
    if (const Answer &last = view.last_failover; last.rows() > 0)
        text += "  last failover: " + last.text(0, "moment") + " (" + last.text(0, "age") + " ago), from " + last.text(0, "old_primary") + " to " +
                last.text(0, "new_primary") + "; see \"pg_hactl events\"\n";
    text += format_backup_summary(view.backups);
    if (!view.second_backups.json.empty())
        text += "  second repository:\n" + format_backup_summary(view.second_backups, "    ");
    for (const std::string &part : {format_members(view), format_details(view.members), format_troubles(view)})
        if (!part.empty())
            text += "\n" + part;
    return text;
}

std::string format_json(const View &view, const Health &health) {
    Json others = Json::array();
    for (const Trouble &other : view.other_troubles)
        others.push_back({{"member", other.member}, {"check", other.check}, {"problem", other.problem}, {"hint", other.hint}});
    return json_line({{"health", word_for(health.status)},
                      {"asked", view.asked},
                      {"problems", health.problems},
                      {"cluster", json_from_server(view.cluster.text(0, "json"))},
                      {"members", json_from_server(view.members_json)},
                      {"troubles", json_from_server(view.troubles_json, Json::array())},
                      {"other_troubles", others},
                      {"last_failover", json_from_server(view.last_failover.text(0, "json"))},
                      {"fitness", json_from_server(view.verdicts.json)},
                      {"backups", json_from_server(view.backups.json)},
                      {"second_backups", json_from_server(view.second_backups.json)}});
}

// A cut-off member answers, too; so the others are asked as long as nobody knows of a primary.
View look(Cluster &cluster) {
    std::optional<View> best;
    const auto knows_primary = [&best](Connection &server) {
        View view = look_at_one(server.session, server.schema);
        const bool good = judge(view).status != exit_no_primary;
        if (good || !best)
            best = std::move(view);
        return good;
    };
    cluster.visit(knows_primary, Session::Kind::brief);
    name_later_defects(cluster, *best);
    return *best;
}

View look(const Conninfo &conninfo) {
    Cluster cluster(conninfo);
    return look(cluster);
}

Action status_command(CommandLine &line, FindUnfinished find_unfinished) {
    StatusOptions status;
    status.find_unfinished = find_unfinished;
    std::string conninfo;
    declare_status(line, status, conninfo);
    line.parse({
        .description = "pg_hactl status shows the health of the cluster, and the role and replication lag of each\n"
                       "member.",
        .usage = {"[-d CONNINFO] [--json]"},
        .exit_status = status_exit_status,
    });
    return with_members(run_status, status, conninfo);
}

Action watch_command(CommandLine &line, FindUnfinished find_unfinished) {
    StatusOptions status;
    status.find_unfinished = find_unfinished;
    std::string conninfo;
    declare_status(line, status, conninfo);
    line.option("interval,n", "SECONDS", status.interval, "time between updates (default: 2)");
    line.option("count", "N", status.count, "exit after N updates");
    line.parse({
        .description = "pg_hactl watch shows the status of the cluster repeatedly, until you interrupt it.",
        .usage = {"[-d CONNINFO] [--interval SECONDS] [--count N] [--json]"},
        .exit_status = status_exit_status,
    });
    if (!(status.interval >= 0.1 && status.interval <= 86400))
        line.misuse("the interval must be between 0.1 and 86400 seconds");
    return with_members(run_watch, status, conninfo);
}

} // namespace pg_ha::cli
