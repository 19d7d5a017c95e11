// SPDX-License-Identifier: PostgreSQL
//
// Drives one core Node through the ports: take an event, step, then carry the outputs out in their
// order.  Persist comes before Send; if persisting fails the rest of the step is dropped and the
// core is told, so a vote that is not on disk never leaves the node.
//
// While a save takes long, a Keepalive speaks for the core (disk_wait.cpp).  A call from a handler of the
// network returns then, and its owner calls wait_for_disk().  Any other call returns when its saves have ended.
#pragma once

#include "core/node.hpp"
#include "ports.hpp"

#include <deque>

namespace pg_ha {

// Saves the same twice: from now on every copy of the state or of the data directory that was made before
// is told from the real one.  (After one save it would look like a crash between state and echo.)
bool save_apart(DurableState &state, StateStore &store);
// What a process does first with the state it has read, or with a fresh one: takes its incarnation, so.
bool begin_run(DurableState &state, StateStore &store);

class Driver {
public:
    // state: after begin_run().
    Driver(Ports ports, const Settings &settings, const DurableState &state, const LocalState &local, std::uint64_t seed);

    void start();
    void handle(const Event &event); // re-entrant calls (a port that answers at once) are queued
    void tick() { handle(Tick{}); }
    Instant next_deadline() const { return wait_ ? wait_->keepalive.next_deadline() : node_.next_deadline(); }

    bool is_waiting() const { return wait_.has_value(); }
    void wait_for_disk();
    void disk_finished(bool succeeded);

    // For a file of the caller's. Heartbeats continue meanwhile, and the core may take steps before this returns.
    bool run_disk_job(const DiskJobs::Job &job);

    void reconfigure(const Settings &settings) { node_.reconfigure(settings); }
    Status status() { return node_.status(ports_.clock.now()); }
    ForcedFailover forced_failover();
    std::string obey(const Command &command);     // why it does not; empty: it has begun
    std::string obstacle(const Command &command); // why it would not: Node::obstacle(), PostgreSQL looked at anew
    NodeId successor() const;                     // Node::successor()
    const DurableState &durable() const { return node_.durable(); }
    const Node &node() const { return node_; }

private:
    struct DiskWait {
        Keepalive keepalive;
        Instant began;
        std::uint64_t saves;                 // that are on disk
        std::optional<Outputs> rest_of_step; // nothing: the job is no save
        bool has_set_lease = false;
    };

    void work_off();
    void look_and_run(const Event &event);
    void run(const Event &event);
    void take_answers();
    void perform(Outputs outputs);
    void continue_step(bool saved, Outputs rest, std::uint64_t saves);
    void carry_out(Output &output, std::uint64_t saves);
    bool wait_for_job();
    void keep_alive(const Event &event);
    void postpone(const Event &event);

    Ports ports_;
    ClusterId cluster_;
    Node node_;
    std::deque<Event> inbox_;
    std::deque<Event> answers_; // of ports that answer at once; taken before anything else
    std::string answer_;        // to the command under way
    bool busy_ = false;
    std::optional<DiskWait> wait_;
    Duration slowest_save_{0}; // since the last sample
};

} // namespace pg_ha
