// SPDX-License-Identifier: PostgreSQL
//
// What SQL shows of the cluster's configuration: the history, each member's values, and the row of ha_health. Also
// ha_config_peer(), by which members ask each other.
#include "cache/working_set.hpp"
#include "cluster_events.hpp"
#include "config.hpp"
#include "core/short_text.hpp"
#include "os/strings.hpp"
#include "member_files.hpp"
#include "peers.hpp"
#include "restart_turns.hpp"
#include "shared/compat.hpp"
#include "sql_values.hpp"
#include "store.hpp"
#include "validation.hpp"

extern "C" {
#include "access/xlogrecovery.h"
#include "catalog/pg_authid.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/acl.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"

PG_FUNCTION_INFO_V1(ha_config_versions);
PG_FUNCTION_INFO_V1(ha_config_status);
PG_FUNCTION_INFO_V1(ha_config_member_status);
PG_FUNCTION_INFO_V1(ha_config_check);
PG_FUNCTION_INFO_V1(ha_config_peer);
}

namespace pg_ha::config {

namespace {

constexpr int report_timeout_s = 5;

// A member needs a moment to follow a change, and another until its heartbeat says so.
constexpr uint64 follow_grace_ns = 3 * second_ns;

struct SettingReport {
    Nullable value, configured;
    std::string source;
    bool pending_restart = false, overridden = false;
};

struct MemberReport {
    std::string name;
    bool reachable = false;
    std::string stamp{}, problem{};
    bool delayed = false;
    std::map<std::string, SettingReport> settings{};
};

// ---- on each member ----

std::string flag(bool value) { return value ? "t" : "f"; }
std::string pack_nullable(const Nullable &value) { return value ? "=" + *value : ""; }
Nullable unpack_nullable(const std::string &field) { return field.empty() ? Nullable{} : field.substr(1); }

// A setting of a library that is not loaded may be a secret, too.
bool is_restricted(const config_generic *setting) {
    return setting == nullptr || (setting->flags & (GUC_SUPERUSER_ONLY | GUC_CUSTOM_PLACEHOLDER)) != 0;
}

// PostgreSQL keeps its flag after the line that caused it is gone, and sets it although the command line counts more.
bool needs_restart(const config_generic *setting, const Line *line) {
    return (setting->status & GUC_PENDING_RESTART) != 0 && setting->source != PGC_S_ARGV &&
           (line != nullptr || setting->source == PGC_S_FILE) &&
           (line == nullptr || strcmp(setting->name, "data_directory") != 0 ||
            line->value != DataDir + std::string("/")); // it also takes a final slash for a change
}

// The server's value, not one that this session, its role or its database has set.
Nullable server_value(const config_generic *setting, const Line *line) {
    if (setting == nullptr)
        return std::nullopt;
    if (setting->source > PGC_S_ARGV && setting->source != PGC_S_OVERRIDE)
        return line != nullptr ? Nullable(line->value) : std::nullopt;
    const char *value = nullptr;
    guarded([&] {
        Oid user = InvalidOid;
        int security = 0;
        GetUserIdAndSecContext(&user, &security);
        SetUserIdAndSecContext(BOOTSTRAP_SUPERUSERID, security | SECURITY_LOCAL_USERID_CHANGE);
        value = GetConfigOptionByName(setting->name, nullptr, false);
        SetUserIdAndSecContext(user, security);
    });
    return value;
}

// The replication role can read the cluster's values in the WAL, but not a value in this member's own files.
Fields report_settings(bool shows_own_secrets) {
    const Lines lines = read_lines();
    const Settings cluster = cluster_settings_in(lines);
    Names names;
    for (const auto &[name, value] : cluster)
        names.insert(name);
    std::span<config_generic *> settings;
    guarded([&settings] { settings = all_settings(); });
    for (const config_generic *setting : settings)
        if ((setting->status & GUC_PENDING_RESTART) != 0 &&
            needs_restart(setting, last_line(lines, os::lower_case(setting->name))))
            names.insert(os::lower_case(setting->name));
    Fields rows;
    for (const std::string &name : names) {
        const config_generic *setting = setting_named(name);
        const Line *line = last_line(lines, name);
        const bool shown =
            shows_own_secrets || !is_restricted(setting) || (line != nullptr && line->origin == Origin::cluster);
        rows.push_back(pack({name, shown ? pack_nullable(server_value(setting, line)) : "",
                             shown && line != nullptr ? pack_nullable(line->value) : "",
                             line != nullptr ? line->source() : "default",
                             flag(setting != nullptr && needs_restart(setting, line)),
                             flag(line != nullptr && cluster.contains(name) && cluster.at(name) != line->value &&
                                  !is_own_setting(name))}));
    }
    return rows;
}

std::string answer_report() {
    const bool delayed =
        RecoveryInProgress() && (recovery_min_apply_delay > 0 || GetRecoveryPauseState() != RECOVERY_NOT_PAUSED);
    bool reads_all = false;
    guarded([&reads_all] { reads_all = has_privs_of_role(GetUserId(), ROLE_PG_READ_ALL_SETTINGS); });
    Fields fields = {loaded_stamp, flag(delayed), config_status().drift};
    try {
        for (std::string &row : report_settings(reads_all))
            fields.push_back(std::move(row));
    } catch (const Refusal &refusal) {
        fields[2] = refusal.what();
    }
    return pack(fields);
}

// ---- on the member that a client asks ----

MemberReport unpack_report(const std::string &name, const std::string &packed) {
    const Fields fields = unpack(packed);
    MemberReport report{name, true, fields.at(0), fields.at(2), fields.at(1) == "t"};
    for (std::size_t i = 3; i < fields.size(); i++) {
        const Fields row = unpack(fields[i]);
        report.settings[row.at(0)] = {unpack_nullable(row.at(1)), unpack_nullable(row.at(2)), row.at(3),
                                      row.at(4) == "t", row.at(5) == "t"};
    }
    return report;
}

std::vector<MemberReport> collect_reports() {
    std::vector<MemberReport> reports;
    std::vector<MemberRow> others;
    for (const MemberRow &member : data_members()) {
        require_home_database();
        if (member.self)
            reports.push_back(unpack_report(member.name, answer_report()));
        else if (is_alive(member))
            others.push_back(member);
        else
            reports.push_back({member.name, false, "", "it sends no heartbeats"});
    }
    for (const Answer &answer : ask_members(others, "report", "", report_timeout_s))
        reports.push_back(answer.error ? MemberReport{answer.member.name, false, "", answer.error->what()}
                                       : unpack_report(answer.member.name, answer.text));
    std::ranges::sort(reports, {}, &MemberReport::name);
    return reports;
}

void put_settings(FunctionCallInfo fcinfo, const MemberReport &report, const Settings &cluster, bool is_superuser) {
    Names names;
    for (const auto &[name, value] : cluster)
        names.insert(name);
    for (const auto &[name, setting] : report.settings)
        names.insert(name);
    for (const std::string &name : names) {
        const bool shown = is_superuser || !is_restricted(setting_named(name));
        std::vector<Nullable> row = {report.name, name,
                                     shown && cluster.contains(name) ? Nullable(cluster.at(name)) : std::nullopt};
        if (const auto found = report.settings.find(name); found != report.settings.end()) {
            const SettingReport &setting = found->second;
            row.insert(row.end(), {shown ? setting.value : std::nullopt, shown ? setting.configured : std::nullopt,
                                   setting.source, flag(setting.pending_restart), flag(setting.overridden)});
        }
        put_row(fcinfo, row);
    }
}

std::string drift_of(const MemberRow &member, const ConfigStatus &own, int64 newest) {
    const std::string name = member.name;
    const double version = member.self ? static_cast<double>(own.version) : member.resources[Resource::config_version];
    if (member.self && own.drift[0] != '\0')
        return name + ": " + own.drift;
    if (!member.self && member.resources[Resource::config_drift] == 1)
        return name + " has configuration drift";
    if (std::isnan(version))
        return name + " reports no configuration version";
    // Only a server that has the newest version knows how long ago that came.
    const auto delay_ns = static_cast<uint64>(std::fmax(member.resources[Resource::apply_delay], 0) * second_ns);
    const bool just_changed =
        own.version == newest ? boot_now_ns() - own.loaded_ns < follow_grace_ns + delay_ns : delay_ns > 0;
    if (version < static_cast<double>(newest) && !just_changed)
        return name + " has configuration version " + std::to_string(std::lround(version)) + " of " +
               std::to_string(newest);
    return "";
}

void require_member_role() {
    require_library();
    if (!superuser() && !has_rolreplication(GetUserId()))
        ereport(ERROR, (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
                        errmsg("must be superuser or have the attribute REPLICATION to call this function")));
}

} // namespace

bool read_drift(HealthRow *row) {
    bool in_use = false;
    raise_on_failure([&] {
        const ConfigStatus own = config_status();
        const int64 newest = std::max(own.version, newest_reported_version(*cluster_snapshot(), false));
        in_use = newest > 0 || own.failed;
        std::vector<MemberRow> members = data_members();
        std::ranges::stable_sort(members, {}, &MemberRow::self); // the longest text comes last, where it may be cut
        Fields problems;
        for (const MemberRow &member : members)
            if (std::string drift = is_alive(member) ? drift_of(member, own, newest) : ""; !drift.empty())
                problems.push_back(std::move(drift));
        *row = {"config_drift", static_cast<double>(problems.size()), "", ""};
        strlcpy(row->problem, shortened(os::join(problems, ", "), sizeof(row->problem) - 1).c_str(),
                sizeof(row->problem));
        if (!problems.empty())
            strlcpy(row->hint,
                    "See ha_config_members. Remove an override with ALTER SYSTEM RESET, correct a value "
                    "with pg_hactl config, or repair the files with SELECT ha_config_apply().",
                    sizeof(row->hint));
    });
    make_readable(row->problem);
    return in_use;
}

} // namespace pg_ha::config

