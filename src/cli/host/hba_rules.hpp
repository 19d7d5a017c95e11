// SPDX-License-Identifier: PostgreSQL
//
// The lines of pg_hba.conf by which members log in to each other. They go on top, where they overrule the site's
// lines, so they must never accept a connection on weaker terms than the site does.
//
// The file is parsed here because the server may be stopped.
#pragma once

#include "client/session.hpp"
#include "net/hba_line.hpp"

#include <string>
#include <vector>

namespace pg_ha::cli {

// The lines for TCP, with those of included files. Lines that are not understood are left out.
HbaRules read_hba_rules(const std::string &file);
HbaRules read_all_hba_rules(const std::string &file); // also those for the Unix socket

// From the rows of pg_hba_file_rules. A member's rules are empty if the session may not see them.
HbaRules hba_rules_in_json(const std::string &rows);
HbaRules hba_rules_of(Session &member);

// Without the lines that are only for replication, or only for the members' `role`.
HbaRules rules_for_clients(HbaRules rules, const std::string &role);

// It has no option but map=, because the others can contain a password.
std::string rule_text(const HbaRule &rule);

// The lines of another member that name `role` and let it replicate. Empty if the session may not see them.
HbaRules replication_rules_of(Session &member, const std::string &role);

struct MemberAccess {
    std::string role;

    // The networks that were asked for.
    std::vector<std::string> networks;

    // The result of replication_rules_of(), if this server joins a cluster.
    HbaRules on_other_member;

    // pg_ha.replication_conninfo
    Conninfo login;

    // This server has ssl = on, or will turn it on for that login.
    bool has_tls = false;

    // All members run on this host.
    bool on_loopback = false;

    // The role's stored password is known to be for SCRAM, which an md5 line then uses.
    bool has_scram_password = false;
};

// The lines that `site` lacks. Throws Failure if members could only be admitted on weaker terms than the site's.
HbaRules rules_for_members(const HbaRules &site, const MemberAccess &access);

// Returns the login with TLS. It binds the channel if each of the `rules` that admits the members asks for SCRAM.
Conninfo protected_login(const HbaRules &rules, const MemberAccess &access);

// The addresses that `site` rejects by name, and from which the `added` lines may admit the members' role.
std::vector<std::string> overruled_rejects(const HbaRules &site, const HbaRules &added);

// The lines as they go on top of the file, under a comment. Empty if there are none.
std::string members_block(const HbaRules &rules);

// The text of pg_hba.conf, with hostssl in the lines that members_block() has written for `role`.
std::string with_hostssl(std::string text, const std::string &role);

} // namespace pg_ha::cli
