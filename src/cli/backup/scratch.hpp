// SPDX-License-Identifier: PostgreSQL
//
// The directory of a temporary copy of the cluster. It removes only a directory that has its marker file, and only one
// command uses it at a time.
#pragma once

#include "cli/host/private_server.hpp"

#include "cli/host/local_server.hpp"
#include "client/failure.hpp"
#include "os/descriptor.hpp"

#include <optional>
#include <string>

namespace pg_ha::cli {

class ScratchInUse : public Failure {
public:
    using Failure::Failure;
};

// The name of the data directory with `suffix`, in `parent` or else beside it. Throws Failure.
std::string scratch_path(const LocalServer &host, const std::string &parent, const std::string &suffix);

class Scratch {
public:
    // Creates the directory, or takes over that of an earlier command as it is. Throws Failure.
    explicit Scratch(const std::string &path, const Installation &installation = {});
    ~Scratch(); // ends the server and removes the directory, unless it is to be kept
    Scratch(const Scratch &) = delete;
    Scratch &operator=(const Scratch &) = delete;
    Scratch(Scratch &&) = delete;
    Scratch &operator=(Scratch &&) = delete;

    PrivateServer &server() { return server_; }
    [[nodiscard]] bool has_copy() const;
    void clear(); // ends the server and removes the copy
    void keep(bool is_kept) { is_kept_ = is_kept; }

private:
    PrivateServer server_;
    Fd lock_;
    bool is_kept_ = false;
};

} // namespace pg_ha::cli
