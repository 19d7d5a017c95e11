// SPDX-License-Identifier: PostgreSQL
#include "progress.hpp"

#include "sign_of_life.hpp"
#include "table.hpp"

#include <iostream>

namespace pg_ha::cli {

std::string format_progress(const os::Amount &amount, double seconds) {
    const double rate = seconds > 0.5 ? static_cast<double>(amount.done_kb) * 1024 / seconds : 0;
    return std::to_string(amount.percent()) + " %, " + format_bytes(amount.done_kb * 1024) + " of " +
           format_bytes(amount.total_kb * 1024) +
           (rate > 0 ? ", " + format_bytes(static_cast<std::uint64_t>(rate)) + "/s" : "");
}

double ProgressDisplay::seconds() const { return std::chrono::duration<double>(Clock::now() - begin_).count(); }

os::Heard ProgressDisplay::hear(const std::string &line) {
    const auto amount = os::parse_progress(line);
    if (!amount)
        return os::Heard::a_line;
    if (amount->percent() == 100 && last_.percent() < 100) // a log would otherwise end with an earlier figure
        shown_ = {};
    last_ = *amount;
    show();
    return os::Heard::progress;
}

void ProgressDisplay::show() {
    const auto now = Clock::now();
    if (!terminal_ && now - shown_ < progress_log_interval)
        return;
    shown_ = now;
    const std::string text = format_progress(last_, seconds());
    if (terminal_)
        std::cerr << "\r\033[K" << text << std::flush;
    else
        std::cerr << text << std::endl;
    open_line_ = terminal_;
}

void ProgressDisplay::end() {
    if (open_line_)
        std::cerr << "\n";
    open_line_ = false;
}

} // namespace pg_ha::cli
