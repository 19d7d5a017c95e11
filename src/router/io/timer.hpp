// SPDX-License-Identifier: PostgreSQL
//
// A timer whose action never runs after stop() or its destruction.
#pragma once

#include "loop.hpp"

namespace pg_ha::router {

class Timer {
public:
    explicit Timer(Loop &loop) : loop_(loop) {}
    Timer(const Timer &) = delete;
    Timer &operator=(const Timer &) = delete;
    ~Timer() { stop(); }

    // The action may destroy the timer.
    void start(Loop::Clock::duration delay, std::function<void()> action) {
        stop();
        action_ = std::move(action);
        alarm_ = loop_.alarms_.emplace_hint(loop_.alarms_.end(), loop_.now() + delay, this);
        loop_.set_alarm();
    }

    void stop() {
        if (is_running())
            loop_.alarms_.erase(alarm_);
        action_ = nullptr;
    }

    [[nodiscard]] bool is_running() const { return action_ != nullptr; }

private:
    friend class Loop;

    void ring() {
        loop_.alarms_.erase(alarm_);
        std::exchange(action_, nullptr)();
    }

    Loop &loop_;
    Loop::Alarms::iterator alarm_;
    std::function<void()> action_;
};

} // namespace pg_ha::router
