// SPDX-License-Identifier: PostgreSQL
#include "listener.hpp"

#include "core/address_text.hpp"
#include "os/log.hpp"

#include <boost/asio/ip/v6_only.hpp>

namespace pg_ha::router {

Listener::Listener(boost::asio::io_context &io, const std::vector<std::string> &addresses, std::uint16_t port,
                   std::function<void(Socket)> accepted)
    : accepted_(std::move(accepted)) {
    for (const std::string &text : addresses) {
        const boost::asio::ip::tcp::endpoint address(boost::asio::ip::make_address(text), port);
        const std::string name = address_text(Endpoint{text, port});
        auto &acceptor = ports_.emplace_back(io).acceptor;
        try {
            acceptor.open(address.protocol());
            acceptor.set_option(boost::asio::socket_base::reuse_address(true));
            if (address.address().is_v6())
                acceptor.set_option(boost::asio::ip::v6_only(true));
            acceptor.bind(address);
            acceptor.listen();
        } catch (const boost::system::system_error &error) {
            ports_.pop_back();
            const int code = error.code().value();
            if (!ports_.empty() && (text == "::1" || text == "::") && (code == EAFNOSUPPORT || code == EADDRNOTAVAIL))
                continue;
            throw std::runtime_error("could not listen on " + name + ": " + error.code().message() +
                                     "\nHINT: Choose another port or address, or stop the program that uses it.");
        }
        write_log(LogLevel::info, "", "listening on " + name);
    }
    for (Port &each : ports_)
        accept(each);
}

// A lack of descriptors or memory may pass, and must not cost a processor meanwhile.
void Listener::accept(Port &port) {
    port.acceptor.async_accept([this, &port](const boost::system::error_code &error, Socket socket) {
        if (error == boost::asio::error::operation_aborted)
            return;
        if (error) {
            write_log(LogLevel::warning, "", "could not accept a connection: " + error.message());
            return port.pause.start(std::chrono::milliseconds(500), [this, &port] { accept(port); });
        }
        accept(port);
        accepted_(std::move(socket));
    });
}

} // namespace pg_ha::router
