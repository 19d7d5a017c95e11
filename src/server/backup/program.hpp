// SPDX-License-Identifier: PostgreSQL
//
// One run of "pg_hactl backup", as a child of the config worker. The worker never waits for it.
//
// The child has its own session, no file of the server but its log, and / as its directory. It gets SIGTERM when the
// worker ends, in whatever way. pg_hactl then ends its own children at once, and removes its scratch directory.
#pragma once

#include "runs.hpp"

#include <sys/types.h>

namespace pg_ha::backup {

class Program {
public:
    // Throws std::system_error.
    explicit Program(Kind kind);

    // Sends SIGTERM once, and SIGKILL if it is called again much later.
    void stop();
    bool was_stopped() const { return kill_at_ns_ != 0; }

    // Nothing while the child runs. Then an empty text for success, or else how it ended.
    std::optional<std::string> result() const;

private:
    pid_t pid_ = 0;
    std::uint64_t kill_at_ns_ = 0;
};

} // namespace pg_ha::backup
