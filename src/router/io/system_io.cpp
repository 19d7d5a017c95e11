// SPDX-License-Identifier: PostgreSQL
#include "system_io.hpp"

#include "socket.hpp"

#include <openssl/crypto.h>
#include <openssl/rand.h>

namespace pg_ha::router {

using boost::asio::ip::tcp;
using boost::system::error_code;

Io::Operation SystemIo::connect(const Address &address, Connected done) {
    const auto attempt = std::make_shared<tcp::socket>(*this);
    const auto finish = [this, wanted = std::weak_ptr(attempt), done = std::move(done)](const error_code &error) {
        const std::shared_ptr<tcp::socket> socket = wanted.lock();
        if (!socket)
            return;
        if (error)
            return done(nullptr, error.message());
        set_socket_options(socket->native_handle());
        socket->native_non_blocking(true);
        done(std::make_shared<Socket>(*this, socket->release()), "");
    };
    attempt->async_connect(address, locked(finish));
    return attempt;
}

Io::Operation SystemIo::resolve(const Endpoint &host, Resolved done) {
    const auto resolver = std::make_shared<tcp::resolver>(*this);
    const auto finish = [wanted = std::weak_ptr(resolver), done = std::move(done)](const error_code &error,
                                                                                   const auto &found) {
        if (!wanted.expired())
            done({found.begin(), found.end()}, error.message());
    };
    resolver->async_resolve(host.host, std::to_string(host.port), tcp::resolver::numeric_service, locked(finish));
    return resolver;
}

Io::Operation SystemIo::compute(std::function<void()> work, std::function<void()> done) {
    const auto job = std::make_shared<Workers::Job>(Workers::Job{std::move(work), std::move(done)});
    workers_.start(job);
    return job;
}

// A call of OpenSSL costs as much as a tenth of a login, however few bytes it returns.
std::string SystemIo::random_bytes(std::size_t count) {
    constexpr std::size_t batch_bytes = 1024;
    std::string &unused = unused_random_bytes_;
    if (unused.size() < count) {
        std::string batch(count + batch_bytes, '\0');
        if (RAND_bytes(reinterpret_cast<unsigned char *>(batch.data()), static_cast<int>(batch.size())) != 1)
            throw std::runtime_error("could not generate random numbers");
        unused = std::move(batch);
    }
    const std::size_t rest = unused.size() - count;
    std::string bytes = unused.substr(rest);
    OPENSSL_cleanse(&unused[rest], count);
    unused.resize(rest);
    return bytes;
}

} // namespace pg_ha::router
