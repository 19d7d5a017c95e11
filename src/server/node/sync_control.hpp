// SPDX-License-Identifier: PostgreSQL
//
// The node worker's side of synchronous_standby_names: it passes the wanted rule to the manager worker, and detects
// when that rule is in effect in every process.
#pragma once

#include "core/event.hpp"

#include <deque>
#include <optional>

namespace pg_ha {

class SyncControl {
public:
    void apply(const ApplySync &sync);

    // Appends a SyncInEffect once the last rule is in effect.
    void poll(std::deque<Event> &events);

    // The LSN up to which enough standbys of the rule have flushed. Lsn::none while the rule changes.
    Lsn confirmed() const;

private:
    void write(const ApplySync &sync);

    SyncRule wanted_;
    std::vector<std::string> wanted_names_;

    // The wanted rule, while an intermediate rule is being applied.
    std::optional<ApplySync> second_step_;

    bool pending_ = false;
    std::uint32_t written_version_ = 0;
};

} // namespace pg_ha
