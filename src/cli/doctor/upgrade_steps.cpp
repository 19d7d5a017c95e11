// SPDX-License-Identifier: PostgreSQL
#include "upgrade_steps.hpp"

#include <algorithm>
#include <array>
#include <format>

namespace pg_ha::cli {

namespace {

struct ChangelogStep {
    // The rest of a query that has a row if the step applies. "{}" stands for the extension's schema.
    const char *condition;
    const char *text;
};

constexpr std::array upgrade_steps = std::to_array<ChangelogStep>({
    {"FROM {}ha_members WHERE voter AND kind = 'data' HAVING count(*) >= 3 AND NOT (SELECT has_minimum FROM site)",
     "Commits now wait while no standby streams. To continue with a single copy, run \"pg_hactl set "
     "min_sync_standbys=0\"."},
    {"FROM {}ha_settings, site WHERE has_minimum AND name = 'min_sync_standbys' AND coalesce(value, own) = '0'",
     "min_sync_standbys is set to 0, so a commit can have a single copy. If that only states the old default, run "
     "\"pg_hactl set min_sync_standbys=-1\" after the rolling restart."},
    {"FROM site WHERE has_routers",
     "Update the routers too. They now disconnect a client whose transaction is lost. For an application that cannot "
     "reconnect, set pg_ha.on_lost_transaction = error."},
    {"FROM {}ha_members WHERE NOT voter AND kind = 'data'",
     "A standby that is over 10 s behind now takes no reads. Raise pg_ha.max_read_age on replicas for reports."},
    {"FROM {}ha_config_members WHERE delayed",
     "Delayed standbys now take no reads. Print the URIs again, or select those standbys with the tag \"delayed\"."},
    {"FROM site WHERE NOT pg_has_role(role, 'pg_monitor', 'USAGE')",
     "Before the rolling restart, grant pg_monitor to the replication role, and let it log in to the database "
     "postgres."},
    {"FROM site WHERE has_slots",
     "A switchover now refuses to lose a replication slot, so drop abandoned slots. From PostgreSQL 17 on, each "
     "standby needs room for copies of the logical slots; before 17, they make the status degraded."},
    {"FROM pg_settings WHERE name = 'sync_replication_slots' AND setting = 'on'",
     "Members now turn sync_replication_slots off. Remove calls of pg_sync_replication_slots()."},
    {"FROM pg_proc, aclexplode(proacl) acl WHERE proname ^@ 'ha_' AND probin ~ 'pg_ha' AND acl.grantee <> 0"
     " AND NOT pg_has_role(acl.grantee, 'ha_operator', 'USAGE') AND NOT has_function_privilege('pg_monitor', oid, "
     "'EXECUTE')",
     "A grant of EXECUTE no longer lets a role operate the cluster. Grant ha_operator to the roles that should."},
    {"FROM pg_subscription WHERE subenabled",
     "Raise max_worker_processes by 8, so that pg_ha's workers leave room for the subscriptions."},
    {"FROM pg_settings WHERE name = 'pg_ha.http_port' AND setting <> '0'",
     "Install the new alert rules. The metrics omit the lag of an unreachable member."},
    {"FROM pg_settings WHERE name = 'pg_ha.webhook_url' AND setting <> ''",
     "Webhooks now take only the options proxy and header, and those for certificates, from .curlrc."},
});

} // namespace

void note_upgrade_steps(Session &member, const std::vector<ServerFacts> &servers, const std::string &role,
                        Report &report) {
    if (member.ask("SELECT FROM pg_extension WHERE extname = 'pg_ha' AND extversion ^@ '1.'").rows() == 0)
        return;
    const bool has_routers = std::ranges::any_of(
        servers, [](const ServerFacts &server) { return server.routed && !server.routed->empty(); });
    const bool has_slots = std::ranges::any_of(servers, &ServerFacts::has_slots_of_others);
    const std::string schema = member.required_schema();
    const std::string site = std::format(
        "WITH site AS (SELECT oid AS role, $2::bool AS has_routers, $3::bool AS has_slots, EXISTS (SELECT FROM"
        " {}ha_settings s, pg_settings p WHERE s.name = 'min_sync_standbys' AND p.name = 'pg_ha.' || s.name AND"
        " coalesce(value, CASE WHEN p.source <> 'default' THEN p.setting END, '-1') <> '-1') AS has_minimum"
        " FROM pg_roles WHERE rolname = $1) SELECT ",
        schema);
    std::string text = "The upgrade to 2.0 is not finished. These steps of the changelog apply to this site:";
    for (const ChangelogStep &step : upgrade_steps) {
        const std::string condition = std::vformat(step.condition, std::make_format_args(schema));
        if (member.ask(site + condition, {role, has_routers ? "t" : "f", has_slots ? "t" : "f"}).rows() > 0)
            text += "\n  - " + std::string(step.text);
    }
    report.note(text + "\nThe changelog also has steps for what this command cannot see: scripts, idle routers, "
                       "and grants in other databases, to PUBLIC or to pg_monitor.");
}

} // namespace pg_ha::cli
