// SPDX-License-Identifier: PostgreSQL
//
// Decides when to connect to the local postmaster, and whether it hangs or is only overloaded.
//
// It counts observations instead of reading a clock, so a pause of the whole host is never taken for a hang.
#pragma once

#include "process_state.hpp"

#include <chrono>

namespace pg_ha {

enum class PostmasterHealth : std::uint8_t {
    normal,
    overloaded,
    hangs,
};

enum class ProbeConnection : std::uint8_t {
    none, // the last one was answered, or could not be made
    connecting,
    connected,
};

class PostmasterWatch {
public:
    static constexpr std::chrono::milliseconds interval{500};

    // Call it once per interval. Without a `state` the postmaster is never reported to hang.
    void observe(const std::optional<ProcessState> &state, ProbeConnection connection);

    // True if a new connection is due. It replaces one that is still open.
    bool wants_connection() const { return wants_connection_; }

    PostmasterHealth health() const { return health_; }

private:
    ProcessState last_;
    PostmasterHealth health_ = PostmasterHealth::normal;
    bool wants_connection_ = false;

    // The postmaster has run since the oldest unanswered connection began.
    bool has_run_ = false;

    // Observations in a row for which each of these has been true.
    unsigned since_connection_ = 0;
    unsigned unanswered_ = 0;
    unsigned not_idle_ = 0;
    unsigned blocked_ = 0;
    unsigned ignored_ = 0;
};

} // namespace pg_ha
