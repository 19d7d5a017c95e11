// SPDX-License-Identifier: PostgreSQL
//
// Checks new rules for pg_hba.conf and pg_ident.conf with PostgreSQL's own parser and matching: the files must load,
// and a login that matters and works today must still work.
#pragma once

#include "content.hpp"

namespace pg_ha::config {

struct Login {
    std::string role;
    std::string address;  // numeric; empty: the Unix socket
    std::string identity; // the operating system's user, for peer and ident

    // A member logs in for replication too. Unlike a person, it cannot switch to another authentication method.
    bool is_member = false;

    // The login of pg_hactl on a member's host, which cannot begin to send a password.
    bool is_local_superuser = false;
};

// Throws a Refusal if one of the cluster's lines has an error on this member, with this value of ssl.
void check_rule_syntax(const Content &content, bool ssl);

// Throws a Refusal if the rules lock out one of these logins, or the local superuser. Only in a client's session.
void check_logins(const Content &content, bool ssl, std::vector<Login> logins);

// Throws a Refusal if the two files cannot be loaded as they are. Only in a client's session.
void check_rules_load();

// On the primary: the caller's login, and those of the members.
std::vector<Login> logins_to_keep();
// The login of this session, if it has a client.
std::vector<Login> own_login(bool is_member);

// During authentication. PostgreSQL would free its parsed rules afterwards but keep pointers to them, and loading
// other rules in this session would then free them again.
void keep_parsed_rules();

} // namespace pg_ha::config
