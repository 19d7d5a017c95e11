// SPDX-License-Identifier: PostgreSQL
//
// Connection strings for those who wait without end, and for command lines, which every user of the host can see.
#pragma once

#include "os/process.hpp"

#include <string>

namespace pg_ha {
inline namespace client {

// A host that vanishes without a word is noticed within a minute or two, not after the two hours of the kernel.
std::string with_keepalives(const std::string &conninfo);

// The same after this option of a program, which gets the password in its environment instead.
os::Command for_command_line(const std::string &program_option, const std::string &conninfo);

} // namespace client
} // namespace pg_ha
