// SPDX-License-Identifier: PostgreSQL
#include "listener.hpp"

#include "core/address_text.hpp"
#include "os/log.hpp"

#include <boost/asio/ip/v6_only.hpp>

#include <fcntl.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>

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
    for (const auto &[address, listener] : open_) {
        if (wanted.contains(address))
            continue;
        listener->pause.stop();
        io_.remove(*listener, listener->socket.get());
        ::close(listener->socket.release());
    }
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
    boost::asio::ip::tcp::acceptor acceptor(io_);
    try {
        acceptor.open(address.protocol());
        set_socket_options(acceptor.native_handle());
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
    adopt(acceptor.release(), port);
}

void Listeners::adopt(int descriptor, Port port) {
    fcntl(descriptor, F_SETFL, O_NONBLOCK);
    // A client speaks first. So only its first bytes wake the router, or a second of silence, and the router's answer
    // acknowledges them.
    for (const auto &[name, value] : {std::pair(TCP_DEFER_ACCEPT, 1), {TCP_QUICKACK, 0}})
        setsockopt(descriptor, IPPROTO_TCP, name, &value, sizeof(value));
    const auto listener = std::make_shared<Listener>(*this, descriptor, port);
    open_[address_of_socket(descriptor, getsockname)] = listener;
    io_.add(*listener);
    io_.poll_for(*listener, descriptor, EPOLLIN);
}

std::map<int, Port> Listeners::descriptors() {
    std::map<int, Port> all;
    for (const auto &[address, listener] : open_)
        all[listener->socket.get()] = listener->port;
    return all;
}

// A lack of descriptors or memory may pass, and must not cost a processor meanwhile.
void Listeners::Listener::deliver(std::string_view /*bytes*/) {
    Loop &io = owner.io_;
    Address peer;
    auto size = static_cast<socklen_t>(peer.capacity());
    if (const int client = accept4(socket.get(), peer.data(), &size, SOCK_NONBLOCK | SOCK_CLOEXEC); client >= 0)
        return owner.accepted_(std::make_shared<Socket>(io, client, peer), port);
    if (errno == EAGAIN || errno == ECONNABORTED || errno == EPROTO || socket.get() < 0)
        return;
    write_log(LogLevel::warning, "", "could not accept a connection: " + std::generic_category().message(errno));
    io.poll_for(*this, socket.get(), 0);
    pause.start(std::chrono::milliseconds(500), [this, &io] { io.poll_for(*this, socket.get(), EPOLLIN); });
}

} // namespace pg_ha::router
