// SPDX-License-Identifier: PostgreSQL
#include "prompt.hpp"

#include "os/process.hpp"
#include "sign_of_life.hpp"

#include <unistd.h>

namespace pg_ha::cli {

std::string answer_of_user() {
    std::string line;
    for (char c = 0; ::read(STDIN_FILENO, &c, 1) == 1 && c != '\n' && c != '\r';)
        line += c;
    note_end_of_prompt();
    os::leave_if_stopped();
    return line;
}

} // namespace pg_ha::cli
