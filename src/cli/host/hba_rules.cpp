// SPDX-License-Identifier: PostgreSQL
#include "hba_rules.hpp"

#include "cli/output/json.hpp"
#include "client/failure.hpp"
#include "member_login.hpp"
#include "net/addresses.hpp"
#include "net/hba_file.hpp"
#include "os/files.hpp"
#include "os/strings.hpp"
#include "reach.hpp"

#include <algorithm>
#include <bit>
#include <bitset>
#include <sstream>

namespace pg_ha::cli {

namespace {

constexpr const char *default_method = "scram-sha-256";

bool field_has(const HbaField &field, const std::string &word) { return std::ranges::count(field, word) > 0; }

bool admits_members(const HbaRule &rule, const MemberAccess &access) {
    const bool local = is_loopback(rule.address.substr(0, rule.address.find('/'))) || rule.address == "samehost";
    return rule.method != "reject" && (!local || access.on_loopback);
}

// The role may be in a group, a file or a pattern.
bool may_match_role(const HbaRule &rule, const std::string &role) {
    return std::ranges::any_of(rule.users, [&role](const std::string &user) {
        return user == role || user == "all" || user.find_first_of("+@/") == 0;
    });
}

// pg_hactl's role needs a line that takes its password.
bool applies_to_role(const HbaRule &rule, const std::string &role) {
    return role == members_role ? field_has(rule.users, role) : may_match_role(rule, role);
}

bool covers_database(const HbaRule &rule, const std::string &database) {
    return field_has(rule.databases, database) || (database != "replication" && field_has(rule.databases, "all"));
}

// Two networks may overlap if one result begins with the other: the family, and for IPv4 the bits of the prefix.
// Empty for a host name or a keyword.
std::string prefix_bits(const std::string &network) {
    const std::size_t slash = network.find('/');
    if (slash == std::string::npos)
        return "";
    if (network.find(':') != std::string::npos)
        return "6";
    std::istringstream groups(network.substr(0, slash));
    std::string bits;
    for (std::string group; std::getline(groups, group, '.');)
        bits += std::bitset<8>(number(group)).to_string();
    return "4" + bits.substr(0, number(network.substr(slash + 1)));
}

// A line for all addresses is the site's default, to which the members' lines are meant to be an exception.
// apply_site_demands() covers the lines that reject unencrypted connections.
bool is_overruled_by(const HbaRule &reject, const HbaRule &added) {
    const std::string rejected = prefix_bits(reject.address);
    const std::string admitted = prefix_bits(added.address);
    if (reject.address == "all" || reject.address.ends_with("/0") || reject.type.starts_with("hostno"))
        return false;
    const auto covers = [&reject](const std::string &database) { return covers_database(reject, database); };
    return may_match_role(reject, added.users.front()) && std::ranges::any_of(added.databases, covers) &&
           (rejected.starts_with(admitted) || admitted.starts_with(rejected));
}

HbaRules rules_admitting(const HbaRules &site, const MemberAccess &access, const std::string &database) {
    HbaRules found;
    for (const HbaRule &rule : site)
        if (covers_database(rule, database) && admits_members(rule, access) && applies_to_role(rule, access.role))
            found.push_back(rule);
    return found;
}

bool site_rejects(const HbaRules &site, const char *type) {
    return std::ranges::any_of(site, [type](const HbaRule &r) { return r.type == type && r.method == "reject"; });
}

// The option clientcert=..., if every line for other hosts demands a certificate. Otherwise empty.
std::string certificate_option(const HbaRules &site, const MemberAccess &access) {
    std::string option;
    for (const HbaRule &rule : site) {
        if (!admits_members(rule, access))
            continue;
        if (field_has(rule.options, "clientcert=verify-ca"))
            option = "clientcert=verify-ca";
        else if (rule.method != "cert" && !field_has(rule.options, "clientcert=verify-full"))
            return "";
        else if (option.empty())
            option = "clientcert=verify-full";
    }
    return option;
}

// Adds what the site demands of all connections.
void apply_site_demands(HbaRule &rule, const HbaRules &site, const MemberAccess &access) {
    const bool uses_tls = access.has_tls && std::ranges::any_of(site, [&access](const HbaRule &other) {
                              return other.type == "hostssl" && admits_members(other, access);
                          });
    if (site_rejects(site, "hostnogssenc"))
        rule.type = "hostgssenc";
    else if (uses_tls || site_rejects(site, "hostnossl") || demands_tls(access.login))
        rule.type = "hostssl";
    if (rule.type == "hostssl" && !access.has_tls)
        throw Failure("members have to connect with TLS, but ssl is off on this server",
                      "Give it a certificate and set ssl = on. Nothing has been changed.");
    const std::string option = rule.type == "hostssl" ? certificate_option(site, access) : "";
    const auto is_clientcert = [](const std::string &other) { return other.starts_with("clientcert="); };
    if (option.empty() || rule.method == "cert" || std::ranges::any_of(rule.options, is_clientcert))
        return;
    if (!has_client_certificate(access.login))
        throw Failure("pg_hba.conf demands a client certificate, and role \"" + access.role + "\" has none",
                      "Add -c \"pg_ha.replication_conninfo=sslcert=FILE sslkey=FILE\". Nothing has been changed.");
    rule.options.push_back(option);
}

// Every added line is made here, so that none trusts a login or falls short of the site's demands.
HbaRule rule_modeled_on(HbaRule rule, const HbaField &databases, const HbaRules &site, const MemberAccess &access) {
    rule.databases = databases;
    rule.users = {access.role};
    if (rule.method == "trust")
        rule.method = default_method;
    apply_site_demands(rule, site, access);
    return rule;
}

// pg_hba_file_rules does not show the options of the other methods in a form that PostgreSQL reads back.
HbaRule copy_from_other_member(HbaRule rule, const std::string &role) {
    if (rule.method != default_method && rule.method != "md5" && rule.method != "cert" && rule.method != "trust")
        throw Failure("the cluster authenticates role \"" + role + "\" with " + rule.method +
                          ", and pg_hba.conf has no line for it here",
                      "Copy that role's lines from a member's pg_hba.conf. Nothing has been changed.");
    return rule;
}

// As pg_hba.conf reads it back.
std::string hba_word(const std::string &word) {
    if (word.find_first_of(" \t,#\"") == std::string::npos)
        return word;
    std::string text = "\"";
    for (const char c : word)
        text.append(c == '"' ? 2 : 1, c);
    return text + '"';
}

// Quotes take away the special meaning of a keyword or a first character.
std::string hba_role(const std::string &role) {
    const std::string word = hba_word(role);
    return word == "all" || word.find_first_of("+@") == 0 ? '"' + word + '"' : word;
}

} // namespace

HbaRules read_all_hba_rules(const std::string &file) { return parse_hba_file(os::read_text(file), file); }

HbaRules read_hba_rules(const std::string &file) {
    HbaRules rules = read_all_hba_rules(file);
    std::erase_if(rules, [](const HbaRule &rule) { return rule.type == "local"; });
    return rules;
}

HbaRules hba_rules_in_json(const std::string &rows) {
    HbaRules rules;
    for (const Json &row : json_from_server(rows, Json::array())) {
        const auto list = [&row](const char *key) { return row.value(key, std::vector<std::string>{}); };
        const std::string address = row.value("address", "");
        rules.push_back({row.value("type", ""), list("database"), list("user_name"),
                         row.contains("netmask") ? in_cidr_notation(address, row.value("netmask", "")) : address,
                         row.value("auth_method", ""), list("options"),
                         "line " + row.at("line_number").dump() + " of " + row.value("file_name", "pg_hba.conf")});
    }
    return rules;
}

HbaRules hba_rules_of(Session &member) {
    const auto found =
        member.try_ask("SELECT json_strip_nulls(json_agg(r)) AS rules FROM pg_hba_file_rules r WHERE type IS NOT NULL");
    return found ? hba_rules_in_json(found->text(0, "rules")) : HbaRules{};
}

HbaRules replication_rules_of(Session &member, const std::string &role) {
    HbaRules rules = hba_rules_of(member);
    std::erase_if(rules, [&role](const HbaRule &rule) {
        return !field_has(rule.users, role) || !field_has(rule.databases, "replication") || rule.type == "local" ||
               rule.method == "reject";
    });
    return rules;
}

HbaRules rules_for_clients(HbaRules rules, const std::string &role) {
    std::erase_if(rules, [&role](const HbaRule &rule) {
        return rule.users == HbaField{role} || rule.databases == HbaField{"replication"};
    });
    return rules;
}

std::string rule_text(const HbaRule &rule) {
    std::string text = rule.type;
    for (const auto *names : {&rule.databases, &rule.users})
        for (const std::string &name : *names)
            text += (&name == names->data() ? " " : ",") + hba_word(name);
    text += (rule.address.empty() ? "" : " " + rule.address) + " " + rule.method;
    for (const std::string &option : rule.options)
        if (option.starts_with("map="))
            text += " " + hba_word(option);
    return text;
}

HbaRules rules_for_members(const HbaRules &site, const MemberAccess &access) {
    const HbaRules own = rules_admitting(site, access, "replication");
    HbaRules added;
    const auto add = [&](HbaRule rule, const std::string &address) {
        if (std::ranges::count(own, address, &HbaRule::address) + std::ranges::count(added, address, &HbaRule::address))
            return;
        rule.address = address;
        added.push_back(rule_modeled_on(rule, {"replication", "postgres"}, site, access));
    };

    if (own.empty() || access.role == members_role)
        for (const HbaRule &rule : access.on_other_member)
            if (admits_members(rule, access))
                add(copy_from_other_member(rule, access.role), rule.address);
    const HbaRule model = !own.empty()     ? own.front()
                          : !added.empty() ? added.front()
                                           : HbaRule{"host", {}, {}, "", default_method, {}};
    for (const std::string &network : access.networks)
        add(model, network);
    if (own.empty() && added.empty())
        add(model, "samenet");

    // pg_rewind and pg_hactl also log in to a database, on the terms that the site has set for replication.
    if (rules_admitting(site, access, "postgres").empty())
        for (const HbaRule &rule : own)
            added.push_back(rule_modeled_on(rule, {"postgres"}, site, access));
    return added;
}

Conninfo protected_login(const HbaRules &rules, const MemberAccess &access) {
    const bool md5_uses_scram = access.has_scram_password || access.role == members_role;
    bool binds = true;
    bool needs_certificate = false;
    for (const char *database : {"replication", "postgres"})
        for (const HbaRule &rule : rules_admitting(rules, access, database)) {
            const bool is_scram = rule.method == default_method || (rule.method == "md5" && md5_uses_scram);
            binds = binds && is_scram && rule.type != "hostgssenc";
            needs_certificate = needs_certificate || !rule.options.empty(); // these methods have only clientcert
        }
    Conninfo login = access.login;
    raise_sslmode(login, "require");
    if (binds)
        bind_channel(login, needs_certificate);
    login.set_default("channel_binding", "prefer"); // see admits_impostor()
    return login;
}

std::vector<std::string> overruled_rejects(const HbaRules &site, const HbaRules &added) {
    std::vector<std::string> addresses;
    for (const HbaRule &rule : site)
        if (rule.method == "reject" &&
            std::ranges::any_of(added, [&rule](const HbaRule &other) { return is_overruled_by(rule, other); }))
            addresses.push_back(rule.address);
    return addresses;
}

std::string members_block(const HbaRules &rules) {
    std::string text;
    for (const HbaRule &rule : rules) {
        text.append(rule.type).append(rule.databases.size() == 1 ? "  postgres  " : "  replication,postgres  ");
        text.append(hba_role(rule.users.front())).append("  ").append(rule.address).append("  ").append(rule.method);
        for (const std::string &option : rule.options)
            text.append("  ").append(hba_word(option));
        text += '\n';
    }
    return text.empty() ? "" : "# pg_ha: members reach each other\n" + text;
}

std::string with_hostssl(std::string text, const std::string &role) {
    for (const char *start : {"\nhost  replication,postgres  ", "\nhost  postgres  "})
        for (std::size_t at = 0; (at = text.find(start + hba_role(role) + "  ", at)) != std::string::npos;)
            text.insert(at + std::string_view("\nhost").size(), "ssl");
    return text;
}

} // namespace pg_ha::cli
