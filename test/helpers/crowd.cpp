// SPDX-License-Identifier: PostgreSQL
//
// Many idle clients (test/bench/ScaleSite.pm): each keeps a session and, as soon as that ends, looks for another.  All do so at once when a
// primary dies.
//
// crowd CONNINFO CLIENTS, until it is killed.
#include <chrono>
#include <cstdlib>
#include <libpq-fe.h>
#include <poll.h>
#include <random>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;

struct Client {
    PGconn *connection = nullptr;
    bool open = false;
    Clock::time_point due{}; // of the next attempt
};

std::minstd_rand chance;

void leave(Client &client) {
    // Who was turned away knocks less often, or the servers would do nothing else.
    const int patience = client.open ? 100 : 1000;
    PQfinish(client.connection);
    client = {nullptr, false, Clock::now() + milliseconds(std::uniform_int_distribution(patience / 2, patience)(chance))};
}

// What the client waits for next.
short go_on(Client &client) {
    if (client.open) {
        if (!PQconsumeInput(client.connection))
            leave(client);
        return POLLIN;
    }
    switch (PQconnectPoll(client.connection)) {
    case PGRES_POLLING_WRITING: return POLLOUT;
    case PGRES_POLLING_FAILED: leave(client); return 0;
    case PGRES_POLLING_OK: client.open = true; return POLLIN;
    default: return POLLIN;
    }
}

} // namespace

int main(int argc, char **argv) {
    if (argc != 3)
        return 2;
    std::vector<Client> clients(std::strtoul(argv[2], nullptr, 10));
    std::vector<pollfd> descriptors(clients.size());
    while (true) {
        const Clock::time_point now = Clock::now();
        for (std::size_t i = 0; i < clients.size(); ++i) {
            if (!clients[i].connection && now >= clients[i].due) {
                clients[i].connection = PQconnectStart(argv[1]);
                descriptors[i].events = POLLOUT;
                if (PQstatus(clients[i].connection) == CONNECTION_BAD)
                    leave(clients[i]);
            }
            descriptors[i].fd = clients[i].connection ? PQsocket(clients[i].connection) : -1; // another one for each host
        }
        poll(descriptors.data(), descriptors.size(), 10);
        for (std::size_t i = 0; i < clients.size(); ++i)
            if (descriptors[i].fd >= 0 && descriptors[i].revents)
                descriptors[i].events = go_on(clients[i]);
    }
}
