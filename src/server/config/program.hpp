// SPDX-License-Identifier: PostgreSQL
//
// One run of pg_hactl, as a child of the config worker or of a backend. No method waits for it.
//
// The child has its own session, no file of the server but its log, and / as its directory. It gets SIGTERM when the
// parent ends, in whatever way. pg_hactl then ends its own children at once, and removes its scratch directory.
#pragma once

#include "member/work_meter.hpp"
#include "shared/child.hpp"

#include <cstdint>
#include <optional>

namespace pg_ha::config {

// The words after "pg_hactl".
using Arguments = std::vector<std::string>;

struct Ending {
    std::string failure; // empty: it has succeeded
    bool by_signal = false;
};

class Program {
public:
    // Throws std::system_error.
    explicit Program(const Arguments &words, const ChildStreams &streams = {});

    // True if it has made no progress for that long. It has to be called regularly.
    bool hangs(double timeout_s);

    // Sends SIGTERM once, and SIGKILL if it is called again much later.
    void stop();
    bool was_stopped() const { return kill_at_ns_ != 0; }

    // Nothing while the child runs.
    std::optional<Ending> result() const;

private:
    pid_t pid_;
    WorkMeter meter_;
    std::uint64_t measured_ns_, progressed_ns_;
    std::uint64_t kill_at_ns_ = 0;
};

} // namespace pg_ha::config
