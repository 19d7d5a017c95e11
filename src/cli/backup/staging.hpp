// SPDX-License-Identifier: PostgreSQL
//
// Keeps the configuration file of a staged repository for as long as a command tests that repository.
#pragma once

#include "repository.hpp"

#include <unistd.h>

namespace pg_ha::cli {

class Staging {
public:
    explicit Staging(const Repository &repository) : path_(repository.is_staged ? repository.config_file() : "") {
        if (repository.is_staged)
            install_repository(repository, repository.state_directory);
    }
    ~Staging() {
        if (!path_.empty())
            ::unlink(path_.c_str());
    }
    Staging(const Staging &) = delete;
    Staging &operator=(const Staging &) = delete;
    Staging(Staging &&) = delete;
    Staging &operator=(Staging &&) = delete;

private:
    std::string path_;
};

} // namespace pg_ha::cli
