// SPDX-License-Identifier: PostgreSQL
//
// What a new member has to bring: the cluster's secret, which makes it one, and the password of the role by which members
// stream.  One line of text, which pg_hactl invite prints on a member and pg_hactl join reads: from ssh, from a file, or
// typed in where nobody can see it.  So it stands in no list of processes, no log and no history.
#pragma once

#include "cli/host/local_server.hpp"

#include <optional>
#include <string>

namespace pg_ha::cli {

std::string make_password(); // random, and of hexadecimal digits only

struct Invitation {
    std::string secret; // text of the file
    std::string role, password;
    bool has_tls = false; // the members' login binds the channel, so a new member does so from its first connection

    // Only of a following site: the connection string of its source, with the password.
    std::string source{};
};
std::string to_text(const Invitation &invitation);    // one line without its end
Invitation parse_invitation(const std::string &text); // as it was saved or pasted; throws Failure

// Its password is shorter than a generated one, as after a line break in it.  A person may also have chosen it.
bool may_be_cut_off(const Invitation &invitation);

// file: "-" is standard input; empty: ask `host` through ssh, or else whoever sits at the terminal.  Throws Failure.
Invitation get_invitation(const std::string &file, const std::string &host, const std::string &port);

// Logs in to a member as the superuser, with channel binding if that login `has_tls`.  Throws Failure.
Invitation ask_for_invitation(const std::string &host, const std::string &port, const std::string &password, bool has_tls);

// Nothing unless the server on this host is a follower.
std::optional<Invitation> invitation_of_follower(const LocalServer &server);

} // namespace pg_ha::cli
