// SPDX-License-Identifier: PostgreSQL
//
// Takes back the changes of a command that fails halfway. An interrupted command is left as it is, since it can be
// repeated. stop_server() brings back a server that has clients.
#pragma once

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

    // Runs the actions now, as the undo of an Outage.
    bool revert();

    // The changes so far will stay.
    void commit() { actions_.clear(); }

private:
    std::string run();

    std::vector<std::function<void()>> actions_;
};

} // namespace pg_ha::cli
