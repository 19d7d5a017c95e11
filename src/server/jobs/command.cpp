// SPDX-License-Identifier: PostgreSQL
#include "command.hpp"

#include "os/strings.hpp"
#include "store.hpp"

extern "C" {
#include "miscadmin.h"
}

#include <algorithm>
#include <sys/mman.h>

namespace pg_ha::jobs {

namespace {

constexpr long poll_ms = 20;
constexpr int polls_after_stop = 100;

} // namespace

MemoryFile::MemoryFile(std::string_view text) : file_(memfd_create("pg_hactl", MFD_CLOEXEC)) {
    if (file_.get() < 0 || !write_at(file_.get(), text, 0))
        fail("create", "a file in memory");
}

std::string MemoryFile::take() {
    std::string text;
    std::array<char, 8192> buffer{};
    for (ssize_t size = 0; (size = pread(file_.get(), buffer.data(), buffer.size(), taken_)) > 0; taken_ += size)
        text.append(buffer.data(), size);
    return text;
}

config::Arguments for_this_server(config::Arguments words, bool is_resumed) {
    if (words.front() != "restart")
        words.insert(words.end(), {"-D", DataDir});
    else if (is_resumed)
        words.insert(words.begin() + 1, {"job", "--resumed"});
    else
        words.insert(words.begin() + 1, "job");
    return words;
}

Printed run_command(const config::Arguments &words, std::string_view input) {
    MemoryFile output, errors, given(input);
    config::Program program(for_this_server(words), {output.descriptor(), errors.descriptor(), given.descriptor()});
    try {
        for (;; config::pause_ms(poll_ms))
            if (const std::optional<config::Ending> ending = program.result())
                return {*ending, output.take(), errors.take()};
    } catch (...) {
        program.stop();
        for (int poll = 0; poll < polls_after_stop && !program.result(); poll++)
            pg_usleep(poll_ms * 1000);
        throw;
    }
}

std::string error_in(const std::string &printed) {
    const std::size_t start = printed.rfind(error_prefix);
    if (start == std::string::npos)
        return "";
    std::string error = os::trim(printed.substr(start + error_prefix.size()));
    for (std::string name :
         {"repository", "secrets", "stanza", "s3-endpoint", "s3-region", "keep-full", "second", "no-encryption",
          "replace", "take-over", "yes", "end-lock-holders", "accept-slot-loss", "accept-unlogged-loss"}) {
        const std::string option = "--" + name;
        std::ranges::replace(name, '-', '_');
        if (error.contains(option))
            error.append(" In SQL, ").append(option).append(" is the parameter \"").append(name).append("\".");
    }
    return error;
}

} // namespace pg_ha::jobs
