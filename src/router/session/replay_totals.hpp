// SPDX-License-Identifier: PostgreSQL
//
// What all sessions share for transaction replay.
#pragma once

#include <cstdint>

namespace pg_ha::router {

struct ReplayTotals {
    // Of all transcripts.
    std::size_t bytes = 0;
    std::size_t bytes_max = SIZE_MAX;

    // Transactions that have lost their primary, and do not have their locks back yet.
    std::size_t unfinished = 0;
};

// One owner's part of such a total.
class ShareOfTotal {
public:
    ShareOfTotal() = default;
    ShareOfTotal(const ShareOfTotal &) = delete;
    ShareOfTotal &operator=(const ShareOfTotal &) = delete;
    ~ShareOfTotal() {
        if (total_ != nullptr)
            *total_ -= own_;
    }

    // Returns the new total. All calls must name the same one.
    std::size_t add(std::size_t &total, std::size_t amount) {
        total_ = &total;
        own_ += amount;
        return total += amount;
    }

private:
    std::size_t *total_ = nullptr;
    std::size_t own_ = 0;
};

} // namespace pg_ha::router
