// SPDX-License-Identifier: PostgreSQL
#include "routed_sessions.hpp"

#include "cli/output/json.hpp"
#include "cli/output/table.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr std::size_t listed_sessions_max = 20;

// Other users choose these names, and must not control the operator's terminal with them.
std::string without_control_characters(std::string name) {
    std::ranges::replace_if(
        name, [](unsigned char c) { return c < ' ' || c == 0x7f; }, '?');
    return name;
}

bool is_unmovable(const RoutedSession &session) { return !session.survives_switchover; }

bool holds_locks(const RoutedSession &session) { return session.reason_code == "transaction_locks"; }

bool is_carried(const RoutedSession &session) { return holds_locks(session) && session.survives_switchover; }

std::string format_sessions(const RoutedSessions &sessions, bool (*is_listed)(const RoutedSession &),
                            const std::string &heading) {
    constexpr const char *indent = "  "; // and the gap after this column
    std::vector<std::vector<std::string>> rows = {{indent, "PID", "USER", "DATABASE", "APPLICATION", "REASON"}};
    std::size_t count = 0;
    for (const RoutedSession &session : sessions)
        if (is_listed(session) && ++count <= listed_sessions_max)
            rows.push_back({indent, std::to_string(session.pid), without_control_characters(session.user),
                            without_control_characters(session.database), session.application, session.reason});
    if (count == 0)
        return "";
    std::string text = "  " + heading + ": " + std::to_string(count) + "\n" + format_table(rows);
    if (count > listed_sessions_max)
        text += "    and " + std::to_string(count - listed_sessions_max) + " more, which --json lists\n";
    return text;
}

Json session_json(const RoutedSession &session) {
    return {{"pid", session.pid},
            {"user", session.user},
            {"database", text_or_null(session.database)},
            {"application", session.application},
            {"router_address", session.router_address},
            {"reason_code", session.reason_code},
            {"reason", session.reason}};
}

} // namespace

std::optional<RoutedSessions> read_routed_sessions(Session &session, const std::string &schema) {
    const std::optional<Answer> rows = session.try_ask(
        "SELECT r.*, a.usename, a.datname, a.application_name, a.xact_start IS NOT NULL AS in_transaction FROM " +
        schema + "ha_routed_sessions r LEFT JOIN pg_catalog.pg_stat_activity a USING (pid)" +
        " WHERE r.pid = 0 OR a.pid <> pg_catalog.pg_backend_pid() ORDER BY r.pid = 0, r.pid");
    if (!rows)
        return std::nullopt;
    RoutedSessions sessions;
    for (std::size_t row = 0; row < rows->rows(); row++) {
        const std::uint64_t pid = number(rows->text(row, "pid"));
        sessions.push_back(
            {.pid = pid,
             .router_address = rows->text(row, "router_address"),
             .user = rows->text(row, pid != 0 ? "usename" : "pool_user"),
             .database = rows->text(row, pid != 0 ? "datname" : "pool_database"),
             .application = rows->text(row, "application_name"),
             .in_transaction = rows->is_true(row, "in_transaction"),
             .can_move = rows->is_true(row, "can_move"),
             .survives_switchover = !rows->get(row, "reason_code") || rows->is_true(row, "survives_switchover"),
             .reason_code = rows->text(row, "reason_code"),
             .reason = rows->text(row, "reason")});
    }
    return sessions;
}

std::string format_routed_sessions(const RoutedSessions &sessions) {
    if (sessions.empty())
        return "";
    const auto moving = std::ranges::count_if(sessions, &RoutedSession::survives_switchover);
    const auto busy = std::ranges::count_if(sessions, [](const RoutedSession &session) {
        return session.survives_switchover && session.in_transaction && !is_carried(session);
    });
    std::string text = "  routed sessions that would move: " + std::to_string(moving);
    if (busy != 0)
        text += ", of which " + std::to_string(busy) + " would lose a transaction if it outlasts pg_ha.drain_timeout";
    return text + "\n" +
           format_sessions(sessions, is_carried, "transactions that would keep their locks, but not in a failover") +
           format_sessions(sessions, is_unmovable, "routed sessions that cannot move");
}

Json unmovable_json(const RoutedSessions &sessions) {
    Json list = Json::array();
    for (const RoutedSession &session : sessions)
        if (is_unmovable(session))
            list.push_back(session_json(session));
    return list;
}

Json lock_holders_json(const RoutedSessions &sessions) {
    Json list = Json::array();
    for (const RoutedSession &session : sessions)
        if (holds_locks(session)) {
            list.push_back(session_json(session));
            list.back()["carried"] = is_carried(session);
        }
    return list;
}

} // namespace pg_ha::cli
