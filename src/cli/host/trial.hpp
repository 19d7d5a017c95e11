// SPDX-License-Identifier: PostgreSQL
//
// Lets PostgreSQL and pg_ha judge a configuration before it is written. The trial runs in a temporary directory, so it
// also works while the server runs, and before the server exists.
#pragma once

#include "programs.hpp"

#include <string>

namespace pg_ha::cli {

struct Trial {
    std::string data_directory;

    // postgresql.conf. It need not exist.
    std::string config_file;

    // The future content of postgresql.auto.conf.
    std::string auto_conf;

    Installation installation{};
};

// Throws Failure if PostgreSQL would not start with these files, also if settings contradict each other.
void try_postgres_settings(const Trial &trial);

// Also throws if pg_ha would ignore one of its settings, or stay passive. `libraries` is shared_preload_libraries.
void try_all_settings(const Trial &trial, const std::string &libraries);

} // namespace pg_ha::cli
