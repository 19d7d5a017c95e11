// SPDX-License-Identifier: PostgreSQL
//
// What a server's files need so that it can be a member: settings in postgresql.auto.conf, which PostgreSQL reads last
// wherever its other files are, and lines in pg_hba.conf.
// What suits already stays as it is.  And whom those lines let in, to be compared between members.
#pragma once

#include "client/session.hpp"
#include "local_server.hpp"

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace pg_ha::cli {

using Settings = std::map<std::string, std::string>;
using ReadSetting = std::function<std::optional<std::string>(const std::string &name)>;

inline constexpr const char *members_role = "ha_replicator"; // by which members stream, rewind and clone

// What tells this server from the others; `asked` comes from the command line.
Settings identity_settings(const ReadSetting &present, const Settings &asked, const std::string &host_name);
std::string with_pg_ha(const std::string &libraries); // shared_preload_libraries
// Those of another member in its order, then what only this server has.
std::string all_libraries(const std::string &theirs, const std::string &own);
// What every member has, beyond what it has already.
Settings common_settings(const ReadSetting &present);

// The text of pg_hba.conf that lets a role in from these networks; the same text if it does so already.  A network is
// written as PostgreSQL does: "10.0.0.0/24", "samenet".  First, because the first line that fits decides.
std::string admit(const std::string &hba, const std::string &role, const std::vector<std::string> &networks);

// Lines of pg_hba.conf for clients on other hosts.  Nothing: the role may not see them.
using ClientRules = std::optional<std::set<std::string>>;
ClientRules client_rules(Session &server, const std::string &members_role);
std::vector<std::string> missing_rules(const ClientRules &theirs, const ClientRules &own); // none where one is not known

// Of the members' role.
std::string password_file(const LocalServer &server, const Settings &asked);
std::string replication_conninfo(const std::string &role, const std::string &password_file);
void write_password(const std::string &file, const std::string &role, const std::string &password);
std::string password_in(std::string text); // of such a file; empty: there is none

// Those that the server's files do not say already.
Settings missing_settings(const LocalServer &server, Settings settings);
std::string listed(const Settings &settings);                               // for a screen, each in a line; no secrets
void write_configuration(const std::string &file, const std::string &text); // keeps its mode
std::string host_name();

} // namespace pg_ha::cli
