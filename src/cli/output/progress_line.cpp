// SPDX-License-Identifier: PostgreSQL
#include "progress_line.hpp"

#include "sign_of_life.hpp"

#include <iostream>
#include <unistd.h>
#include <utility>

namespace pg_ha::cli {

ProgressLine::ProgressLine(std::string text, bool is_shown)
    : text_(std::move(text)), is_shown_(is_shown), is_terminal_(::isatty(STDERR_FILENO) != 0) {}

void ProgressLine::show(std::uint64_t percent) {
    const auto now = std::chrono::steady_clock::now();
    if (!is_shown_ || percent == shown_percent_ ||
        (!is_terminal_ && percent < 100 && now - shown_at_ < progress_log_interval))
        return;
    shown_percent_ = percent;
    shown_at_ = now;
    has_open_line_ = is_terminal_;
    std::cerr << (is_terminal_ ? "\r\033[K" : "") + text_ + ": " + std::to_string(percent) + " %" +
                     (is_terminal_ ? "" : "\n");
}

void ProgressLine::end() {
    if (std::exchange(has_open_line_, false))
        std::cerr << "\n";
}

} // namespace pg_ha::cli
