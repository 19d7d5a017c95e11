// SPDX-License-Identifier: PostgreSQL
#include "dialer.hpp"

#include "router/protocol/scram.hpp"
#include "routing/encrypted_answer.hpp"

namespace pg_ha::router {

Dialer::Dialer(const DialSettings &settings, const Address &address, std::string host, std::function<void(Result)> done)
    : settings_(settings), host_(std::move(host)), done_(std::move(done)) {
    connecting_ = settings.io.connect(address, [this](std::shared_ptr<Stream> stream, const std::string &failure) {
        if (!stream)
            return fail(failure);
        connected(std::move(stream));
    });
}

void Dialer::connected(std::shared_ptr<Stream> stream) {
    stream_.reset(std::move(stream));
    if (!settings_.tls)
        return finish();
    stream_->start({.received = [this](std::string_view answer) { tls_answered(answer); },
                    .closed = [this](const std::string &reason) { fail(reason); },
                    .secured = [this] { finish(); }});
    std::string request = tls_request();
    stream_->send(request);
}

// Anything after the one byte was sent before the encryption, by anyone.
void Dialer::tls_answered(std::string_view answer) {
    if (!settings_.tls)
        fail("a reload has turned TLS off");
    else if (answer == "S")
        expect_host(stream_->start_tls(settings_.tls), host_, settings_.options.ssl_mode);
    else if (answer != "N")
        fail("it has not answered the request for TLS as PostgreSQL does");
    else if (settings_.options.ssl_mode == SslMode::prefer)
        finish();
    else
        fail("it has ssl = off, and this router requires TLS");
}

// The key is read each time, so that a rotation needs no reload.
void Dialer::finish() {
    Result result;
    if (SSL *tls = stream_->tls()) {
        result.channel.binding = routing::connection_binding(tls);
        result.channel.certificate_hash = certificate_hash(SSL_get0_peer_certificate(tls));
    }
    if (const std::string &path = settings_.options.key_file; !path.empty()) {
        if (result.channel.binding.empty())
            return fail("its TLS connection cannot export keying material");
        try {
            result.channel.key = routing::read_key_file(path).front();
        } catch (const std::runtime_error &error) {
            return fail(error.what());
        }
    }
    routing::decode_fields(settings_.io.random_bytes(sizeof(routing::ConnectionId)), result.channel.id);
    result.channel.nonce = to_base64(settings_.io.random_bytes(18));
    result.channel.answer_key = settings_.io.random_bytes(routing::answer_key_bytes);
    result.stream = std::exchange(stream_.stream, nullptr);
    std::exchange(done_, nullptr)(std::move(result));
}

void Dialer::fail(const std::string &reason) {
    stream_.reset();
    std::exchange(done_, nullptr)({.failure = reason});
}

} // namespace pg_ha::router
