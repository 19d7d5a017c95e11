// SPDX-License-Identifier: PostgreSQL
//
// The user's answer to a prompt.
#pragma once

#include <string>

namespace pg_ha::cli {

std::string answer_of_user(); // a line from the terminal; throws os::Stopped at once if the process is interrupted

} // namespace pg_ha::cli
