// SPDX-License-Identifier: PostgreSQL
#include "change.hpp"

#include "client/failure.hpp"
#include "client/wait.hpp"
#include "os/process.hpp"
#include "os/strings.hpp"
#include "text.hpp"

#include <chrono>
#include <iostream>
#include <set>

namespace pg_ha::cli {

namespace {

constexpr auto apply_timeout = std::chrono::seconds(30);

// The live members that have yet to load the version, each with its problem if it reports one.
std::set<std::string> members_behind(const Answer &members, const std::string &version) {
    std::set<std::string> behind;
    for (std::size_t row = 0; row < members.rows(); row++) {
        const bool has_it =
            members.is_true(row, "up_to_date") && number(members.text(row, "version")) >= number(version);
        if (has_it || !members.is_true(row, "reachable") || members.is_true(row, "delayed"))
            continue;
        const std::optional<std::string> problem = members.get(row, "problem");
        behind.insert(members.text(row, "member") + (problem ? " (" + *problem + ")" : ""));
    }
    return behind;
}

struct Outcome {
    Answer members;  // ha_config_members
    Answer settings; // ha_config
    ConfigParts parts;
};

// A failover meanwhile only delays the answer.
Outcome wait_until_loaded(Cluster &cluster, const std::string &version, bool with_parts = false,
                          const char *lead = stored_change_lead) {
    std::optional<Outcome> outcome;
    const auto obstacle = [&]() -> std::string {
        Connection primary = cluster.primary();
        Answer members = primary.session.ask("SELECT * FROM " + primary.schema + "ha_config_members");
        if (const std::set<std::string> behind = members_behind(members, version); !behind.empty())
            return "it is not yet in effect on " + os::join(behind, ", ");
        outcome = Outcome{std::move(members), primary.session.ask("SELECT * FROM " + primary.schema + "ha_config"),
                          with_parts ? current_config(cluster).parts : ConfigParts{}};
        return "";
    };
    wait_for_none(
        obstacle,
        {apply_timeout,
         R"("pg_hactl config show" reports each member's state, and "pg_hactl config undo" reverts the change.)", lead,
         true});
    return std::move(outcome).value();
}

Intent intent_between(const ConfigParts &before, const ConfigParts &after, bool is_undo) {
    const std::vector<std::string> added = rules_only_in(after.hba.value_or(""), before.hba.value_or(""));
    return {changed_settings(before.settings.value_or(""), after.settings.value_or("")), added,
            rules_only_in(before.hba.value_or(""), after.hba.value_or("")),
            rules_only_in(before.ident.value_or(""), after.ident.value_or("")),
            !is_undo && added.empty() && rules_only_in(after.ident.value_or(""), before.ident.value_or("")).empty()};
}

std::string pending_restarts(const Answer &settings) {
    std::set<std::string> members;
    std::set<std::string> names;
    for (std::size_t row = 0; row < settings.rows(); row++) {
        if (!settings.is_true(row, "pending_restart"))
            continue;
        members.insert(settings.text(row, "member"));
        names.insert(settings.text(row, "name"));
    }
    if (members.empty())
        return "";
    return "A restart is pending on " + os::join(members, ", ") + " for " + os::join(names, ", ") +
           ". Run: pg_hactl restart --rolling\n";
}

int print_effect(Cluster &cluster, const Outcome &outcome, const Intent &intent, const std::string &heading) {
    const Answer &members = outcome.members;
    std::set<std::string> loaded;
    std::string others;
    for (std::size_t row = 0; row < members.rows(); row++) {
        const std::string name = members.text(row, "member");
        if (members.is_true(row, "up_to_date"))
            loaded.insert(name);
        else if (members.is_true(row, "reachable"))
            others += "  " + name + " will apply the change when its replay catches up\n";
        else
            others += "  " + name + " is not reachable, and will apply the change when it returns\n";
    }
    others += pending_restarts(outcome.settings);
    const Effect effect = examine_effect(cluster, intent, outcome.settings, loaded);
    for (const auto &[remark, where] : effect.remarks)
        std::cout << "  " << (where.empty() ? "" : os::join(where, ", ") + ": ") << remark << "\n";
    for (const std::string &hint : effect.hints)
        std::cout << "  HINT:  " << hint << "\n";
    if (!effect.overridden_on.empty()) {
        std::cout << others << heading << " is stored, but overridden on " << os::join(effect.overridden_on, ", ")
                  << std::endl;
        return exit_failed;
    }
    const bool has_effect = !effect.needs_restart && effect.unchecked_on.empty();
    std::cout << heading << (has_effect ? " is in effect on " : " is stored on ") << os::join(loaded, ", ") << "\n"
              << others << std::flush;
    return exit_done;
}

// The change is done, so it is no failure if the member that is asked does not have the version, or has gone.
void print_changes(Cluster &cluster, const std::string &version) {
    try {
        Connection member = cluster.connect();
        const Answer found = member.session.ask("SELECT changes FROM " + member.schema +
                                                    "ha_config_history WHERE version = $1::pg_catalog.int8",
                                                {version});
        if (found.rows() == 1)
            std::cout << found.text(0, "changes") << "\n";
    } catch (const Failure &) {
        os::leave_if_stopped();
    }
}

} // namespace

ConfigVersion current_config(Cluster &cluster) {
    Connection primary = cluster.primary();
    const Answer row = cluster.call(primary, "config_current", {});
    return {
        row.text(0, "version"), row.text(0, "id"), {row.text(0, "settings"), row.text(0, "hba"), row.text(0, "ident")}};
}

std::string store_config(Cluster &cluster, const std::string &operation, const Parameters &arguments) {
    Connection primary = cluster.primary();
    try {
        return cluster.call(primary, operation, arguments).text(0, "result");
    } catch (const Failure &failure) {
        if (failure.status() != exit_unreachable)
            throw;
        throw Failure(failure.what(),
                      "The change is stored for all members or for none. \"pg_hactl config history\" shows which.",
                      exit_unreachable);
    }
}

std::string replace_config(Cluster &cluster, const ConfigVersion &base, const ConfigParts &parts) {
    return store_config(cluster, "config_replace", {parts.settings, parts.hba, parts.ident, base.id});
}

int report_change(Cluster &cluster, const ConfigVersion &before, const std::string &version,
                  const std::optional<Intent> &intent, bool is_undo) {
    if (version == "0") {
        std::cout << "nothing changed: the cluster has no configuration" << std::endl;
        return exit_done;
    }
    const Outcome outcome = wait_until_loaded(cluster, version, !intent);
    if (version != before.number)
        print_changes(cluster, version);
    return print_effect(cluster, outcome, intent ? *intent : intent_between(before.parts, outcome.parts, is_undo),
                        (version == before.number ? "nothing changed: version " : "version ") + version);
}

void wait_for_config(Cluster &cluster, const char *lead) { wait_until_loaded(cluster, "0", false, lead); }

Overrides config_overrides(Cluster &cluster) {
    Overrides overrides;
    try {
        Connection primary = cluster.primary();
        const Answer rows = primary.session.ask("SELECT member, name FROM " + primary.schema +
                                                "ha_config WHERE overridden OR configured_value <> cluster_value");
        for (std::size_t row = 0; row < rows.rows(); row++)
            overrides.emplace(rows.text(row, "member"), rows.text(row, "name"));
    } catch (const Failure &) {
        os::leave_if_stopped();
    }
    return overrides;
}

bool roll_back_settings(Cluster &cluster, const std::vector<std::string> &names, const std::string &time) {
    const ConfigVersion current = current_config(cluster);
    Connection primary = cluster.primary();
    const std::string earlier = cluster.call(primary, "config_at", {time}).text(0, "settings");
    std::string settings = current.parts.settings.value_or("");
    for (const std::string &name : names)
        if (name != "archive_mode") // it prevents no start, and backups need it
            settings = with_setting_of(earlier, settings, name);
    if (settings == current.parts.settings)
        return false;
    wait_until_loaded(cluster, replace_config(cluster, current, {.settings = settings}));
    return true;
}

} // namespace pg_ha::cli