Datum ha_config_versions(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    pg_ha::require_library();
    InitMaterializedSRF(fcinfo, 0);
    raise_on_failure([fcinfo] {
        require_home_database();
        for (const StoredVersion &stored : stored_versions(PG_NARGS() > 0 ? PG_GETARG_INT32(0) : INT_MAX)) {
            const Version &version = stored.version;
            const char *changed_at = nullptr;
            pg_ha::guarded([&] { changed_at = timestamptz_to_str(stored.changed_at); }); // ISO, whatever DateStyle is
            put_row(fcinfo, {std::to_string(version.number), version.id, changed_at, stored.changed_by, stored.changes,
                             settings_text(version.content.settings), version.content.hba, version.content.ident});
        }
    });
    return static_cast<Datum>(0);
}

Datum ha_config_status(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    pg_ha::require_library();
    InitMaterializedSRF(fcinfo, 0);
    const bool is_superuser = superuser();
    raise_on_failure([=] {
        const Settings cluster = newest_version().version.content.settings;
        for (const MemberReport &report : collect_reports())
            put_settings(fcinfo, report, cluster, is_superuser);
    });
    return static_cast<Datum>(0);
}

Datum ha_config_member_status(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    pg_ha::require_library();
    InitMaterializedSRF(fcinfo, 0);
    raise_on_failure([fcinfo] {
        const std::string stamp = newest_stamp();
        for (const MemberReport &report : collect_reports()) {
            const auto known = [&report](const std::string &value) {
                return report.reachable ? Nullable(value) : std::nullopt;
            };
            const bool pending =
                std::ranges::any_of(report.settings, [](const auto &entry) { return entry.second.pending_restart; });
            put_row(fcinfo, {report.name, flag(report.reachable),
                             known(std::to_string(strtoll(report.stamp.c_str(), nullptr, 10))),
                             known(flag(report.stamp == stamp)), known(flag(report.delayed)), known(flag(pending)),
                             report.problem.empty() ? std::nullopt : Nullable(report.problem)});
        }
    });
    return static_cast<Datum>(0);
}

