// SPDX-License-Identifier: PostgreSQL
//
// Replaces a running router by the program that an update has installed. The successor keeps the process ID, so no
// supervisor or container notices it. The old program continues in a child process, for the sessions that it has.
#pragma once

#include "router/io/listener.hpp"

#include <sys/stat.h>

namespace pg_ha::router {

struct Inheritance {
    int handover = -1;
    std::map<int, Port> listeners{};
};

// Returns nothing unless this process is a successor.
std::optional<Inheritance> take_inheritance();

class Program {
public:
    explicit Program(std::vector<std::string> arguments);

    const std::vector<std::string> &arguments() const { return arguments_; }

    // True if the path by which the router was started leads to another file by now.
    bool is_replaced() const;

    // Returns in the child process, with its end of the Handover. No thread but Asio's may run. If the new program
    // rejects the options or cannot start, it throws std::runtime_error and nothing has changed.
    int start_successor(boost::asio::io_context &io, const std::map<int, Port> &listeners) const;

private:
    std::vector<std::string> command() const;
    void execute(const Inheritance &inheritance) const;

    std::string path_;
    std::vector<std::string> arguments_;
    struct stat file_ = {};
};

} // namespace pg_ha::router
