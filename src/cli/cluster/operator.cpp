// SPDX-License-Identifier: PostgreSQL
#include "operator.hpp"

#include "client/failure.hpp"
#include "client/wait.hpp"
#include "os/process.hpp"
#include "client/session.hpp"
#include "client/sqlstate.hpp"
#include "cli/output/consent.hpp"
#include "cli/output/table.hpp"
#include "cli/output/json.hpp"
#include "logical_slots.hpp"
#include "net/addresses.hpp"
#include "routed_sessions.hpp"
#include "unlogged_tables.hpp"
#include "verdicts.hpp"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <iostream>
#include <optional>
#include <sstream>
#include <vector>

namespace pg_ha::cli {

namespace {

using Clock = std::chrono::steady_clock;

constexpr auto successor_within = std::chrono::seconds(60);

// Who may know the successor, besides the servers that are named.  Not all may let us in.
std::vector<Address> live_servers(Connection &primary) {
    std::vector<Address> servers;
    if (const auto members = primary.session.try_ask("SELECT * FROM " + primary.schema + "ha_members WHERE kind = 'data' AND liveness = 'alive'"))
        for (std::size_t row = 0; row < members->rows(); row++)
            servers.push_back(address_of(*members, row));
    return servers;
}

struct Successor {
    std::string name, term; // term: empty where the role may not see it
};

std::string term_of(Session &session, const std::string &schema) {
    const auto cluster = session.try_ask("SELECT term FROM " + schema + "ha_cluster");
    return cluster ? cluster->text(0, "term") : "";
}

// A primary of a later term that is open, as this server knows it; whoever may see no terms asks each whether it is one.
std::optional<Successor> successor_known_to(Connection &server, const Successor &before) {
    Session &session = server.session;
    const std::string &schema = server.schema;
    const auto told = session.try_ask("SELECT name, term FROM " + schema +
                                      "ha_members WHERE is_primary AND role = 'primary' AND liveness = 'alive'");
    if (told && !before.term.empty()) {
        if (told->rows() == 1 && number(told->text(0, "term")) > number(before.term))
            return Successor{told->text(0, "name"), told->text(0, "term")};
        return std::nullopt;
    }
    const Answer answer = session.ask("SELECT name FROM " + schema + "ha_primary() WHERE " + schema + "ha_is_primary()");
    if (answer.rows() == 1 && answer.text(0, "name") != before.name)
        return Successor{answer.text(0, "name"), ""};
    return std::nullopt;
}

std::optional<Successor> wait_for_successor(Cluster cluster, const std::vector<Address> &servers, const Successor &before, Clock::time_point end) {
    cluster.set_connect_timeout(2); // one that hangs must not hide the successor for long
    std::optional<Successor> successor;
    const auto knows = [&](Connection &server) { return (successor = successor_known_to(server, before)).has_value(); };
    const auto attempt = [&successor](const std::function<void()> &ask) {
        os::leave_if_stopped();
        try {
            if (!successor)
                ask();
        } catch (const Failure &) {
            // it restarts as a standby, is not open yet, or lets us not in
        }
    };
    (void)poll_until(std::chrono::ceil<std::chrono::milliseconds>(end - Clock::now()), [&] {
        attempt([&] { cluster.visit(knows); });
        for (const Address &address : servers)
            attempt([&] {
                Connection server = cluster.connect(address);
                knows(server);
            });
        return successor.has_value();
    });
    return successor;
}

std::optional<std::string> null_if_empty(const std::string &text) { return text.empty() ? std::nullopt : std::optional(text); }

// True: it has handed over; false: no answer came, for the server may have become a standby before that had left.
bool ask_to_hand_over(Cluster &cluster, Connection &member, const char *operation, const std::string &to) {
    try {
        cluster.call(member, operation, {null_if_empty(to)});
        return true;
    } catch (const Failure &failure) {
        if (failure.sqlstate() == sqlstate::order_unfinished) // the other members will know the outcome
            return true;
        if (failure.status() != exit_unreachable)
            throw;
        return false;
    }
}

// Prints and returns what the readiness checks have found.  Without a `successor`, any standby may take over.
std::vector<std::string> warn_of_readiness(Connection &server, const std::string &successor, const std::string &expected_defect = "") {
    std::vector<std::string> warnings;
    for (const DefectiveMember &member : defective_members(read_verdicts(server.session, server.schema))) {
        const auto is_notable = [&](const std::string &one) { return one == "other" || (is_readiness_code(one) && one != expected_defect); };
        const auto code = std::ranges::find_if(member.codes, is_notable);
        const bool stays_standby = !successor.empty() && member.name != successor && member.name != server.name;
        if (code == member.codes.end() || (stays_standby && std::ranges::count(member.codes, "cannot_log_in") == 0))
            continue;
        warnings.push_back(member.name + " " + member.text);
        std::cerr << "WARNING:  " << warnings.back() << "\nHINT:  " << hint_for_defect(*code) << "\n";
    }
    return warnings;
}

// ---- what a switchover would do: the primary says who and why not, as it would for the order ----------------------

// The same facts for people and for programs.
struct Forecast {
    std::ostringstream text;
    Json json;
};

void tell_sessions(Connection &primary, Forecast &forecast) {
    const std::optional<RoutedSessions> routed = read_routed_sessions(primary.session, primary.schema);
    Parameters moving, unmovable;
    for (const RoutedSession &session : routed.value_or(RoutedSessions{}))
        (session.survives_switchover ? moving : unmovable).emplace_back(std::to_string(session.pid));
    const Answer found = primary.session.ask("SELECT count(*) AS sessions, count(xact_start) AS busy,"
                                             " date_trunc('second', max(now() - xact_start)) AS longest FROM pg_catalog.pg_stat_activity"
                                             " WHERE (backend_type = 'client backend' OR pid = ANY ($1::int[])) AND pid <> ALL ($2::int[])"
                                             " AND pid <> pg_catalog.pg_backend_pid()",
                                             {text_array(unmovable), text_array(moving)});
    const auto without_backend = static_cast<std::uint64_t>(std::ranges::count(unmovable, Parameters::value_type("0")));
    const std::uint64_t ending = number(found.text(0, "sessions")) + without_backend;
    forecast.text << "  sessions that would end: " << ending;
    if (found.text(0, "busy") != "0")
        forecast.text << ", of which " << found.text(0, "busy") << " would lose a transaction; the oldest has run for " << found.text(0, "longest");
    forecast.text << "\n"
                  << (routed ? format_routed_sessions(*routed) : "");
    forecast.json["ending_sessions"] = ending;
    forecast.json["ending_transactions"] = number(found.text(0, "busy"));
    forecast.json["moving_sessions"] = routed ? Json(moving.size()) : Json();
    forecast.json["unmovable_sessions"] = routed ? unmovable_json(*routed) : Json();
    forecast.json["lock_holders"] = routed ? lock_holders_json(*routed) : Json();
}

void tell_prepared(Session &session, const std::string &successor, Forecast &forecast) {
    const std::uint64_t count = number(session.value("SELECT count(*) FROM pg_catalog.pg_prepared_xacts"));
    forecast.json["prepared_transactions"] = count;
    if (count != 0)
        forecast.text << "  prepared transactions: " << count << ", which can be finished on " << successor << "\n";
}

// The members' role, with which a local command reaches the primary, may not enter the other databases.
void tell_unlogged(Cluster &cluster, Forecast &forecast) {
    Connection named = cluster.connect();
    const std::vector<std::string> tables = unlogged_tables(named.session);
    forecast.json["unlogged_tables"] = tables;
    if (!tables.empty())
        forecast.text << "  " << unlogged_warning(tables) << "\n";
}

void tell_backups(const std::string &name, Session &session, Forecast &forecast) {
    const std::uint64_t count = number(session.value("SELECT count(*) FROM pg_catalog.pg_stat_progress_basebackup"));
    forecast.json["base_backups"][name] = count;
    if (count != 0)
        forecast.text << "  base backups of " << name << " that would fail: " << count << "\n";
}

void tell_slots(Cluster &cluster, Session &session, const Address &successor, Forecast &forecast) {
    try {
        const std::string lost = lost_slots(cluster, session, {successor}).names;
        forecast.json["lost_slots"] = split_list(lost);
        if (!lost.empty())
            forecast.text << "  replication slots that would be lost: " << lost << "\n";
    } catch (const Failure &failure) { // it need not let this role in
        forecast.json["lost_slots"] = nullptr;
        forecast.text << "  replication slots may be lost: " << successor.name << " could not be queried for its copies: " << failure.what() << "\n";
    }
}

// Returns the successor.
std::string check_switchover(Cluster &cluster, Connection &primary, const std::string &to, const char *hint) {
    const Answer found = cluster.call(primary, "switchover_check", {null_if_empty(to)});
    if (found.get(0, "obstacle"))
        throw Failure("a switchover would be refused: " + found.text(0, "obstacle"), hint);
    return found.text(0, "successor");
}

// A standby that passes a switchover request on, where the primary accepts no login.  Its `name` is the primary's.
std::optional<Connection> standby_that_relays(Cluster &cluster) {
    std::optional<Connection> found;
    cluster.visit([&found](Connection &server) {
        const auto primary = server.session.try_ask("SELECT name FROM " + server.schema +
                                                    "ha_members WHERE role = 'primary' AND is_primary AND liveness = 'alive' AND NOT is_self");
        if (primary && primary->rows() == 1 && !server.needs_authorization)
            found.emplace(std::move(server)).name = primary->text(0, "name");
        return found.has_value();
    });
    return found;
}

// The server checks the slots. On a terminal, its refusal becomes a question.
bool hand_over_with_consent(Cluster &cluster, Connection &primary, const char *operation, const std::string &to, const SwitchoverOptions &options) {
    primary.session.ask(std::string("SET pg_ha.refuse_slot_loss = ") + (options.accepts_slot_loss ? "off" : "on"));
    // The wait for the cache takes at most a quarter of statement_timeout.  Release 1.6 lacks the setting.
    primary.session.ask("SELECT set_config(name, w.s::text, false), set_config('statement_timeout', (4 * w.s + 300) || 's', false)"
                        " FROM pg_settings, LATERAL (SELECT CASE WHEN $1 THEN 0 ELSE setting::int END) w(s) WHERE name = 'pg_ha.warm_timeout'",
                        {options.accepts_cold_cache ? "true" : "false"});
    try {
        return ask_to_hand_over(cluster, primary, operation, to);
    } catch (const Failure &failure) {
        if (failure.sqlstate() != sqlstate::slots_lost)
            throw;
        try {
            if (!survives_unknown_to_primary(cluster, primary.session))
                Consent{}.require(std::string(failure.what()) + "\nSwitch over anyway?");
        } catch (const Failure &) {
            throw Failure(failure.what(), primary.name + " remains the primary, because that was not confirmed. "
                                                         "Drop a slot that is no longer used. To give the slots up, add --accept-slot-loss.");
        }
    }
    primary.session.ask("SET pg_ha.refuse_slot_loss = off");
    primary.session.ask("SET pg_ha.slot_copy_timeout = 0");
    return ask_to_hand_over(cluster, primary, operation, to);
}

} // namespace

void set_end_lock_holders(Session &session, bool value) { session.ask(std::string("SET pg_ha.end_lock_holders = ") + (value ? "on" : "off")); }

void switch_over(Cluster &cluster, const std::string &to, const SwitchoverOptions &options, const std::string &expected_defect) {
    std::optional<Connection> asked;
    std::exception_ptr no_login; // at the primary, if a standby relays the request
    try {
        asked.emplace(cluster.primary());
    } catch (const Failure &failure) {
        std::optional<Connection> standby = failure.status() == exit_no_primary ? standby_that_relays(cluster) : std::nullopt;
        if (!standby)
            throw;
        std::cerr << "could not log in to " << standby->name << ", so a standby passes the request on\n";
        asked.emplace(std::move(*standby));
        no_login = std::current_exception();
    }
    const std::vector<Address> servers = live_servers(*asked);
    warn_of_readiness(*asked, to, expected_defect);
    const Successor before{asked->name, term_of(asked->session, asked->schema)};
    if (options.ends_lock_holders)
        set_end_lock_holders(asked->session, true);
    const auto begun = Clock::now();
    bool answered = false;
    try {
        answered = hand_over_with_consent(cluster, *asked, no_login ? "request_switchover" : "switchover", to, options);
    } catch (const Failure &) {
        if (no_login && !standby_that_relays(cluster)) // the primary had only just failed
            std::rethrow_exception(no_login);
        throw;
    }
    const auto after = wait_for_successor(cluster, servers, before, Clock::now() + successor_within);
    const std::chrono::duration<double> took = Clock::now() - begun;
    if (!after)
        throw Failure(before.name + (answered ? " has stepped down, but no reachable server reports a new primary after 60 s"
                                              : " did not answer the switchover request, and no other primary was found within 60 s"),
                      "\"pg_hactl status\" shows the primary, or what is blocking an election.", exit_no_primary);
    if (after->name == before.name)
        throw Failure("no switchover: " + before.name + " is the primary again", "SELECT * FROM ha_events on it shows each step.");
    std::cout << after->name << " is the primary" << (after->term.empty() ? "" : " of term " + after->term) << ", after " << before.name
              << "; the switchover took " << format_seconds(took.count(), 2) << "\n";
    if (!to.empty() && after->name != to)
        throw Failure(after->name + " was elected instead of " + to, "SELECT * FROM ha_events there shows why.");
}

// A lock holder is a reason for refusal only at the end, so that the forecast lists all of them.
void foresee_switchover(Cluster &cluster, const std::string &to, const SwitchoverOptions &options, bool json) {
    Connection primary = cluster.primary();
    Session &session = primary.session;
    const std::string &schema = primary.schema, &name = primary.name;
    set_end_lock_holders(session, true);
    const std::string successor = check_switchover(cluster, primary, to, "\"pg_hactl status\" shows the state of each member.");
    const Answer member = session.ask("SELECT * FROM " + schema + "ha_members WHERE name = $1", {successor});
    const std::uint64_t lag = number(member.text(0, "lag_bytes"));
    const bool paused = session.value("SELECT paused FROM " + schema + "ha_cluster") == "t";
    Forecast forecast;
    forecast.json = {{"primary", name}, {"successor", successor}, {"lag_bytes", lag}, {"paused", paused}};
    forecast.text << successor << " would become the primary instead of " << name << "; nothing has been changed\n"
                  << "  WAL that " << successor << " lacks: " << format_bytes(lag)
                  << "; commits would wait until it has replayed all WAL, and if that took 3 s, " << name << " would remain the primary\n";
    forecast.json["warnings"] = warn_of_readiness(primary, successor);
    tell_sessions(primary, forecast);
    tell_prepared(session, successor, forecast);
    tell_unlogged(cluster, forecast);
    tell_backups(name, session, forecast);
    tell_slots(cluster, session, address_of(member, 0), forecast);
    try {
        Connection there = cluster.connect(address_of(member, 0));
        tell_backups(successor, there.session, forecast);
    } catch (const Failure &) { // it need not let this role in
    }
    if (paused)
        forecast.text << "  elections are paused and will stay paused; this does not prevent a switchover\n";
    const Answer last = session.ask("SELECT extract(epoch FROM length)::numeric(9, 2) AS s FROM " + schema +
                                    "ha_failovers WHERE length IS NOT NULL ORDER BY at DESC LIMIT 1");
    if (last.rows() == 1)
        forecast.text << "  the last change of the primary took " << last.text(0, "s") << " s\n";
    std::cout << (json ? json_line(forecast.json) : forecast.text.str()) << std::flush;
    if (!options.ends_lock_holders) {
        set_end_lock_holders(session, false);
        check_switchover(cluster, primary, to, "The switchover would first wait for that transaction. To end its session instead, add --end-lock-holders.");
    }
}

} // namespace pg_ha::cli
