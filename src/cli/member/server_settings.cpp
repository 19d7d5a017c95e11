// SPDX-License-Identifier: PostgreSQL
#include "server_settings.hpp"

#include "cli/host/reach.hpp"
#include "core/address_text.hpp"
#include "client/failure.hpp"
#include "net/addresses.hpp"
#include "os/strings.hpp"

#include <algorithm>

namespace pg_ha::cli {

namespace {

constexpr std::size_t name_length_max = 63;
const std::set<std::string> managed_by_pg_ha = {"primary_conninfo", "primary_slot_name", "recovery_target_action", "recovery_target_inclusive"};

std::string name_in(const std::string &line) {
    const std::size_t begin = line.find_first_not_of(" \t");
    if (begin == std::string::npos || line[begin] == '#')
        return "";
    return os::lower_case(line.substr(begin, line.find_first_of(" \t=", begin) - begin));
}

std::string quoted(const std::string &value) {
    std::string text = "'";
    for (const char c : value) {
        if (c == '\'' || c == '\\')
            text += c;
        text += c;
    }
    return text + "'";
}

bool name_fits(const std::string &name) {
    return !name.empty() && name.size() <= name_length_max && name[0] != '_' && name[0] != '-' &&
           name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789_-") == std::string::npos;
}

std::string value_in(const std::string &line) {
    const std::size_t after_name = line.find_first_of(" \t=", line.find_first_not_of(" \t"));
    std::size_t at = line.find_first_not_of(" \t=", after_name);
    if (at == std::string::npos)
        return "";
    if (line[at] != '\'')
        return line.substr(at, line.find_first_of(" \t\r#", at) - at);
    std::string value;
    while (++at < line.size() && (line[at] != '\'' || line[at + 1] == '\''))
        value += line[line[at] == '\'' || line[at] == '\\' ? ++at : at];
    return value;
}

} // namespace

// The file need not be valid in any encoding.
std::string source_auto_conf(Session &server) {
    const auto file = server.try_ask("SELECT pg_catalog.encode(pg_catalog.pg_read_binary_file('postgresql.auto.conf'), 'hex') AS digits");
    return file ? os::from_hex(file->text(0, "digits")).value() : "";
}

std::string without_settings(const std::string &text, const std::set<std::string> &names) {
    std::string result;
    for (const std::string &line : os::lines_of(text))
        if (!names.contains(name_in(line)))
            result += line + "\n";
    return result;
}

std::map<std::string, std::string> values_in(const std::string &text) {
    std::map<std::string, std::string> values;
    for (const std::string &line : os::lines_of(text))
        if (const std::string name = name_in(line); !name.empty() && name != "\r")
            values[name] = value_in(line);
    return values;
}

std::string edit_settings(const std::string &text, const std::map<std::string, std::string> &set) {
    std::set<std::string> replaced = managed_by_pg_ha;
    replaced.insert(recovery_targets.begin(), recovery_targets.end());
    for (const auto &[name, value] : set)
        replaced.insert(os::lower_case(name));
    std::string result = without_settings(text, replaced);
    for (const auto &[name, value] : set)
        result += name + " = " + quoted(value) + "\n";
    return result;
}

// The markers are those of src/server/config/blocks.cpp, which verifies the checksum only in files of rules.
std::string with_include_block(std::string text, const std::map<std::string, std::string> &own) {
    const std::string begin_marker = "# BEGIN pg_ha ", end_marker = "# END pg_ha";
    const auto find_line = [&text](const std::string &start) { return ("\n" + text).find("\n" + start); };
    if (find_line(begin_marker) == std::string::npos && find_line(end_marker) == std::string::npos)
        text += (text.empty() || text.ends_with('\n') ? "" : "\n") + begin_marker + "00000000 (do not edit; use \"pg_hactl config\")\n" + end_marker + "\n";
    const std::size_t begin = find_line(begin_marker), end = find_line(end_marker);
    if (end == std::string::npos || begin > end)
        throw Failure("the markers of pg_ha in postgresql.conf are damaged", "Remove the markers and the lines between them.");
    const std::size_t body = text.find('\n', begin) + 1;
    const std::string lines = edit_settings(without_settings(text.substr(body, end - body), {"include_if_exists"}), own);
    return text.replace(body, end - body, lines + "include_if_exists = '" + cluster_conf_name + "'\n");
}

void check_identity(const NewNode &node, const std::vector<MemberInfo> &members) {
    if (node.name.empty())
        throw Failure("the new server has no name", "Give it one with --node-name.");
    if (!name_fits(node.name))
        throw Failure("\"" + node.name + "\" is not a valid server name",
                      "Use 1 to 63 of a-z, 0-9, _ and -, starting with a letter or digit.");
    bool all_local = true;
    for (const MemberInfo &member : members) {
        all_local = all_local && is_loopback(member.peer.host);
        if (member.gone && member.name == node.name && member.peer != node.peer)
            throw Failure("the cluster has a member \"" + node.name + "\", which is unreachable, at " + address_text(member.peer) +
                              ", and the new server would be at " + address_text(node.peer),
                          "If that member is permanently lost, run \"pg_hactl remove " + node.name + "\" first.");
        if (member.gone)
            continue;
        if (member.name == node.name)
            throw Failure("the cluster has a member \"" + node.name + "\" already, at " + address_text(member.peer),
                          "Choose another --node-name, or stop that server if this one is to replace it.");
        if (member.peer == node.peer)
            throw Failure("the new server would advertise the address " + address_text(node.peer) +
                              ", where member \"" + member.name + "\" is",
                          "Set --advertise-address to this host, or --peer-port if both servers share a host.");
        if (member.data && member.postgres == node.postgres)
            throw Failure("the new server would listen at " + address_text(node.postgres) + ", where member \"" +
                              member.name + "\" is",
                          "Set --advertise-address to this host, or --port if both servers share a host.");
    }
    if (is_loopback(node.peer.host) && !all_local)
        throw Failure("the new server would advertise the address \"" + node.peer.host + "\"",
                      "Set --advertise-address to a name or an address of this host that the others can reach.");
}

std::string free_name(const std::string &wanted, const Endpoint &peer, const std::vector<MemberInfo> &members) {
    std::string name = wanted;
    for (int count = 2;; count++) {
        const auto namesake = std::ranges::find(members, name, &MemberInfo::name);
        if (namesake == members.end() || namesake->peer == peer || (name == wanted && !namesake->gone))
            return name;
        const std::string suffix = "-" + std::to_string(count);
        name = wanted.substr(0, name_length_max - suffix.size()) + suffix;
    }
}

std::optional<std::string> peers_to_write(const std::string &present, const NewNode &node,
                                          const std::vector<MemberInfo> &members) {
    std::vector<Endpoint> wanted;
    for (const MemberInfo &member : members)
        if (member.name != node.name)
            wanted.push_back(member.peer);
    wanted.push_back(node.peer);
    std::vector<Endpoint> peers = parse_peers(present, 7432).value_or(std::vector<Endpoint>{});
    const std::size_t before = peers.size();
    for (const Endpoint &endpoint : wanted)
        if (std::find(peers.begin(), peers.end(), endpoint) == peers.end())
            peers.push_back(endpoint);
    if (peers.size() == before)
        return std::nullopt;
    std::string list;
    for (const Endpoint &endpoint : peers)
        list += (list.empty() ? "" : ", ") + address_text(endpoint);
    return list;
}

} // namespace pg_ha::cli
