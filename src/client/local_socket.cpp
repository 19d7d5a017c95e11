// SPDX-License-Identifier: PostgreSQL
#include "local_socket.hpp"

#include <libpq-fe.h>

#include <cstdlib>
#include <memory>
#include <sys/socket.h>

namespace pg_ha {
inline namespace client {

bool is_socket(const std::string &host) { return host.starts_with('/') || host.starts_with('@'); }

// Only libpq knows its default directory and port, so it makes the connection. The kernel knows the peer.
std::optional<uid_t> socket_owner(const Conninfo &conninfo) {
    std::string host = conninfo.get("host");
    if (const char *variable = std::getenv("PGHOST"); host.empty() && variable != nullptr)
        host = variable;
    if ((!host.empty() && !is_socket(host)) || host.find(',') != std::string::npos)
        return std::nullopt;
    const std::unique_ptr<PGconn, void (*)(PGconn *)> connection(::PQconnectStart(conninfo.text().c_str()), ::PQfinish);
    const int socket = ::PQsocket(connection.get());
    ucred peer{};
    socklen_t size = sizeof(peer);
    if (socket < 0 || ::getsockopt(socket, SOL_SOCKET, SO_PEERCRED, &peer, &size) != 0 ||
        peer.uid == static_cast<uid_t>(-1)) // as for TCP, which "hostaddr" selects
        return std::nullopt;
    return peer.uid;
}

} // namespace client
} // namespace pg_ha
