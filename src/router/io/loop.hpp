// SPDX-License-Identifier: PostgreSQL
//
// The router's threads. System calls and TLS take most of the time, and run in parallel. All other code runs under one
// lock, so sessions, pools and limits need none of their own.
//
// Each socket belongs to one thread, whose turn has three parts: it reads from all ready sockets, calls their handlers
// under the lock, and sends what these have written. The main thread runs Asio, for timers, signals and DNS.
#pragma once

#include "io.hpp"
#include "os/descriptor.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <mutex>
#include <thread>

namespace pg_ha::router {

// A socket of the loop. It must call Loop::remove() before it is destroyed.
class Polled : public std::enable_shared_from_this<Polled> {
public:
    static constexpr std::size_t read_bytes_max = 65536;

    Polled() = default;
    Polled(const Polled &) = delete;
    Polled &operator=(const Polled &) = delete;
    virtual ~Polled() = default;

    // The three parts of a turn. Only deliver() has the lock. transfer() returns how many bytes it has read.
    virtual std::size_t transfer(char * /*buffer*/) { return 0; }
    virtual void deliver(std::string_view bytes) = 0;
    virtual void flush() {}

private:
    friend class Loop;
    std::size_t thread_ = 0;
    std::uint32_t events_ = 0;
    bool awaits_flush_ = false;
};

// Unless a comment says otherwise, a method needs the lock.
class Loop : public boost::asio::io_context, public Io {
public:
    explicit Loop(std::size_t threads);

    // A thread calls it with the number of bytes that it has just delivered. It must be set before run_all().
    std::function<void(std::size_t)> after_input = [](std::size_t) {};

    // Returns after stop(), or with the exception of any thread. Before and after, no lock is needed.
    void run_all();

    // For the main thread, before fork().
    void without_threads(const std::function<void()> &action);

    // Each handler that is given to Asio must be wrapped in this.
    template <class Handler> auto locked(Handler handler) {
        return [this, handler = std::move(handler)](auto &&...arguments) mutable {
            in_turn([&] { handler(std::forward<decltype(arguments)>(arguments)...); });
        };
    }

    void add(Polled &socket) { socket.thread_ = added_++ % threads_.size(); }
    void remove(Polled &socket, int descriptor);
    void flush_later(Polled &socket);

    // Gives the socket a turn although it may not be ready.
    void resume(Polled &socket);

    // It needs no lock, but the caller must not overlap it with other calls for this socket.
    void poll_for(Polled &socket, int descriptor, std::uint32_t events);

private:
    using Sockets = std::vector<std::shared_ptr<Polled>>;

    struct Thread {
        Thread();
        Fd epoll;
        Fd wakeup;
        Sockets resumed;
        Sockets removed; // the thread may be reading from them
        std::thread running;
    };

    void in_turn(const std::function<void()> &handlers);
    void serve(Thread &thread);
    void start_threads();
    void stop_threads();
    void set_alarm() override;

    std::mutex lock_;
    std::deque<Thread> threads_;
    std::size_t added_ = 0;
    bool threads_stop_ = false;
    Sockets unflushed_;

    // Most timers stop long before they are due, and cost no system call.
    boost::asio::steady_timer next_alarm_{*this};
    Clock::time_point next_alarm_at_ = Clock::time_point::max();
};

} // namespace pg_ha::router
