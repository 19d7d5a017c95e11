// SPDX-License-Identifier: PostgreSQL
//
// All that a backend needs to serve a session. It comes from the reports of the session's backends.
#pragma once

#include "statements.hpp"

namespace pg_ha::router {

struct SessionState {
    // The body of a routing::Settings.
    std::string settings;

    // A list of routing::CustomSetting, which only grows.
    std::string custom_settings;

    Statements statements;

    // The values of currval(), and the sequence of lastval().
    std::map<std::uint32_t, std::int64_t> sequences;
    std::uint32_t last_sequence = 0;
    Version sequences_version = 0;

    // Ignores the reports that do not concern this state.
    void take_report(std::string_view body);
    void take_sequence(const routing::SequenceValue &reported);

    // Returns a list of routing::SequenceValue.
    [[nodiscard]] std::string encoded_sequences() const;

    [[nodiscard]] std::size_t memory_bytes() const;
};

} // namespace pg_ha::router
