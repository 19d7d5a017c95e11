// SPDX-License-Identifier: PostgreSQL
//
// A timer whose action never runs after stop() or its destruction. Asio's own may already be queued by then.
#pragma once

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <functional>

namespace pg_ha::router {

class Timer {
public:
    explicit Timer(boost::asio::io_context &io) : timer_(io) {}

    // The action may destroy the timer.
    void start(std::chrono::milliseconds delay, std::function<void()> action) {
        action_ = std::make_shared<std::function<void()>>(std::move(action));
        timer_.expires_after(delay);
        timer_.async_wait([this, pending = std::weak_ptr(action_)](const boost::system::error_code &) {
            if (const auto due = pending.lock()) {
                action_.reset();
                (*due)();
            }
        });
    }

    void stop() {
        if (std::exchange(action_, nullptr))
            timer_.cancel();
    }

    bool is_running() const { return action_ != nullptr; }

private:
    boost::asio::steady_timer timer_;
    std::shared_ptr<std::function<void()>> action_;
};

} // namespace pg_ha::router
