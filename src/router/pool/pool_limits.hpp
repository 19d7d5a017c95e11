// SPDX-License-Identifier: PostgreSQL
//
// The options of pooling.
#pragma once

#include "router/protocol/startup.hpp"

#include <chrono>
#include <map>
#include <string>

namespace pg_ha::router {

struct PoolLimits {
    bool pools_by_default = false;
    std::size_t size = 0;

    // From --pool. A name may be "*", and size 0 means session mode.
    std::map<PoolName, std::size_t> sizes{};

    std::size_t min_size = 0;
    std::size_t reserve = 0;
    std::size_t backends_max = 0; // on each server; 0: it follows from max_connections
    std::chrono::seconds queue_timeout{};
    std::chrono::seconds idle_timeout{};
    std::chrono::seconds lifetime{};

    [[nodiscard]] bool is_used() const { return pools_by_default || !sizes.empty(); }

    // Returns 0 for session mode. As in PgBouncer, a role's entry wins over a database's.
    [[nodiscard]] std::size_t size_for(const PoolName &name) const {
        if (!sizes.empty())
            for (const PoolName &pattern : {name, {"*", name.role}, {name.database, "*"}, {"*", "*"}})
                if (const auto found = sizes.find(pattern); found != sizes.end())
                    return found->second;
        return pools_by_default ? size : 0;
    }
};

} // namespace pg_ha::router
