// SPDX-License-Identifier: PostgreSQL
//
// Threads for computations that would stall all sessions, such as deriving SCRAM keys. None exists without work.
#pragma once

#include "loop.hpp"

#include <deque>
#include <functional>
#include <list>
#include <thread>

namespace pg_ha::router {

class Workers {
public:
    struct Job {
        std::function<void()> compute; // in another thread, so it may use only what it owns; freed afterwards
        std::function<void()> done;    // under the loop's lock
    };

    explicit Workers(Loop &io) : io_(io) {}

    // Destroying the job cancels it.
    void start(const std::shared_ptr<Job> &job);

    // Waits for the running threads, which fork() would not copy.
    void join();

private:
    void start_waiting();

    Loop &io_;
    std::deque<std::weak_ptr<Job>> waiting_;
    std::list<std::jthread> running_;
};

} // namespace pg_ha::router
