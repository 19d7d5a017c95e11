// SPDX-License-Identifier: PostgreSQL
#include "loop.hpp"

#include "os/signals_blocked.hpp"

#include <boost/asio/post.hpp>

#include <sys/epoll.h>
#include <sys/eventfd.h>

namespace pg_ha::router {

namespace {

constexpr int events_of_turn_max = 32;

[[noreturn]] void fail_to_poll() { throw std::system_error(errno, std::generic_category(), "could not poll a socket"); }

// The sockets of one turn, and what was read from them.
class Inbox {
public:
    void read_from(Polled &socket) {
        bytes_.resize(std::max(bytes_.size(), used_ + Polled::read_bytes_max));
        used_ += parts_.emplace_back(&socket, socket.transfer(&bytes_[used_])).second;
    }

    [[nodiscard]] bool has(const Polled *socket) const {
        return std::ranges::any_of(parts_, [socket](const auto &part) { return part.first == socket; });
    }

    // Returns the number of bytes.
    std::size_t deliver() {
        const char *next = bytes_.data();
        for (const auto &[socket, size] : parts_)
            socket->deliver({std::exchange(next, next + size), size});
        parts_.clear();
        return std::exchange(used_, 0);
    }

private:
    std::vector<char> bytes_;
    std::size_t used_ = 0;
    std::vector<std::pair<Polled *, std::size_t>> parts_;
};

} // namespace

Loop::Thread::Thread() : epoll(epoll_create1(EPOLL_CLOEXEC)), wakeup(eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK)) {
    epoll_event event{EPOLLIN | EPOLLET, {nullptr}};
    if (epoll_ctl(epoll.get(), EPOLL_CTL_ADD, wakeup.get(), &event) != 0)
        fail_to_poll();
}

Loop::Loop(std::size_t threads) : threads_(threads) { now_ = Clock::now(); }

// ---- threads ----

void Loop::run_all() {
    try {
        in_turn([this] { start_threads(); });
        run();
    } catch (...) {
        stop_threads();
        throw;
    }
    stop_threads();
}

void Loop::start_threads() {
    const os::SignalsBlocked blocked;
    threads_stop_ = false;
    for (Thread &thread : threads_) {
        eventfd_write(thread.wakeup.get(), 1);
        thread.running = std::thread([this, &thread] {
            try {
                serve(thread);
            } catch (...) {
                boost::asio::post(*this, [error = std::current_exception()] { std::rethrow_exception(error); });
            }
        });
    }
}

void Loop::stop_threads() {
    {
        const std::scoped_lock held(lock_);
        threads_stop_ = true;
    }
    for (Thread &thread : threads_) {
        eventfd_write(thread.wakeup.get(), 1);
        if (thread.running.joinable())
            thread.running.join();
    }
}

void Loop::without_threads(const std::function<void()> &action) {
    lock_.unlock();
    stop_threads();
    lock_.lock();
    try {
        action();
    } catch (...) {
        start_threads();
        throw;
    }
    start_threads();
}

void Loop::serve(Thread &thread) {
    std::array<epoll_event, events_of_turn_max> events{};
    Inbox inbox;
    Sockets resumed;
    bool stops = false;
    const std::function<void()> deliver = [&] {
        after_input(inbox.deliver());
        thread.removed.clear();
        resumed.clear();
        stops = threads_stop_;
        if (!stops)
            resumed.swap(thread.resumed);
    };
    while (!stops) {
        const int count = epoll_wait(thread.epoll.get(), events.data(), events_of_turn_max, resumed.empty() ? -1 : 0);
        for (int i = 0; i < count; i++)
            if (void *socket = events[static_cast<std::size_t>(i)].data.ptr)
                inbox.read_from(*static_cast<Polled *>(socket));
        for (const std::shared_ptr<Polled> &socket : resumed)
            if (!inbox.has(socket.get()))
                inbox.read_from(*socket);
        in_turn(deliver);
    }
}

void Loop::in_turn(const std::function<void()> &handlers) {
    thread_local Sockets written;
    {
        const std::scoped_lock held(lock_);
        now_ = Clock::now();
        handlers();
        run_deferred();
        written.swap(unflushed_);
        for (const std::shared_ptr<Polled> &socket : written)
            socket->awaits_flush_ = false;
    }
    for (const std::shared_ptr<Polled> &socket : written)
        socket->flush();
    written.clear();
}

// ---- sockets ----

// Without events the socket leaves the set, because epoll would still report its errors.
void Loop::poll_for(Polled &socket, int descriptor, std::uint32_t events) {
    const std::uint32_t before = std::exchange(socket.events_, events);
    const int operation = events == 0 ? EPOLL_CTL_DEL : before == 0 ? EPOLL_CTL_ADD : EPOLL_CTL_MOD;
    epoll_event event{events, {&socket}};
    if (events != before && epoll_ctl(threads_[socket.thread_].epoll.get(), operation, descriptor, &event) != 0 &&
        events != 0)
        fail_to_poll();
}

// Closing is not enough, because a successor may have the socket too.
void Loop::remove(Polled &socket, int descriptor) {
    poll_for(socket, descriptor, 0);
    threads_[socket.thread_].removed.push_back(socket.shared_from_this());
}

void Loop::flush_later(Polled &socket) {
    if (!std::exchange(socket.awaits_flush_, true))
        unflushed_.push_back(socket.shared_from_this());
}

void Loop::resume(Polled &socket) {
    Thread &thread = threads_[socket.thread_];
    if (thread.resumed.empty())
        eventfd_write(thread.wakeup.get(), 1);
    thread.resumed.push_back(socket.shared_from_this());
}

// ---- timers ----

void Loop::set_alarm() {
    if (alarms_.empty() || next_alarm_at_ <= alarms_.begin()->first)
        return;
    next_alarm_.expires_at(next_alarm_at_ = alarms_.begin()->first);
    next_alarm_.async_wait(locked([this](const boost::system::error_code &error) {
        if (error)
            return;
        ring_due_alarms();
        next_alarm_at_ = Clock::time_point::max();
        set_alarm();
    }));
}

} // namespace pg_ha::router
