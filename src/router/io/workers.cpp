// SPDX-License-Identifier: PostgreSQL
#include "workers.hpp"

#include "os/signals_blocked.hpp"

#include <boost/asio/post.hpp>

namespace pg_ha::router {

namespace {

constexpr std::size_t worker_threads_max = 2;

} // namespace

void Workers::start(const std::shared_ptr<Job> &job) {
    waiting_.push_back(job);
    start_waiting();
}

void Workers::start_waiting() {
    for (; !waiting_.empty() && running_.size() < worker_threads_max; waiting_.pop_front()) {
        const std::shared_ptr<Job> job = waiting_.front().lock();
        if (!job)
            continue;
        const auto thread = running_.emplace(running_.end());
        const auto finish = [this, thread, weak = waiting_.front()] {
            running_.erase(thread);
            if (const std::shared_ptr<Job> wanted = weak.lock())
                wanted->done();
            start_waiting();
        };
        const auto work = [this, compute = std::exchange(job->compute, nullptr), finish] {
            compute();
            boost::asio::post(io_, io_.locked(finish));
        };
        try {
            const os::SignalsBlocked blocked;
            *thread = std::jthread(work);
        } catch (const std::system_error &) {
            work(); // at the host's limit of threads, a stall is better than a failed login
        }
    }
}

void Workers::join() {
    for (std::jthread &thread : running_)
        if (thread.joinable())
            thread.join();
}

} // namespace pg_ha::router
