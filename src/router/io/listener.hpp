// SPDX-License-Identifier: PostgreSQL
//
// The router's listening sockets. One that is still wanted stays open through a reload or an update, so no client is
// refused meanwhile.
#pragma once

#include "socket.hpp"

namespace pg_ha::router {

// A successor of another release reads these numbers.
enum class Port : std::uint8_t { write, read, split, metrics };

class Listeners {
public:
    using Accepted = std::function<void(std::shared_ptr<Stream>, Port)>;

    Listeners(Loop &io, Accepted accepted) : io_(io), accepted_(std::move(accepted)) {}

    // Opens and closes sockets as the options say. If an address cannot be used, it keeps the previous ones and throws
    // std::runtime_error, unless the host just lacks IPv6.
    void take_options(const Options &options);

    void adopt(int descriptor, Port port);
    std::map<int, Port> descriptors();
    void close() { listen_at({}); }

private:
    using Wanted = std::map<Address, Port>;

    struct Listener : Polled {
        Listener(Listeners &all, int descriptor, Port kind)
            : owner(all), socket(descriptor), pause(all.io_), port(kind) {}
        void deliver(std::string_view /*bytes*/) override;

        Listeners &owner;
        Fd socket;
        Timer pause;
        Port port;
    };

    void listen_at(const Wanted &wanted);
    void open(const Address &address, Port port);

    Loop &io_;
    Accepted accepted_;
    std::map<Address, std::shared_ptr<Listener>> open_;
};

} // namespace pg_ha::router
