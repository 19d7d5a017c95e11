// SPDX-License-Identifier: PostgreSQL
//
// Creates the first data directory of a cluster in containers, as the variables and scripts of the official image ask.
// The directory must get its name only after all of that has succeeded, and no client may reach it before.
#pragma once

#include "member_settings.hpp"

#include <string>

namespace pg_ha::cli {

// Empty if it is not set.
std::string environment(const char *name);

struct FirstData {
    // Of the superuser, and of POSTGRES_USER.
    std::string password;

    // The directory with the initialization scripts. It need not exist.
    std::string scripts;

    // The container's arguments.
    Settings settings;

    // A copy will replace the data, so the server gets only its login rules.
    bool stays_empty = false;
};

// Only this function reads the other variables, so that they cannot affect an existing cluster. It throws
// std::runtime_error instead of Failure: the container must end, so that the runtime delays the next attempt.
void make_first_data(const LocalServer &server, const FirstData &wanted);

} // namespace pg_ha::cli
