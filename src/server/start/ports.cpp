// SPDX-License-Identifier: PostgreSQL
//
// A socket that is shut down stays bound, and may listen again.  That holds for TCP only: at a Unix socket clients still wait.
#include "ports.hpp"

#include "shared/entry.hpp"

#include <cstdlib>
#include <fcntl.h>
#include <filesystem>
#include <sys/socket.h>
#include <vector>

namespace pg_ha {

namespace {

std::vector<int> closed;

int option_of(int fd, int option) {
    int value = 0;
    socklen_t size = sizeof(value);
    return getsockopt(fd, SOL_SOCKET, option, &value, &size) == 0 ? value : 0;
}

} // namespace

// PostgreSQL keeps the list of its sockets to itself, and the postmaster listens nowhere else.
void close_ports() {
    (void)run_cpp([] { // if it fails, clients wait, as they would without this
        for (const auto &entry : std::filesystem::directory_iterator("/proc/self/fd")) {
            const int fd = std::atoi(entry.path().filename().c_str()), domain = option_of(fd, SO_DOMAIN);
            if (option_of(fd, SO_ACCEPTCONN) != 0 && (domain == AF_INET || domain == AF_INET6))
                closed.push_back(fd);
        }
    });
    for (const int fd : closed) {
        // The postmaster may still be about to accept a connection that it has seen, and would wait for the next one.
        fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
        shutdown(fd, SHUT_RD);
    }
}

void open_ports() {
    for (const int fd : closed)
        if (listen(fd, SOMAXCONN) != 0)
            ereport(FATAL, (errmsg("pg_ha: could not listen again after the rejoin: %m"), errhint("Start the server again.")));
    closed.clear();
}

} // namespace pg_ha
