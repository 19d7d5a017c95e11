// SPDX-License-Identifier: PostgreSQL
//
// pg_hactl for this server, with its output in memory.
#pragma once

#include "config/program.hpp"
#include "os/descriptor.hpp"

namespace pg_ha::jobs {

// A file for a child to read or write. Unlike a pipe, it makes neither process wait. Throws std::system_error.
class MemoryFile {
public:
    explicit MemoryFile(std::string_view text = "");
    [[nodiscard]] int descriptor() const { return file_.get(); }

    // What was written since the last call.
    std::string take();

private:
    Fd file_;
    off_t taken_ = 0;
};

// Turns a command as a user would type it into the one that the server runs.
config::Arguments for_this_server(config::Arguments words, bool is_resumed = false);

struct Printed {
    config::Ending ending;
    std::string output, errors;
};

// In a backend, which waits. A cancel request ends the command.
Printed run_command(const config::Arguments &words, std::string_view input = "");

// The error with which `printed` ends, or an empty text. Its hint names the parameters of SQL.
std::string error_in(const std::string &printed);

} // namespace pg_ha::jobs
