// SPDX-License-Identifier: PostgreSQL
//
// All that the router gets from its host: the time, timers, connections, other threads and random bytes. SystemIo is
// the real host. The simulator has its own, so the code that it runs must not read a clock or open a socket.
#pragma once

#include "stream.hpp"

#include <deque>
#include <map>
#include <utility>

namespace pg_ha::router {

class Io {
public:
    using Clock = std::chrono::steady_clock;
    using Alarms = std::multimap<Clock::time_point, class Timer *>;

    // An operation that calls its handler once, later. Destroying it cancels the call.
    using Operation = std::shared_ptr<void>;

    virtual ~Io() = default;

    // The start of this turn.
    [[nodiscard]] Clock::time_point now() const { return now_; }

    // Runs the action later in this turn.
    void defer(std::function<void()> action) { deferred_.push_back(std::move(action)); }

    // After a failure, the stream is null, or the list is empty.
    using Connected = std::function<void(std::shared_ptr<Stream>, const std::string &failure)>;
    using Resolved = std::function<void(std::vector<Address>, const std::string &failure)>;
    virtual Operation connect(const Address &address, Connected done) = 0;
    virtual Operation resolve(const Endpoint &host, Resolved done) = 0;

    // `work` runs in another thread, so it may use only what it owns.
    virtual Operation compute(std::function<void()> work, std::function<void()> done) = 0;

    virtual std::string random_bytes(std::size_t count) = 0;

protected:
    friend class Timer;

    // Called after each new alarm.
    virtual void set_alarm() {}
    void ring_due_alarms();
    void run_deferred() {
        for (; !deferred_.empty(); deferred_.pop_front())
            deferred_.front()();
    }

    Clock::time_point now_;
    Alarms alarms_;

private:
    std::deque<std::function<void()>> deferred_;
};

// A timer whose action never runs after stop() or its destruction.
class Timer {
public:
    explicit Timer(Io &io) : io_(io) {}
    Timer(const Timer &) = delete;
    Timer &operator=(const Timer &) = delete;
    ~Timer() { stop(); }

    // The action may destroy the timer.
    void start(Io::Clock::duration delay, std::function<void()> action) {
        stop();
        action_ = std::move(action);
        alarm_ = io_.alarms_.emplace_hint(io_.alarms_.end(), io_.now() + delay, this);
        io_.set_alarm();
    }

    void stop() {
        if (is_running())
            io_.alarms_.erase(alarm_);
        action_ = nullptr;
    }

    [[nodiscard]] bool is_running() const { return action_ != nullptr; }

private:
    friend class Io;

    Io &io_;
    Io::Alarms::iterator alarm_;
    std::function<void()> action_;
};

inline void Io::ring_due_alarms() {
    while (!alarms_.empty() && alarms_.begin()->first < now_)
        std::exchange(alarms_.extract(alarms_.begin()).mapped()->action_, nullptr)();
}

} // namespace pg_ha::router
