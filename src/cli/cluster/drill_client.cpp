// SPDX-License-Identifier: PostgreSQL
#include "drill_client.hpp"

#include "client/failure.hpp"
#include "client/session.hpp"

#include <algorithm>
#include <cstdlib>
#include <utility>
#include <unistd.h>

namespace pg_ha::cli {

namespace {

constexpr unsigned between_rows_us = 2000, between_attempts_us = 10000;

double seconds(DrillClient::Clock::duration time) { return std::chrono::duration<double>(time).count(); }

} // namespace

DrillClient::DrillClient(Conninfo conninfo, std::string table)
    : conninfo_(std::move(conninfo)), table_(std::move(table)), thread_([this] { work(); }) {}

DrillClient::~DrillClient() { stop(); }

void DrillClient::stop() {
    stopped_ = true;
    if (thread_.joinable())
        thread_.join();
}

void DrillClient::work() {
    while (!stopped_)
        try {
            write_rows();
        } catch (const std::exception &error) {
            const std::string text = error.what();
            const std::lock_guard lock(mutex_);
            errors_[text.substr(0, text.find('\n'))]++;
            ::usleep(between_attempts_us);
        }
}

// A row without an answer may be there or not.
void DrillClient::write_rows() {
    Session session(conninfo_);
    while (!stopped_) {
        unanswered_.insert(++row_);
        session.ask("INSERT INTO " + table_ + " VALUES ($1)", {std::to_string(row_)});
        unanswered_.erase(row_);
        heard();
        ::usleep(between_rows_us);
    }
}

void DrillClient::heard() {
    const std::lock_guard lock(mutex_);
    const Clock::time_point now = Clock::now();
    longest_ = std::max(longest_, seconds(now - last_));
    last_ = now;
    acknowledged_++;
}

double DrillClient::longest_pause() {
    const std::lock_guard lock(mutex_);
    return std::exchange(longest_, 0);
}

std::uint64_t DrillClient::missing_on(Session &server) const {
    std::string unanswered;
    for (const std::uint64_t row : unanswered_)
        unanswered += (unanswered.empty() ? "" : ",") + std::to_string(row);
    const std::string there = server.value("SELECT count(*) FROM " + table_ + " WHERE id <> ALL ($1::bigint[])", {"{" + unanswered + "}"});
    return acknowledged_ - std::strtoull(there.c_str(), nullptr, 10);
}

std::map<std::string, unsigned> DrillClient::errors() {
    const std::lock_guard lock(mutex_);
    return errors_;
}

} // namespace pg_ha::cli
