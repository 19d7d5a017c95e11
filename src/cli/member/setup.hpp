// SPDX-License-Identifier: PostgreSQL
//
// What pg_hactl create and pg_hactl join share.  Each step says what it does, and is nothing to do when an earlier run
// has done it: so both can be interrupted anywhere and called again.  With --dry-run the steps are only said.
#pragma once

#include "cli/output/prompt.hpp"
#include "cli/host/member_settings.hpp"
#include "client/session.hpp"

#include <functional>
#include <memory>
#include <string>
#include <vector>

namespace pg_ha::cli {

struct SetupOptions {
    std::string directory;             // empty: Debian's cluster
    Settings settings;                 // that were asked for
    std::vector<std::string> networks; // from which members may come
    bool dry_run = false;
    bool restart = false; // without a question, also a server that somebody may be working with
};

class Steps {
public:
    explicit Steps(bool only_say) : only_say_(only_say) {}
    void take(const std::string &what, const std::function<void()> &action) const; // "restart PostgreSQL 15/main"
    bool only_say() const { return only_say_; }

private:
    bool only_say_;
};

// That somebody has made in its files since its start.  Not every role is told.
std::string errors_in_settings(Session &server);
std::string errors_in_hba(Session &server);
// Of a server that somebody may be working with, since it `holds data` or `is a standby`.  Throws Failure if not allowed.
void ask_for_restart(const LocalServer &server, const std::string &why, bool allowed);
void warn_of_state(const LocalServer &server, const Settings &asked); // if the server's vote may be lost without its data
void see_to_unit(const Steps &steps, const LocalServer &server);

bool has_pg_ha(Session &server);                              // loaded
bool is_member(Session &server);                              // of a cluster
std::unique_ptr<Session> wait_for(const LocalServer &server); // until it can be asked; throws Failure

// Waits until `enough` of what this server sees, and shows the cluster; throws Failure if that does not come.
using Enough = std::function<bool(const Answer &cluster, const Answer &members)>;
void wait_and_show(const LocalServer &server, const std::string &what, const Enough &enough);

} // namespace pg_ha::cli
