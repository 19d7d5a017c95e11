// SPDX-License-Identifier: PostgreSQL
//
// What a server's files need so that it can be a member: settings in postgresql.auto.conf, which PostgreSQL reads last
// wherever its other files are, and lines in pg_hba.conf.
// What suits already stays as it is.  And whom those lines let in, to be compared between members.
#pragma once

#include "client/session.hpp"
#include "local_server.hpp"
#include "member/configuration_file.hpp"
#include "member_login.hpp"
#include "net/host_name.hpp"

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace pg_ha::cli {

using Settings = std::map<std::string, std::string>;
using ReadSetting = std::function<std::optional<std::string>(const std::string &name)>;

ReadSetting settings_of(const LocalServer &server);           // as its files have them; each is read once
ReadSetting overlay(const Settings &first, ReadSetting then); // follows later changes of `first`
bool is_on(const std::string &value);                         // a Boolean in any of PostgreSQL's spellings

// The cluster's name is the tag "scope" in pg_ha.tags.
std::string cluster_name_in(const std::string &tags); // empty: none
std::string with_cluster_name(const std::string &tags, const std::string &name);

// What tells this server from the others; `asked` comes from the command line.
Settings identity_settings(const ReadSetting &present, const Settings &asked, const std::string &host_name);
std::string with_pg_ha(const std::string &libraries); // shared_preload_libraries
// Those of another member in its order, then what only this server has.
std::string all_libraries(const std::string &theirs, const std::string &own);
// pg_ha.http_address for a server whose source has `theirs`: this host in place of that one.  Empty: `theirs` restricts nothing.
std::string http_address_like(const std::string &theirs, const std::string &advertised);
// What every member has, beyond what it has already.
Settings common_settings(const ReadSetting &present);
// The site's limits of workers, WAL senders and slots, plus what pg_ha takes.  Empty if pg_ha.replication_conninfo is set: it is
// written together with them, so they are added only once.
Settings limits_with_needs(const ReadSetting &present);
// Throws Failure if common_settings() would let a network reach a line of pg_hba.conf that asks for no password.
void check_wider_listening(const ReadSetting &present);

// Lines of pg_hba.conf for clients, also for jobs on the server's own host.  Nothing: the role may not see them.
using ClientRules = std::optional<std::set<std::string>>;
ClientRules client_rules(Session &server, const std::string &members_role);
ClientRules ident_mappings(Session &server);                                               // the lines of pg_ident.conf
std::vector<std::string> missing_rules(const ClientRules &theirs, const ClientRules &own); // none where one is not known

// Of the members' role.
std::string password_file(const LocalServer &server, const Settings &asked);
void write_password(const std::string &file, const std::string &role, const std::string &password);
std::string password_in(std::string text); // of such a file; empty: there is none

// Those that the server's files do not say already.
Settings missing_settings(const LocalServer &server, Settings settings);
std::string listed(const Settings &settings); // for a screen, each in a line; no secrets
// Throws Failure unless the server's user can write or create this file or directory.
void check_can_write(const std::string &path, const std::string &hint);
inline constexpr const char *hint_for_state_directory = "Create the state directory for that user, or name another with -c pg_ha.state_directory=DIRECTORY.";

} // namespace pg_ha::cli
