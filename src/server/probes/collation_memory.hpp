// SPDX-License-Identifier: PostgreSQL
//
// Keeps SchemaComparison::agreed() in the state directory, so that it counts after a restart.
//
// Must never wait for a write. A missing or unreadable file means that nothing is agreed.
#pragma once

#include "driver/outside.hpp"

#include <future>
#include <set>

namespace pg_ha {

class CollationMemory {
public:
    std::set<SchemaResult> read();

    // Call it often: it starts a write if the file differs, and repeats one that has failed.
    void keep(const std::set<SchemaResult> &results, Instant now);

private:
    std::string stored_;
    std::future<std::string> write_; // gives the text that it has stored
    Instant retry_at_{};
};

} // namespace pg_ha
