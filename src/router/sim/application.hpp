// SPDX-License-Identifier: PostgreSQL
//
// A simulated application. It runs rounds of steps on its connections, and starts over after a failure. Apart from
// the impatient one's, each round finishes on direct connections, and needs at most two concurrent transactions.
#pragma once

#include "driver.hpp"

namespace pg_ha::router::sim {

enum class Workload {
    worker,    // reads, writes and transactions, with row locks, settings and temporary tables
    idler,     // a read now and then
    probe,     // connects for a moment each second
    nested,    // writes on a second connection while its first has a transaction
    impatient, // waits for a lock that is never released, and disconnects after its own timeout
    asyncpg,   // prepares a statement on each of its connections without Sync, before it uses any
    migration, // holds an advisory lock on one connection, and works on another
    contender, // has a transaction whose replay waits for a lock, and cancels it
    leader,    // holds a transaction's advisory lock, and idles, pings or sleeps in the server
};

class Application {
public:
    // A gentle one never gives up and has no state that keeps a backend, so it costs its pool no backend.
    Application(Site &site, Workload workload, Login login, bool is_gentle);

    // After a new password, open sessions get no further backend, so one that needs two at a time must reconnect.
    void restart_if_stuck();

    // No round begins before expect_service(), which makes a run cheaper.
    void rest() { rests_ = true; }

    // The faults have ended. The next round must succeed, and is the last.
    void expect_service();
    [[nodiscard]] bool is_finished() const { return is_finished_; }

    void disconnect();
    std::map<std::size_t, std::unique_ptr<Driver>> &connections() { return connections_; }

private:
    // Its verb is a statement of the model, or one of "connect", "disconnect", "prepare", "pause", "check" and "PING".
    struct Step {
        std::size_t connection;
        std::string verb;
        std::string argument{};
        std::size_t count = 1;
    };

    void begin_round();
    void plan_work();
    void add_statement(const std::string &verb, const std::string &argument = "");
    void add_pause(Duration longest);
    void next_step();
    void give_up(Driver &driver);
    void step_done(const std::string &failure);
    void fail_round(const std::string &failure);

    Site &site_;
    Network &network_;
    Workload workload_;
    Login login_;
    bool is_gentle_;
    Duration think_time_ = network_.one_of<Duration>({60ms, 300ms, 1000ms});
    Duration timeout_ = network_.one_of<Duration>({0ms, 0ms, 0ms, 20ms, 300ms});
    std::map<std::size_t, std::unique_ptr<Driver>> connections_;
    std::deque<Step> steps_;
    Timer timer_{network_};
    int rounds_ = 0;
    bool rests_ = false;
    bool is_resting_ = false;
    bool expects_service_ = false;
    bool is_last_round_ = false;
    bool is_finished_ = false;
};

} // namespace pg_ha::router::sim
