// SPDX-License-Identifier: PostgreSQL
#include "survey.hpp"

#include "os/strings.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr const char *start_time_query = "SELECT extract(epoch FROM pg_catalog.pg_postmaster_start_time()) AS started";
constexpr const char *other_columns =
    ", s.*, pg_catalog.current_setting('pg_ha.replaced_files') AS replaced,"
    " pg_catalog.current_setting('recovery_min_apply_delay') <> '0' AS delayed,"
    " EXISTS (SELECT FROM pg_catalog.pg_stat_wal_receiver WHERE status = 'streaming') AS streams,"
    " EXISTS (SELECT FROM pg_catalog.pg_stat_progress_basebackup) AS backs_up FROM ";

// Of an array of numbers or of settings' names, which need no quotes.
std::vector<std::string> elements_of(const std::string &array) {
    return array.size() > 2 ? os::split(array.substr(1, array.size() - 2), ',') : std::vector<std::string>();
}

RecoveryParameters limits_of_array(const std::string &array) {
    RecoveryParameters limits{};
    const std::vector<std::string> elements = elements_of(array);
    for (std::size_t i = 0; i < std::min(limits.size(), elements.size()); i++)
        limits[i] = static_cast<std::uint32_t>(number(elements[i]));
    return limits;
}

void query_member(Cluster &cluster, RollingServer &server, Postmaster &postmaster) {
    Connection member = cluster.connect(postmaster.address, Session::Kind::brief);
    const Answer status =
        member.session.ask(std::string(start_time_query) + other_columns + member.schema + "ha_restart_status() s");
    postmaster.started = status.text(0, "started");
    postmaster.sends_base_backup = status.is_true(0, "backs_up");
    postmaster.failure = status.text(0, "failure");
    if (const std::string replaced = status.text(0, "replaced"); !replaced.empty())
        server.outdated = replaced + " replaced since its start";
    server.streams = server.streams && status.is_true(0, "streams"); // a heartbeat may predate its restart
    server.delayed = status.is_true(0, "delayed");
    server.pending = elements_of(status.text(0, "pending"));
    server.limits = {limits_of_array(status.text(0, "limits")), limits_of_array(status.text(0, "configured_limits")),
                     limits_of_array(status.text(0, "wal_limits"))};
    for (const char *limit : recovery_parameter_names)
        std::erase(server.pending, limit);
}

} // namespace

const RollingServer &Survey::server(const std::string &name) const {
    const auto found = std::ranges::find(servers, name, &RollingServer::name);
    if (found == servers.end())
        throw Failure(name + " is no longer a member");
    return *found;
}

const RollingServer *Survey::primary() const {
    const auto found = std::ranges::find_if(servers, &RollingServer::primary);
    return found == servers.end() ? nullptr : &*found;
}

Survey take_survey(Cluster &cluster) {
    Survey survey{look(cluster), {}, {}};
    const Answer &members = survey.view.members;
    const std::vector<DefectiveMember> defective = defective_members(survey.view.verdicts);
    for (std::size_t row = 0; row < members.rows(); row++) {
        if (members.text(row, "kind") == "witness")
            continue;
        RollingServer &server = survey.servers.emplace_back();
        server.name = members.text(row, "name");
        server.primary = members.is_true(row, "is_primary");
        server.voter = members.is_true(row, "voter");
        server.may_lead = members.text(row, "priority") != "0" && !only_reads(members, row);
        server.streams = members.is_true(row, "streaming");
        server.has_low_limits = std::ranges::any_of(defective, [&server](const DefectiveMember &member) {
            return member.name == server.name && std::ranges::count(member.codes, "limits_too_low") > 0;
        });
        Postmaster &postmaster = survey.postmasters[server.name];
        postmaster.address = address_of(members, row);
        query_member(cluster, server, postmaster);
    }
    return survey;
}

// The view needs the database postgres. A member with a defect may replay nothing until it is restarted.
std::string member_without_newest_config(Cluster &cluster) {
    Connection primary = cluster.primary();
    const std::optional<Answer> behind = primary.session.try_ask(
        "SELECT member FROM " + primary.schema + "ha_config_members JOIN " + primary.schema +
        "ha_fitness ON name = member WHERE reachable AND NOT delayed AND NOT up_to_date AND problem IS NULL"
        " AND reasons = '{}'");
    return behind ? behind->text(0, "member") : "";
}

// Each standby is asked itself, because a heartbeat may predate its restart.
std::string unchecked_standby(Cluster &cluster, const Survey &survey) {
    const auto row_on = [&](const RollingServer &asked, const std::string &name) {
        Connection member = cluster.connect(survey.postmasters.at(asked.name).address, Session::Kind::brief);
        const std::string query = "SELECT 'schema_unchecked' = ANY (reason_codes) AS unchecked, can_be_promoted FROM " +
                                  member.schema + "ha_members JOIN " + member.schema +
                                  "ha_fitness USING (name) WHERE name = $1";
        return member.session.try_ask(query, {name}).value_or(Answer({}, {}));
    };
    for (const RollingServer &server : survey.servers) {
        if (server.primary || !server.may_lead)
            continue;
        const Answer own = row_on(server, server.name);
        if (own.is_true(0, "unchecked"))
            return server.name;
        if (own.text(0, "can_be_promoted") == "f" &&
            row_on(*survey.primary(), server.name).is_true(0, "can_be_promoted"))
            return server.name;
    }
    return "";
}

std::string successor_for_older_primary(Cluster &cluster, const Survey &survey) {
    Connection primary = cluster.connect(survey.postmasters.at(survey.primary()->name).address, Session::Kind::brief);
    const std::optional<Answer> standbys = primary.session.try_ask(
        "WITH standbys AS (SELECT name, priority, reasons, 'other' = ANY (reasons) AS is_unranked FROM " +
        primary.schema + "ha_members JOIN " + primary.schema +
        "ha_fitness USING (name) WHERE voter AND streaming AND priority > 0 AND can_be_promoted)"
        " SELECT name FROM standbys WHERE EXISTS (SELECT FROM standbys WHERE is_unranked)"
        " ORDER BY priority DESC, is_unranked, pg_catalog.cardinality(reasons), name");
    for (std::size_t row = 0; standbys && row < standbys->rows(); row++) {
        std::string name = standbys->text(row, "name");
        try {
            if (!cluster.call(primary, "switchover_check", {name}).get(0, "obstacle"))
                return name;
        } catch (const Failure &) { // the role may be allowed only the switchover itself
            break;
        }
    }
    return "";
}

std::string start_time_of(Cluster &cluster, const Address &address) {
    return cluster.connect(address, Session::Kind::brief).session.value(start_time_query);
}

} // namespace pg_ha::cli
