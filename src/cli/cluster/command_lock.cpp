// SPDX-License-Identifier: PostgreSQL
#include "command_lock.hpp"

#include "cli/host/host_member.hpp"
#include "client/wait.hpp"

#include <iostream>
#include <utility>

namespace pg_ha::cli {

namespace {

// Release 1.6 takes the same key.
constexpr const char *command_lock_key = "8099547302466711412";
constexpr std::chrono::seconds lock_answer_timeout{30};

// The keepalives end the lock of a host that is lost.
constexpr const char *take_command_lock =
    "SELECT pg_try_advisory_lock($1::int8) AS is_taken, set_config('application_name', $2, false),"
    " set_config('tcp_keepalives_idle', '10', false), set_config('tcp_keepalives_interval', '5', false),"
    " set_config('tcp_keepalives_count', '4', false)";

// An advisory lock belongs to one database, and -d may name any that has the extension.
constexpr const char *other_lock_holder =
    "SELECT concat('\"', application_name, '\"', ' from ' || host(client_addr), ', in process ', pid,"
    " ' of the primary') AS holder FROM pg_locks LEFT JOIN pg_stat_activity USING (pid) WHERE locktype = 'advisory'"
    " AND granted AND objsubid = 1 AND (classid::int8 << 32 | objid::int8) = $1::int8 AND pid <> pg_backend_pid()";

} // namespace

CommandLock::CommandLock(std::string command, std::function<Session()> connect_to_primary)
    : command_(std::move(command)), connect_to_primary_(std::move(connect_to_primary)) {}

CommandLock::CommandLock(std::string command, Cluster &cluster)
    : CommandLock(std::move(command), [&cluster] { return cluster.primary().session; }) {
    has_seen_primary_ = true;
}

StopPermit CommandLock::hold_to_stop(const LocalServer &server) {
    if (has_postmaster(server))
        hold();
    return {};
}

bool CommandLock::is_held() {
    try {
        return holder_ && holder_->value("SELECT " + holder_->required_schema() + "ha_is_primary()") == "t";
    } catch (const Failure &) {
        return false;
    }
}

void CommandLock::take() {
    Session primary = connect_to_primary_();
    primary.set_answer_timeout(lock_answer_timeout);
    const Answer taken = primary.ask(take_command_lock, {command_lock_key, "pg_hactl " + command_});
    has_seen_primary_ = true;
    const auto holders = primary.try_ask(other_lock_holder, {command_lock_key});
    const std::string other = holders ? holders->text(0, "holder") : "";
    if (!taken.is_true(0, "is_taken") || !other.empty())
        throw Failure("another command is changing the cluster" + (other.empty() ? "" : ": " + other),
                      "Run the same command again when the other one has ended.", exit_failed,
                      std::string(sqlstate::lock_not_available));
    holder_.emplace(std::move(primary));
}

bool CommandLock::hold(std::chrono::seconds timeout) {
    if (is_held())
        return false;
    holder_.reset();
    const auto deadline = std::chrono::steady_clock::now() + timeout;
    std::string reason;
    (void)poll_until(no_timeout, [&] {
        try {
            take();
        } catch (const Failure &failure) {
            if (!has_seen_primary_ || std::chrono::steady_clock::now() >= deadline)
                throw;
            if (reason != failure.what())
                std::cout << "waiting: " << failure.what() << std::endl;
            reason = failure.what();
        }
        return holder_.has_value();
    });
    return !reason.empty();
}

} // namespace pg_ha::cli
