// SPDX-License-Identifier: PostgreSQL
//
// The driver while a disk job runs. The core takes no step then. Its Keepalive gets each event at once, and the core
// gets them afterwards, in their order.
#include "driver.hpp"

#include <algorithm>

namespace pg_ha {

namespace {

// The index of the body, if this is a heartbeat or a reply. A newer one from the same member replaces it.
std::optional<std::pair<NodeId, std::size_t>> periodic_kind(const Event &event) {
    const auto *received = std::get_if<Received>(&event);
    if (!received)
        return std::nullopt;
    const Body &body = received->message.body;
    if (!std::holds_alternative<Heartbeat>(body) && !std::holds_alternative<HeartbeatReply>(body))
        return std::nullopt;
    return std::pair(received->message.from, body.index());
}

bool sends_heartbeat_or_reply(const Output &output) {
    const auto *send = std::get_if<Send>(&output);
    return send &&
           (std::holds_alternative<Heartbeat>(send->body) || std::holds_alternative<HeartbeatReply>(send->body));
}

} // namespace

bool Driver::run_disk_job(const DiskJobs::Job &job) {
    if (!ports_.disk || wait_ || busy_ || !ports_.disk->can_wait())
        return job();
    if (const std::optional<bool> result = ports_.disk->start(job))
        return *result;
    const Instant now = ports_.clock.now();
    wait_ = DiskWait{node_.keepalive(false, now), now, node_.durable().saves, std::nullopt};
    const bool result = wait_for_job();
    disk_finished(result);
    wait_for_disk();
    return result;
}

void Driver::wait_for_disk() {
    while (wait_ && ports_.disk->can_wait())
        disk_finished(wait_for_job());
}

bool Driver::wait_for_job() {
    for (;;) {
        if (next_deadline() <= ports_.clock.now())
            keep_alive(Tick{});
        if (const std::optional<bool> result = ports_.disk->wait(next_deadline() != never))
            return *result;
    }
}

void Driver::keep_alive(const Event &event) {
    for (Output &output : wait_->keepalive.step(event, ports_.clock.now())) {
        wait_->has_set_lease = wait_->has_set_lease || std::holds_alternative<SetLease>(output);
        carry_out(output, wait_->saves);
    }
}

// A sample would be outdated afterwards, and the core names its next deadline again.
void Driver::postpone(const Event &event) {
    if (std::holds_alternative<Tick>(event) || std::holds_alternative<Sampled>(event))
        return;
    if (const auto kind = periodic_kind(event))
        std::erase_if(inbox_, [&kind](const Event &older) { return periodic_kind(older) == kind; });
    inbox_.push_back(event);
}

void Driver::disk_finished(bool succeeded) {
    DiskWait wait = std::move(*wait_);
    wait_.reset();
    busy_ = true;
    if (wait.rest_of_step) {
        const Duration took = ports_.clock.now() - wait.began;
        slowest_save_ = std::max(slowest_save_, took);
        // The next round of heartbeats is due by now, and replaces those of the step.
        const bool is_outdated = took >= node_.heartbeat_interval();
        std::erase_if(*wait.rest_of_step, [&](const Output &output) {
            return (is_outdated && sends_heartbeat_or_reply(output)) ||
                   (wait.has_set_lease && std::holds_alternative<SetLease>(output));
        });
        continue_step(succeeded, std::move(*wait.rest_of_step), wait.saves + 1);
    }
    work_off();
}

} // namespace pg_ha
