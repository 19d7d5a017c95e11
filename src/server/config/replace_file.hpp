// SPDX-License-Identifier: PostgreSQL
//
// Replaces a configuration file in one rename. The file keeps its owner, group and mode, and a symbolic link to it
// stays a link. All functions throw a Refusal that names the file.
#pragma once

#include <string>
#include <sys/types.h>

namespace pg_ha::config {

// The new text under a temporary name beside the file. It is removed again unless it is committed.
class Replacement {
public:
    // `mode` is for a file that does not exist yet.
    Replacement(const std::string &path, const std::string &text, mode_t mode);
    ~Replacement();
    Replacement(const Replacement &) = delete;
    Replacement &operator=(const Replacement &) = delete;

    void commit();

private:
    std::string target_, temporary_;
};

} // namespace pg_ha::config
