// SPDX-License-Identifier: PostgreSQL
#include "listener.hpp"

#include "core/address_text.hpp"
#include "os/log.hpp"

#include <boost/asio/ip/v6_only.hpp>

namespace pg_ha::router {

void Listeners::take_options(const Options &options) {
    Wanted wanted;
    for (const auto &[number, port] : {std::pair(options.port, Port::write),
                                       {options.read_port, Port::read},
                                       {options.split_port, Port::split},
                                       {options.metrics_port, Port::metrics}})
        for (const std::string &address : options.listen)
            if (number != 0)
                wanted[{boost::asio::ip::make_address(address), number}] = port;
    Wanted previous;
    for (const auto &[address, listener] : open_)
        previous[address] = listener->port;
    try {
        listen_at(wanted);
    } catch (const std::runtime_error &) {
        listen_at(previous);
        throw;
    }
}

// The old sockets close first, because one address and all addresses cannot have the same port.
void Listeners::listen_at(const Wanted &wanted) {
    std::erase_if(open_, [&wanted](const auto &entry) { return !wanted.contains(entry.first); });
    for (const auto &[address, port] : wanted) {
        if (open_.contains(address))
            open_[address]->port = port;
        else
            open(address, port);
    }
}

void Listeners::open(const Address &address, Port port) {
    const std::string host = address.address().to_string();
    const std::string name = address_text(Endpoint{host, address.port()});
    const auto listener = std::make_shared<Listener>(io_, port);
    try {
        auto &acceptor = listener->acceptor;
        acceptor.open(address.protocol());
        acceptor.set_option(boost::asio::socket_base::reuse_address(true));
        if (address.address().is_v6())
            acceptor.set_option(boost::asio::ip::v6_only(true));
        acceptor.bind(address);
        acceptor.listen();
    } catch (const boost::system::system_error &error) {
        const int code = error.code().value();
        if (!open_.empty() && (host == "::1" || host == "::") && (code == EAFNOSUPPORT || code == EADDRNOTAVAIL))
            return;
        throw std::runtime_error("could not listen on " + name + ": " + error.code().message() +
                                 "\nHINT: Choose another port or address, or stop the program that uses it.");
    }
    write_log(LogLevel::info, "", "listening on " + name);
    accept(open_[address] = listener);
}

void Listeners::adopt(int descriptor, Port port) {
    const auto listener = std::make_shared<Listener>(io_, port);
    listener->acceptor.assign(protocol_of(descriptor), descriptor);
    accept(open_[listener->acceptor.local_endpoint()] = listener);
}

std::map<int, Port> Listeners::descriptors() {
    std::map<int, Port> all;
    for (const auto &[address, listener] : open_)
        all[listener->acceptor.native_handle()] = listener->port;
    return all;
}

// A lack of descriptors or memory may pass, and must not cost a processor meanwhile.
void Listeners::accept(const std::shared_ptr<Listener> &listener) {
    listener->acceptor.async_accept([this, weak = std::weak_ptr(listener),
                                     port = listener->port](const boost::system::error_code &error, Socket socket) {
        const std::shared_ptr<Listener> own = weak.lock();
        if (own && error) {
            write_log(LogLevel::warning, "", "could not accept a connection: " + error.message());
            own->pause.start(std::chrono::milliseconds(500), [this, weak] { accept(weak.lock()); });
        } else if (own) {
            accept(own);
        }
        if (!error)
            accepted_(std::move(socket), own ? own->port : port);
    });
}

} // namespace pg_ha::router
