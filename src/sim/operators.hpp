// SPDX-License-Identifier: PostgreSQL
//
// The people (or scripts) beside the cluster.  They switch over, pause elections, fence and remove members, at any
// moment; but when the faults are over, a pause ends, and so does each fence.  They see it from outside: start what is down, restart a
// server that stays writable although it was deposed, and clone a server anew that has WAL the primary
// does not have.  They are slow, and they only ever copy from the acting primary.
#pragma once

#include "options.hpp"
#include "participants.hpp"

#include "core/event.hpp"

#include <array>

namespace pg_ha::sim {

class Host;
class World;

class Operators final : public OperatorSource {
public:
    explicit Operators(World &world);
    void begin() override;
    void join(Host &host) override; // pg_basebackup from the acting primary, then the first start

private:
    void repeat(Random &random, Time every, void (Operators::*act)());
    void look(int index);
    void command();
    void force();
    void force(Host &host);
    void reload();
    void wish();
    void set();
    void fence();
    void end_fences(Host &primary);
    void set_back(Host &primary);
    void give(Host &host, const Command &command);
    void end_pause(Host &standby);
    void clone(Host &host);
    void swap(Host &host);
    void copy(Host &host, Host &source);
    Host *source_for(Host &host);
    bool usable(Host &host) const;
    bool has_other_wal(Host &host);
    bool knows_nobody(Host &host);

    World &world_;
    Random commands_;
    Random forces_, reloads_, wishes_, settings_, fences_; // of their own, as above
    std::array<Time, hosts_max> unwell_since_{};
};

} // namespace pg_ha::sim
