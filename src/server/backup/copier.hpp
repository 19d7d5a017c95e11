// SPDX-License-Identifier: PostgreSQL
//
// On the primary, runs "pg_hactl backup copy" whenever more WAL is archived. It has a process of its own, because a
// backup to the second repository waits for that WAL. It must never report a position that no run has completed.
#pragma once

#include "config/program.hpp"

#include <cmath>

namespace pg_ha::backup {

class Copier {
public:
    // Without `may_run`, it starts no run and stops the current one. While `archiving_fails`, it copies each
    // complete segment from pg_wal. Throws std::system_error.
    void step(bool may_run, bool archiving_fails, double stall_timeout_s);

    bool is_busy() const { return program_.has_value(); }

    // How many segments lie before the first one that may be uncopied. NAN until a run has succeeded.
    double copied_segments() const { return copied_; }

    // How many runs in a row have failed.
    int failures() const { return failures_; }

private:
    void note_end(bool has_succeeded);

    std::optional<config::Program> program_;
    double copying_ = NAN, copied_ = NAN;
    int failures_ = 0;
    std::uint64_t next_start_ns_ = 0;
};

} // namespace pg_ha::backup
