// SPDX-License-Identifier: PostgreSQL
#include "effect.hpp"

#include "cli/host/hba_rules.hpp"
#include "cli/output/json.hpp"
#include "net/rule_match.hpp"
#include "os/process.hpp"

namespace pg_ha::cli {

namespace {

void examine_setting(Effect &effect, const Answer &settings, std::size_t row) {
    const std::string name = settings.text(row, "name");
    const std::string source = settings.text(row, "source");
    effect.needs_restart = effect.needs_restart || settings.is_true(row, "pending_restart");
    if (!settings.is_true(row, "overridden"))
        return;
    effect.remarks[name + " is overridden by " + source].insert(settings.text(row, "member"));
    effect.overridden_on.insert(settings.text(row, "member"));
    effect.hints.insert(source == "ALTER SYSTEM"
                            ? "Run ALTER SYSTEM RESET " + name + " there, and reload. In a container, also remove -c " +
                                  name + " from its arguments."
                            : "Remove " + name + " from " + source + " there.");
}

// Such a value is a deliberate exception, so it is no failure.
void examine_role_settings(Effect &effect, Connection &member, const std::set<std::string> &names) {
    const Answer found = member.session.ask(
        "SELECT DISTINCT pg_catalog.lower(pg_catalog.split_part(pg_catalog.unnest(setconfig), '=', 1)) AS name"
        " FROM pg_catalog.pg_db_role_setting s WHERE NOT EXISTS"
        " (SELECT FROM pg_catalog.pg_roles r WHERE r.oid = s.setrole AND rolreplication AND NOT rolsuper)");
    for (std::size_t row = 0; row < found.rows(); row++)
        if (const std::string name = found.text(row, "name"); names.contains(name))
            effect.remarks.try_emplace("some roles or databases keep their own " + name + "; see \\drds in psql");
}

std::string place_and_text(const HbaRule &rule) { return rule.place + " (" + rule_text(rule) + ")"; }

void examine_rules(Effect &effect, const Intent &intent, const std::string &member, const Answer &files) {
    const auto remark = [&](const std::string &text, bool overrides, const char *hint) {
        effect.remarks[text].insert(member);
        if (!overrides)
            return;
        effect.overridden_on.insert(member);
        effect.hints.insert(hint);
    };
    const char *remove_hint = "Remove that line too. A member's own line must be removed in its file, with a reload.";
    const HbaRules hba = hba_rules_in_json(files.text(0, "hba"));
    for (const std::string &line : intent.added_hba)
        if (const std::optional<HbaRule> rule = parse_hba_rule(line))
            for (const RuleMatch &match : rules_hiding(hba, *rule))
                remark(place_and_text(hba[match.index]) + (match.is_total ? " matches" : " may match") + " before \"" +=
                       line + "\"",
                       match.is_total, "The first matching line counts. \"config set --first --hba\" moves a line up.");
    for (const std::string &line : intent.removed_hba)
        if (const std::optional<HbaRule> rule = parse_hba_rule(line))
            if (const std::optional<RuleMatch> match = rule_replacing(hba, *rule))
                remark(place_and_text(hba[match->index]) + (match->is_total ? " still matches" : " may still match") +
                           " the clients of \"" += line + "\"",
                       match->is_total && intent.revokes, remove_hint);
    for (const Json &row : json_from_server(files.text(0, "ident"), Json::array())) {
        const std::vector<HbaField> mapping = {
            {row.value("map_name", "")}, {row.value("sys_name", "")}, {row.value("pg_username", "")}};
        for (const std::string &line : intent.removed_ident)
            if (hba_fields(line) == mapping)
                remark("line " + row.at("line_number").dump() + " of pg_ident.conf still has \"" += line + "\"",
                       intent.revokes, remove_hint);
    }
}

} // namespace

Effect examine_effect(Cluster &cluster, const Intent &intent, const Answer &settings,
                      const std::set<std::string> &members) {
    Effect effect;
    for (std::size_t row = 0; row < settings.rows(); row++)
        if (intent.settings.contains(settings.text(row, "name")) && members.contains(settings.text(row, "member")))
            examine_setting(effect, settings, row);
    if (!intent.added_hba.empty() || !intent.removed_hba.empty() || !intent.removed_ident.empty())
        effect.unchecked_on = members;
    // The change is stored, so a member that cannot be queried is only reported.
    const auto attempt = [&effect](const auto &query) {
        try {
            query();
        } catch (const Failure &failure) {
            os::leave_if_stopped();
            effect.remarks.try_emplace(std::string("could not check the effect: ") + failure.what());
        }
    };
    attempt([&] {
        Connection any = cluster.connect();
        examine_role_settings(effect, any, intent.settings);
        const Answer all = any.session.ask("SELECT * FROM " + any.schema + "ha_members");
        for (std::size_t row = 0; row < all.rows(); row++)
            if (const Address address = address_of(all, row); effect.unchecked_on.contains(address.name))
                attempt([&] {
                    Connection member = cluster.connect(address);
                    examine_rules(effect, intent, address.name, cluster.call(member, "config_rules"));
                    effect.unchecked_on.erase(address.name);
                });
    });
    return effect;
}

} // namespace pg_ha::cli
