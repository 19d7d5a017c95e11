// SPDX-License-Identifier: PostgreSQL
//
// Shows on standard error that a command is still working, whenever it has printed nothing for some seconds. That
// covers the work without a percentage, such as a flush or a checkpoint. It must never interrupt a prompt.
#pragma once

#include <chrono>
#include <functional>
#include <string>
#include <string_view>

namespace pg_ha::cli {

// A percentage in a log is repeated before a sign of life is due.
inline constexpr std::chrono::seconds progress_log_interval{3};

// Each time counts from the start of the command.
class Silence {
public:
    void note_output(std::string_view text, std::chrono::milliseconds now);
    // Returns the text to print now, or an empty one.
    std::string sign_of_life(std::chrono::milliseconds now);

private:
    std::chrono::milliseconds since_{0};
    std::string open_line_;
    std::string step_; // the last one that the command has printed
};

// The terminal has echoed the end of the prompt's line, which no stream of this program has seen.
void note_end_of_prompt();

// Watches std::cout and std::cerr while the command runs, and returns its exit status.
int run_with_signs_of_life(const std::function<int()> &command);

} // namespace pg_ha::cli
