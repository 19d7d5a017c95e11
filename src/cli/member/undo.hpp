// SPDX-License-Identifier: PostgreSQL
//
// Takes back the changes of a command that fails halfway. An interrupted command is left as it is, since it can be
// repeated, unless it has stopped a server that has clients.
#pragma once

#include "cli/host/local_server.hpp"

#include <functional>
#include <string>
#include <vector>

namespace pg_ha::cli {

class Undo {
public:
    // Runs `body`. If that fails, the actions run in reverse order, and the Failure that is thrown reports the outcome.
    void on_failure_of(const std::function<void()> &body);

    void add(std::function<void()> action);

    // Before a file is written: it gets its content back, or is removed if it does not exist now.
    void keep_file(const std::string &path);

    // Before a directory is made: it is removed if it does not exist now.
    void keep_absent(const std::string &path);

    // Stops a server that has clients. After a failure or an interruption, it starts again once all else is undone.
    void stop_server(const LocalServer &server);

    // Starts that server with the changes, which then stay. An interruption takes effect only afterwards.
    void start_server();

    // The changes so far will stay.
    void commit() {
        actions_.clear();
        stopped_ = nullptr;
    }

private:
    std::string run();

    std::vector<std::function<void()>> actions_;
    const LocalServer *stopped_ = nullptr;
};

} // namespace pg_ha::cli
