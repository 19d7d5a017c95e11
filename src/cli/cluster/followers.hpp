// SPDX-License-Identifier: PostgreSQL
//
// How pg_hactl reads a following site, and sends requests to its servers. Neither needs the extension.
#pragma once

#include "cli/host/local_server.hpp"
#include "client/failure.hpp"
#include "client/session.hpp"
#include "driver/following.hpp"
#include "driver/password_file.hpp"
#include "net/member_request.hpp"

namespace pg_ha::cli {

// Cluster throws this for a follower, so each command that needs a cluster refuses.
class IsFollower : public Failure {
public:
    IsFollower(const std::string &server, SiteReport site);
    SiteReport report;
};

// Nothing if the server does not follow. It may be a session for replication, to any PostgreSQL server.
std::optional<SiteReport> site_report(Session &server);

// True if the server on this host is a follower.
bool follows(const LocalServer &server);

// Those of the follower on this host. Throws Failure.
Credentials site_credentials(const LocalServer &server);

// Throws Failure unless the follower has done it.
void request_of(const Follower &follower, const Credentials &site, RequestKind kind, const std::string &value = "");

std::string format_site(const SiteReport &site);
std::string format_site_json(const SiteReport &site);

// Only the options of a login, also without its password.
Conninfo without_hosts(Conninfo login);

// The source's password on this host. Nothing if its file is damaged.
std::optional<PasswordFile> source_password(const LocalServer &server);

// One of the logins of a Source, with these hosts, and with the password in place of its file. Throws Failure.
Conninfo login_with_password(const std::string &login, const std::vector<Endpoint> &hosts,
                             const std::optional<PasswordFile> &file);

} // namespace pg_ha::cli
