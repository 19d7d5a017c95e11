// SPDX-License-Identifier: PostgreSQL
//
// What HTTP answers are made of, out of shared memory.  Runs in a process that may not write there: no lock, no
// spinlock, no function of PostgreSQL that takes one.
#pragma once

#include "http/answer.hpp"

#include "shared/shmem.hpp"

#include <memory>

namespace pg_ha {

class ServerView final : public HttpSource {
public:
    ServerView();
    const HttpView &look() override;
    std::vector<HistoryEntry> history() override;
    std::vector<ServerEvent> events(std::size_t most) override;

private:
    void copy_snapshot();
    void look_around();
    void copy_cluster();
    void copy_members();
    void copy_kept_wal();
    void copy_rejoins();
    void copy_health();

    HttpView view_;
    std::unique_ptr<Snapshot> snapshot_;
    uint32 version_ = 0; // of the snapshot that view_ has
    uint64 taken_ns_;    // BOOTTIME of that; before the first one, of this object
    uint64 looked_around_ns_ = 0;
    bool stopping_ = false;
};

} // namespace pg_ha
