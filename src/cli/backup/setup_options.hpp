// SPDX-License-Identifier: PostgreSQL
//
// Turns the arguments of pg_hactl backup setup into pgBackRest's options. Pure. No error quotes a credential, and no
// credential is accepted on the command line.
#pragma once

#include "repository.hpp"

namespace pg_ha::cli {

// What the user has given. Everything else stays as it is in the present configuration.
struct SetupChanges {
    std::string location{};
    std::string s3_endpoint{};
    std::string s3_region{};
    std::optional<unsigned> keep_full{};
    bool no_encryption = false;
    std::vector<std::string> options{}; // NAME=VALUE
    RepositoryOptions secrets{};
};

inline constexpr std::size_t secrets_bytes_max = 8192;

// Reads lines of NAME=VALUE. Throws Failure.
RepositoryOptions parse_secrets(const std::string &bytes);

// `present` is empty for the first setup. Throws Failure with exit_misused.
RepositoryOptions changed_options(RepositoryOptions present, const SetupChanges &changes);

} // namespace pg_ha::cli
