// SPDX-License-Identifier: PostgreSQL
//
// Why a primary is no longer the primary. Programs decide by the cause; the text is for people.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

namespace pg_ha {

// docs/reference/sql.md lists the codes.
enum class LossCause : std::uint8_t {
    unknown,
    switchover,
    clean_stop, // it stopped, and this server has received all its WAL
    resigned,   // it stopped in any other way, or its postmaster died
    crash,      // its connections were closed
    timeout,    // its heartbeats stopped
};

inline constexpr std::array<const char *, 6> loss_cause_codes = {"",         "switchover", "clean_stop",
                                                                 "resigned", "crash",      "timeout"};

// Empty for LossCause::unknown.
inline const char *to_string(LossCause cause) { return loss_cause_codes.at(static_cast<std::size_t>(cause)); }

// A code of a later release is LossCause::unknown.
inline LossCause parse_loss_cause(std::string_view code) {
    for (std::size_t i = 0; i < loss_cause_codes.size(); i++)
        if (code == loss_cause_codes.at(i))
            return static_cast<LossCause>(i);
    return LossCause::unknown;
}

struct PrimaryLoss {
    LossCause cause = LossCause::unknown;
    std::string text{};

    bool known() const { return cause != LossCause::unknown; }
};

// The loss of a primary that gave no other sign. The manual gives hooks this text.
inline PrimaryLoss heartbeat_timeout_of(const std::string &primary) {
    return {LossCause::timeout, primary + " was silent"};
}

} // namespace pg_ha
