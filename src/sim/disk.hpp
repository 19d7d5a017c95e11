// SPDX-License-Identifier: PostgreSQL
//
// The state directory of one host.  What save() returned true for survives every crash; a save that
// failed may or may not have reached the disk; and the process may die in the middle of one.  The echo of
// each save lies in the data directory (Postgres::echo), and the two part when either is replaced.
#pragma once

#include "driver/ports.hpp"
#include "driver/state_echo.hpp"
#include "scheduler.hpp"

#include <optional>
#include <vector>

namespace pg_ha::sim {

class Host;

class Disk final : public StateStore, public DiskJobs {
public:
    explicit Disk(Host &host) : host_(host) {}

    bool save(const DurableState &state) override;
    std::optional<bool> start(Job job) override; // slow_disks.cpp
    bool can_wait() const override { return false; }
    std::optional<bool> wait(bool) override { return std::nullopt; }
    bool run_job();

    // What was true when the core decided what it does now: before a slow save that has just ended, or now.
    struct Facts {
        Time at = 0;
        Position position;
        Timeline archive_seen = Timeline::none;
        bool lacks_wal = false;
    };
    Facts facts_at_decision() const;
    void step_is_over() { job_has_ended_ = false; }

    void write(const DurableState &state); // with its echo, without any chance of failing
    const std::optional<DurableState> &state() const { return state_; }
    // What the server goes on with when it starts; nothing: under a new identity.
    const DurableState *usable() const;
    StateCondition condition() const;
    void lose();             // the state directory is gone, or of no use any more
    void note_lost();        // it is there, but whoever starts with it is not who it was
    bool lose_newest_save(); // false: there is no older one
    void put_back(const DurableState &copy) { state_ = copy; }
    Time full_until = 0;
    bool last_save_failed = false;
    const std::vector<NodeId> &lost_identities() const { return lost_; } // oldest first
    void restarted();                                                    // a new process reads the state

private:
    void write_state_only(const DurableState &state);

    Host &host_;
    std::optional<DurableState> state_;
    std::optional<DurableState> before_; // the other slot
    std::vector<NodeId> lost_;
    Facts facts_now() const;

    Job job_;
    Facts before_job_;
    bool job_has_ended_ = false;
    std::uint64_t jobs_ = 0;
};

} // namespace pg_ha::sim
