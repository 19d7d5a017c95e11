// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl create and pg_hactl join share.  Each step says what it does, and is nothing to do when an earlier run
// has done it: so both can be interrupted anywhere and called again.  With --dry-run the steps are only said.
#pragma once

#include "cli/command/refusals.hpp"
#include "cli/host/hba_rules.hpp"
#include "cli/host/host_member.hpp"
#include "cli/host/server_control.hpp"
#include "cli/output/consent.hpp"
#include "client/session.hpp"

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct SetupOptions {
    std::string directory;             // empty: Debian's cluster
    Settings settings;                 // that were asked for
    std::vector<std::string> networks; // from which members may come
    bool dry_run = false;
    bool restart = false;       // without a question, also a server that somebody may be working with
    bool checks_address = true; // false in a container, where pg_hactl holds the ports and the other hosts test the address

    std::optional<unsigned> router_port; // for writes; 0: no router; nothing: as it is
};

class Steps {
public:
    explicit Steps(bool only_say) : only_say_(only_say) {}
    void take(
        const std::string &what, const std::function<void()> &action = [] {}) const; // "restart PostgreSQL 15/main"
    bool only_say() const { return only_say_; }

private:
    bool only_say_;
};

// Takes back the steps of a command that fails halfway. An interrupted command is left as it is, since it can be
// repeated. stop_server() brings back a server that has clients.
class Undo {
public:
    // Runs `body`. If that fails, the actions run in reverse order, and the Failure that is thrown reports the outcome.
    void on_failure_of(const std::function<void()> &body);

    void add(std::function<void()> action);

    // Before a file is written: it gets its content back, or is removed if it does not exist now.
    void keep_file(const std::string &path);

    // Before a directory is made: it is removed if it does not exist now.
    void keep_absent(const std::string &path);

    // Runs the actions now, as the undo of an Outage.
    bool revert();

    // The changes so far will stay.
    void commit() { actions_.clear(); }

private:
    std::string run();

    std::vector<std::function<void()>> actions_;
};

// A condition on pg_settings. Its column pending_restart alone can be true although a restart would change nothing.
std::string awaits_restart(Session &server);
// Of a server that somebody may be working with, since it `holds data` or `is a standby`.  Throws Failure if not allowed.
// It raises the `refusals` before it prompts.
void ask_for_restart(const LocalServer &server, const std::string &why, bool allowed, Refusals &refusals);
void write_out(const LocalServer &server);                            // a checkpoint, so that the stop is short; does nothing if the server cannot be reached
void warn_of_state(const LocalServer &server, const Settings &asked); // if the server's vote may be lost without its data
void see_to_unit(const Steps &steps, const LocalServer &server);
void take_new_server(const Steps &steps, const LocalServer &server, Undo &undo); // runs initdb or pg_createcluster

// A backup brings along the postgresql.auto.conf of the host on which it was made.  Returns the settings in it that describe that
// other host, if its advertised address is not this host's.
std::set<std::string> settings_of_other_host(const LocalServer &server, const Settings &asked);

// The lines that pg_hba.conf lacks.
struct HbaChange {
    std::string file;
    HbaRules rules;
    std::string tls_role{}; // if not empty, the lines that were written for this role earlier become hostssl

    bool is_needed() const { return !rules.empty() || !tls_role.empty(); }
    std::string text() const; // of the file afterwards
};
HbaChange plan_hba_change(const ReadSetting &planned, MemberAccess access); // fills what `planned` tells; throws Failure
// The login with TLS, as the server's lines and the `added` ones allow it.
Conninfo protected_login(const ReadSetting &planned, const Conninfo &login, HbaRules added = {}, bool has_scram_password = false);
void take_hba_change(const Steps &steps, const HbaChange &change, Undo &undo);

// Only before a new cluster begins, which has no member of an earlier release. The session is one for SessionUse::ddl.
void update_extension(Session &server);

bool has_pg_ha(Session &server);                              // loaded
bool is_member(Session &server);                              // of a cluster
std::unique_ptr<Session> wait_for(const LocalServer &server); // for a superuser_session(); throws Failure
// The local login, or the members' login if the server refuses that.  Throws Failure.
Conninfo login_to_watch(const LocalServer &server);

// Of the server that has answered ha_members.  Both are false while that view does not list it.
bool is_primary_or_streams(const Answer &members);
bool is_standby_without_stream(const Answer &members);

// Waits until `enough` of what this server sees, and shows the cluster; throws Failure if that does not come.
using Enough = std::function<bool(const Answer &cluster, const Answer &members)>;
void wait_and_show(const LocalServer &server, const std::string &what, const Enough &enough);

} // namespace pg_ha::cli
