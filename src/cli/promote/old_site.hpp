// SPDX-License-Identifier: PostgreSQL
//
// The pg_ha cluster that this site takes over from in pg_hactl promote --switchover. Each step runs on one of its
// hosts, through the user's --command, and can be repeated. The servers themselves are the journal.
//
// Its primary must never be stopped before all of its members have stored the pause, or another would be elected.
#pragma once

#include "cli/procedure/member_hosts.hpp"
#include "driver/following.hpp"

#include <map>

namespace pg_ha::cli {

struct OldServer {
    std::string name;
    std::vector<std::string> members; // the servers of its cluster; empty for a follower
    std::string slots;
    bool is_primary = false;
    bool is_paused = false;
    bool is_follower = false; // of the caller's site

    static void keys(auto &self, auto &key) {
        key.required("name", self.name);
        key.required("members", self.members);
        key.required("slots", self.slots);
        key.required("is_primary", self.is_primary);
        key.required("is_paused", self.is_paused);
        key.required("is_follower", self.is_follower);
    }
};

// All methods throw Failure.
class OldSite {
public:
    // `login` leads its servers to this site.
    OldSite(const LocalServer &here, std::vector<Endpoint> hosts, Conninfo login, const std::string &command);

    // Proves that each of its servers can follow this site, and changes nothing.
    void check();

    // As of the last check. Nothing if it has no primary.
    [[nodiscard]] std::optional<std::pair<Endpoint, OldServer>> primary() const;

    // As of the last check: an earlier run may have stopped its primary.
    [[nodiscard]] bool has_begun() const;

    void pause();

    // The primary becomes a follower, and stays stopped.
    void stop_primary();

    // All servers become followers, and run.
    void follow(bool awaits_stream);

private:
    OldServer take(const Endpoint &host, const std::string &step) const;
    void take_on_all(const std::string &step);

    MemberHosts remote_;
    std::vector<Endpoint> hosts_;
    Conninfo login_;
    std::map<std::string, OldServer> found_; // by address
};

} // namespace pg_ha::cli
