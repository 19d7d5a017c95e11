// SPDX-License-Identifier: PostgreSQL
#include "process_state.hpp"

#include "os/descriptor.hpp"

#include <array>
#include <cstdlib>
#include <fcntl.h>
#include <string>
#include <unistd.h>

namespace pg_ha {

namespace {

std::string read_proc_file(pid_t pid, const char *name) {
    const Fd file(open(("/proc/" + std::to_string(pid) + "/" + name).c_str(), O_RDONLY | O_CLOEXEC));
    std::array<char, 8192> text{};
    const ssize_t length = file.get() < 0 ? 0 : read(file.get(), text.data(), text.size());
    return {text.data(), length < 0 ? 0 : static_cast<std::size_t>(length)};
}

// Null if the file has no such line.
const char *status_field(const std::string &status, const std::string &name) {
    const std::size_t at = status.find("\n" + name + ":\t");
    return at == std::string::npos ? nullptr : status.c_str() + at + name.size() + 3;
}

// The file names the kernel function in which the process sleeps. It holds "0" if the kernel has no symbols.
bool waits_for_events(pid_t pid) {
    const std::string function = read_proc_file(pid, "wchan");
    return function.size() <= 1 || function.find("poll") != std::string::npos ||
           function.find("select") != std::string::npos;
}

} // namespace

std::optional<ProcessState> read_process_state(pid_t pid) {
    const std::string status = read_proc_file(pid, "status");
    const char *state = status_field(status, "State");
    const char *voluntary = status_field(status, "voluntary_ctxt_switches");
    const char *forced = status_field(status, "nonvoluntary_ctxt_switches");
    if (state == nullptr || voluntary == nullptr || forced == nullptr)
        return std::nullopt;
    Activity activity = Activity::blocked;
    if (*state == 'R')
        activity = Activity::runnable;
    else if (*state == 'S' && waits_for_events(pid))
        activity = Activity::idle;
    return ProcessState{activity, std::strtoull(voluntary, nullptr, 10) + std::strtoull(forced, nullptr, 10)};
}

} // namespace pg_ha