Datum ha_config_check(PG_FUNCTION_ARGS) {
    pg_ha::config::require_cluster();
    pg_ha::config::require_startable();
    PG_RETURN_VOID();
}

Datum ha_config_peer(PG_FUNCTION_ARGS) {
    using namespace pg_ha::config;
    require_member_role();
    text *result = nullptr;
    raise_on_failure([&] {
        const std::string request = text_argument(fcinfo, 0).value_or(""),
                          payload = text_argument(fcinfo, 1).value_or("");
        std::string answer;
        if (request == "validate")
            answer = answer_validate(payload);
        else if (request == "confirm")
            answer = answer_confirm(payload);
        else if (request == "restarts")
            answer = answer_restarts(payload);
        else if (request == "turn")
            answer = take_restart_turn(payload);
        else if (request == "events")
            answer = answer_events();
        else if (request == "report")
            answer = answer_report();
        else if (request == "working set")
            answer = pg_ha::cache::describe_working_set([] { pg_ha::guarded([] { CHECK_FOR_INTERRUPTS(); }); });
        else
            throw Refusal("unknown request " + in_quotes(request), "", "Only members call this function.");
        pg_ha::guarded([&] {
            pg_ha::make_readable(answer.data());
            result = cstring_to_text(answer.c_str());
        });
    });
    PG_RETURN_TEXT_P(result);
}
