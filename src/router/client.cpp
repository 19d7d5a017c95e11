// SPDX-License-Identifier: PostgreSQL
#include "client.hpp"

namespace pg_ha::router {

namespace {

constexpr std::chrono::milliseconds short_timeout{2000};
constexpr std::size_t broadcasts_max = 16; // at a time: each costs every member a process
constexpr int negotiations_max = 2;        // one for GSSAPI, one for TLS

} // namespace

Client::Client(ClientContext &context, Socket socket, Port port, bool beyond_limit, std::function<void()> ended)
    : context_(context), beyond_limit_(beyond_limit), ended_(std::move(ended)),
      login_timer_(context.cluster.dial_settings().io) {
    boost::system::error_code ignored; // the first read then fails
    const Address peer = socket.remote_endpoint(ignored);
    const std::string address = peer.address().to_string();
    options_ = {.has_key = !context.options.key_file.empty(),
                .keep_passwords = context.options.keep_passwords,
                .read_only = port == Port::read,
                .splits = port == Port::split,
                .client_address = address.substr(0, address.find('%')),
                .client_port = peer.port()};
    stream_.reset(std::make_shared<Stream>(std::move(socket)));
    stream_->start(
        {.received = [this](std::string_view bytes) { relay_ ? relay_->from_client(bytes) : read_startup(bytes); },
         .closed = [this](const std::string &) { relay_ ? relay_->client_closed() : end(); },
         .drained =
             [this] {
                 if (relay_)
                     relay_->client_drained();
             }});
    login_timer_.start(beyond_limit ? short_timeout : context.options.login_timeout, [this] {
        refuse("login_timeout", {"08P01", "the login has taken too long", "", "See --login-timeout of pg_ha_router."});
    });
}

void Client::read_startup(std::string_view bytes) {
    startup_ += bytes;
    const StartupPacket packet = parse_startup(startup_);
    switch (packet.kind) {
    case StartupPacket::Kind::incomplete:
        return;
    case StartupPacket::Kind::invalid:
        return refuse("invalid_input", packet.error);
    case StartupPacket::Kind::tls_request:
    case StartupPacket::Kind::gss_request:
        return negotiate(packet);
    case StartupPacket::Kind::cancel:
        return cancel(packet.cancel_key);
    case StartupPacket::Kind::login:
        return begin_session(packet);
    }
}

// Bytes that follow the request are not encrypted, and must not pass for ones that are.
void Client::negotiate(const StartupPacket &packet) {
    if (std::exchange(startup_, "").size() > packet.size || ++negotiations_ > negotiations_max || stream_->tls())
        return refuse("invalid_input", {"08P01", "unexpected data during the negotiation of encryption"});
    const bool accepts = packet.kind == StartupPacket::Kind::tls_request && context_.tls;
    std::string answer = accepts ? "S" : "N";
    stream_->send(answer);
    if (accepts)
        stream_->start_tls(context_.tls);
}

void Client::begin_session(const StartupPacket &packet) {
    if (beyond_limit_)
        return refuse("too_many_clients",
                      {"53300", "sorry, too many clients already", "", "See --max-connections of pg_ha_router."});
    SessionOptions options = options_;
    if (SSL *tls = stream_->tls()) {
        options.client_uses_tls = true;
        options.certificate = own_certificate(tls);
    }
    const auto logged_in = [this] {
        login_timer_.stop();
        if (Relay *own = relay())
            context_.by_cancel_key[own->session().cancel_key()] = own;
    };
    const std::string rest = startup_.substr(packet.size);
    startup_ = std::string();
    relay_
        .emplace(context_.cluster, context_.counters, *stream_.stream, packet, options,
                 Relay::Handlers{logged_in, [this] { end(); }})
        .from_client(rest);
}

// The client waits for the end of this connection before it sends its next request. A key that is not known here may
// belong to a session of another router.
void Client::cancel(std::uint64_t key) {
    stream_->set_reading(false);
    std::vector<ServerPointer> servers = context_.cluster.topology().servers();
    if (const auto known = context_.by_cancel_key.find(key); known != context_.by_cancel_key.end())
        servers = {known->second->cancel()};
    else if (static_cast<std::size_t>(context_.broadcasts.use_count()) > broadcasts_max)
        servers.clear();
    else
        broadcast_ = context_.broadcasts;
    for (const ServerPointer &server : servers) {
        const std::optional<Address> address = server ? context_.cluster.address_of(server) : std::nullopt;
        if (!address || address->port() == 0)
            continue;
        cancellations_left_++;
        cancellations_.emplace_back(context_.cluster.dial_settings(), *address, server->address.host, key, [this] {
            if (--cancellations_left_ == 0)
                end();
        });
    }
    login_timer_.start(cancellations_left_ > 0 ? short_timeout : std::chrono::milliseconds(), [this] { end(); });
}

void Client::refuse(const char *reason, const Error &error) {
    context_.counters.refused[reason]++;
    std::string message;
    put_error(message, "FATAL", error);
    stream_->send(message);
    end();
}

void Client::end() {
    stream_->close();
    login_timer_.stop();
    if (ended_)
        std::exchange(ended_, nullptr)();
}

void Client::forget_cancel_key() {
    if (!relay_)
        return;
    const auto entry = context_.by_cancel_key.find(relay_->session().cancel_key());
    if (entry != context_.by_cancel_key.end() && entry->second == &*relay_)
        context_.by_cancel_key.erase(entry);
}

} // namespace pg_ha::router
