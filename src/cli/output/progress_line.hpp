// SPDX-License-Identifier: PostgreSQL
//
// A percentage on standard error: one line that changes on a terminal, or a line every few seconds in a log.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

namespace pg_ha::cli {

class ProgressLine {
public:
    explicit ProgressLine(std::string text, bool is_shown = true);
    ~ProgressLine() { end(); }
    ProgressLine(const ProgressLine &) = delete;
    ProgressLine &operator=(const ProgressLine &) = delete;
    ProgressLine(ProgressLine &&) = delete;
    ProgressLine &operator=(ProgressLine &&) = delete;

    void show(std::uint64_t percent);
    void end(); // before other output

private:
    std::string text_;
    bool is_shown_;
    bool is_terminal_;
    bool has_open_line_ = false;
    std::optional<std::uint64_t> shown_percent_;
    std::chrono::steady_clock::time_point shown_at_{};
};

} // namespace pg_ha::cli
