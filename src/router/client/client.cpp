// SPDX-License-Identifier: PostgreSQL
#include "client.hpp"

#include "os/log.hpp"
#include "refused_logins.hpp"
#include "router/session/export.hpp"

namespace pg_ha::router {

namespace {

constexpr std::chrono::milliseconds short_timeout{2000};
constexpr std::size_t broadcasts_max = 16; // at a time: each costs every member a process
constexpr int negotiations_max = 2;        // one for GSSAPI, one for TLS

// The content of Handover::Kind::session.
struct HandedSession {
    std::string_view session{};
    std::string_view unread{};
    static auto fields(auto &self) { return std::tie(self.session, self.unread); }
};

// Returns the address without its zone. For IPv4, inet_ntop() would spend 1,700 instructions in sprintf().
std::string host_text(const boost::asio::ip::address &address) {
    if (address.is_v6())
        return boost::asio::ip::address_v6(address.to_v6().to_bytes()).to_string();
    std::string text;
    for (const unsigned part : address.to_v4().to_bytes())
        (text += std::to_string(part)) += '.';
    text.pop_back();
    return text;
}

} // namespace

Relay *ClientContext::session_to_cancel(std::string_view request) {
    const StartupPacket packet = parse_startup(request);
    const auto known = by_cancel_key.find(packet.cancel_key);
    Relay *relay = known != by_cancel_key.end() ? known->second->relay() : nullptr;
    if (relay != nullptr && routing::same_secret(relay->core().options().cancel_tail, packet.cancel_tail))
        return relay;
    if (predecessor)
        predecessor->send(Handover::Kind::cancel, request);
    return nullptr;
}

void ClientContext::end_sessions_of(std::string_view client_key, const Relay *spared) {
    // The end of a session can let a waiting login finish, which changes the map.
    std::vector<Relay *> others;
    for (const auto &[key, client] : by_cancel_key)
        if (Relay *other = client->relay();
            other != nullptr && other != spared && other->core().identity().has_client_key(client_key))
            others.push_back(other);
    for (Relay *other : others)
        other->end_with_client();
}

Client::Client(ClientContext &context, std::shared_ptr<Stream> socket, std::function<void()> ended)
    : context_(context), ended_(std::move(ended)), login_timer_(context.cluster.io()) {
    stream_.reset(std::move(socket));
}

Stream::Handlers Client::stream_handlers() {
    const auto received = [this](std::string_view bytes) {
        if (!relay_)
            read_startup(bytes);
        else if (!hand_over(bytes))
            relay_->from_client(bytes);
    };
    const auto drained = [this] {
        if (relay_)
            relay_->drained();
    };
    return {received, [this](const std::string &) { relay_ ? relay_->client_closed() : end(); }, drained};
}

Relay::Handlers Client::relay_handlers() {
    const auto logged_in = [this] {
        login_timer_.stop();
        if (Relay *own = relay()) {
            context_.by_cancel_key[own->core().identity().cancel_key()] = this;
            context_.pooling.forget_refusals(own->core().identity());
        }
    };
    // After an update, the holder stays with the old program, while its client's other sessions pass to the new one.
    const auto lost_guard = [this](const Relay &holder) {
        const std::string key = holder.core().identity().client_key();
        for (Handover *other : {context_.later_program, context_.predecessor ? &*context_.predecessor : nullptr})
            if (other != nullptr)
                other->send(Handover::Kind::lost_guard, key);
        context_.end_sessions_of(key, &holder);
    };
    return {logged_in, lost_guard, [this] { end_session(); }};
}

// ---- a new connection ----

void Client::expect_startup(Port port, std::optional<Refusal> refusal) {
    port_ = port;
    if (refusal)
        refusal_ = std::make_unique<Refusal>(std::move(*refusal));
    Stream::Handlers handlers = stream_handlers();
    if (context_.tls)
        handlers.begins_with_tls = [this] { start_tls(); };
    // Without a request for TLS, only the handshake shows that the client has meant PostgreSQL.
    handlers.secured = [this] {
        if (negotiations_ == 0 && !has_named_protocol(stream_->tls()))
            refuse("invalid_input", std::nullopt);
    };
    stream_->start(std::move(handlers));
    login_timer_.start(refusal_ ? short_timeout : context_.options.login_timeout, [this] {
        Error error{"08P01", "the login has taken too long", "", "See --login-timeout of pg_ha_router."};
        if (const std::optional<Error> refusal = relay_ ? relay_->core().last_refusal() : std::nullopt)
            error.detail = "The last attempt failed: " + refusal->message + ".";
        if (!relay_)
            return refuse("login_timeout", std::nullopt);
        context_.counters.refused["login_timeout"]++;
        end_now(error);
    });
}

void Client::read_startup(std::string_view bytes) {
    startup_ += bytes;
    StartupPacket packet = parse_startup(startup_);
    switch (packet.kind) {
    case StartupPacket::Kind::incomplete:
        return;
    case StartupPacket::Kind::garbage:
        return refuse("invalid_input", std::nullopt);
    case StartupPacket::Kind::invalid:
        return refuse("invalid_input", packet.error);
    case StartupPacket::Kind::tls_request:
    case StartupPacket::Kind::gss_request:
        return negotiate(packet);
    case StartupPacket::Kind::cancel:
        return cancel(packet);
    case StartupPacket::Kind::login:
        return begin_session(packet);
    }
}

// Bytes that follow the request are not encrypted, and must not pass for ones that are.
void Client::negotiate(const StartupPacket &packet) {
    if (std::exchange(startup_, "").size() > packet.size || ++negotiations_ > negotiations_max)
        return refuse("invalid_input", Error{"08P01", "unexpected data during the negotiation of encryption"});
    const bool accepts = packet.kind == StartupPacket::Kind::tls_request && context_.tls && !stream_->tls();
    std::string answer = accepts ? "S" : "N";
    stream_->send(answer);
    if (accepts)
        start_tls();
}

void Client::start_tls() {
    if (!context_.tls)
        return refuse("invalid_input", std::nullopt);
    if (apply_rules(stream_->start_tls(context_.tls), context_.cluster.topology().tls_rules()))
        return;
    write_log(LogLevel::warning, "",
              "could not apply the server's TLS settings: " + last_tls_error() +
                  "\nHINT: Allow a cipher in ssl_ciphers that the router's OpenSSL has too.");
    end();
}

void Client::begin_session(StartupPacket &packet) {
    if (refusal_)
        return refuse(refusal_->reason, refusal_->error, packet.parameters);
    SessionOptions options{.has_key = !context_.options.key_file.empty(),
                           .keep_passwords = context_.options.keep_passwords,
                           .read_only = port_ == Port::read,
                           .splits = port_ == Port::split && !packet.replication,
                           .client_address = host_text(stream_->peer().address()),
                           .client_port = stream_->peer().port()};
    options.reports_seen =
        context_.options.read_your_writes || (context_.options.split_port != 0 && !context_.options.split_asks_primary);
    if (options.read_only)
        packet.parameters += zero_terminated("default_transaction_read_only") + zero_terminated("on");
    if (SSL *tls = stream_->tls()) {
        options.client_uses_tls = true;
        options.certificate = own_certificate(tls);
    }
    if (packet.takes_long_key)
        options.cancel_tail = context_.cluster.io().random_bytes(routing::cancel_tail_bytes);
    options.client_facts = client_facts(stream_->tls(), options.cancel_tail);
    if (context_.options.pools.is_used() && !packet.replication) {
        const PoolName name = pool_name_of(packet.parameters);
        options.is_for_console = !name.database.empty() && name.database == context_.options.console_database;
        if (options.is_for_console)
            packet.parameters += zero_terminated("database") + zero_terminated(Console::login_database);
        if (options.is_for_console || context_.options.pools.size_for(name) > 0)
            options.pooled_key = context_.pooling.new_cancel_key();
    }
    const std::string rest = startup_.substr(packet.size);
    startup_ = std::string();
    auto session = std::make_unique<Session>(packet, std::move(options), context_.counters);
    relay_.emplace(context_.pooling, *stream_.stream, std::move(session), relay_handlers()).from_client(rest);
}

void Client::end_session() {
    const Relay *own = relay();
    if (own == nullptr)
        return;
    const SessionCore &session = own->core();
    if (!session.options().is_for_console || !session.has_logged_in())
        return end();
    console_ = std::make_unique<Console>(context_, *stream_.stream, pool_name_of(session.identity().parameters()).role,
                                         own->session().login().is_superuser(), [this] { end(); });
}

// The client waits for the end of this connection before it sends its next request. A key that is not known here may
// belong to a session of another router.
void Client::cancel(const StartupPacket &packet) {
    stream_->set_reading(false);
    const auto done = [this] {
        if (--cancellations_left_ == 0)
            end();
    };
    std::vector<ServerPointer> servers = context_.cluster.topology().servers();
    if (Relay *known = context_.session_to_cancel(startup_))
        servers = {known->cancel()};
    else if (static_cast<std::size_t>(context_.broadcasts.use_count()) > broadcasts_max)
        servers.clear();
    else
        broadcast_ = context_.broadcasts;
    for (const ServerPointer &server : servers) {
        const std::optional<Address> address = server ? context_.cluster.address_of(server) : std::nullopt;
        if (!address || address->port() == 0)
            continue;
        cancellations_left_++;
        cancellations_.emplace_back(context_.cluster.dial_settings(), *address, server->address.host, packet.cancel_key,
                                    packet.cancel_tail, done);
    }
    login_timer_.start(cancellations_left_ > 0 ? short_timeout : std::chrono::milliseconds(), [this] { end(); });
}

// ---- updates ----

bool Client::hand_over(std::string_view unread) {
    if (context_.successor != nullptr && console_) // it would go on showing the old program
        end();
    if (context_.successor == nullptr || !relay_ || !ended_ || stream_->tls() != nullptr)
        return false;
    const std::optional<std::string> session = export_session(relay_->core());
    if (!session)
        return false;
    std::string handed;
    routing::encode_fields(handed, HandedSession{*session, unread});
    if (!stream_->give_away(
            [&](int socket) { return context_.successor->send(Handover::Kind::session, handed, socket); }))
        return false;
    relay_->end_now(std::nullopt);
    end();
    return true;
}

void Client::continue_session(std::string_view handed) {
    stream_->start(stream_handlers());
    HandedSession parts;
    std::unique_ptr<Session> session =
        routing::decode_fields(handed, parts) ? import_session(parts.session, context_.counters) : nullptr;
    if (!session)
        return refuse("invalid_input",
                      Error{"57P01", "terminating connection because pg_ha_router was updated", "", "Reconnect."});
    const SessionOptions &options = session->core().options();
    port_ = options.read_only ? Port::read : options.splits ? Port::split : Port::write;
    relay_.emplace(context_.pooling, *stream_.stream, std::move(session), relay_handlers()).from_client(parts.unread);
}

// ---- the end ----

std::size_t Client::memory_bytes() { return relay() != nullptr ? relay()->memory_bytes() : 0; }

// A client that has not sent its startup packet expects no message yet.
void Client::end_between_transactions(const Error &error) {
    if (Relay *own = relay()) {
        own->end_between_transactions(error);
    } else if (console_) {
        end();
    } else if (!relay_ && !refusal_) {
        refusal_ = std::make_unique<Refusal>(Refusal{"no_server", {"57P03", "pg_ha_router is shutting down"}});
        login_timer_.start(short_timeout, [this] { end(); });
    }
}

void Client::end_now(const Error &error) {
    if (Relay *own = relay())
        own->end_now(error);
    end();
}

void Client::refuse(const char *reason, const std::optional<Error> &error, std::string_view parameters) {
    context_.counters.refused[reason]++;
    note_refused_login(context_.counters, stream_->peer(), parameters,
                       error.value_or(Error{"08P01", "the client has sent no valid startup packet"}));
    std::string message;
    if (error)
        put_error(message, "FATAL", *error);
    stream_->send(message);
    end();
}

void Client::end() {
    stream_->close();
    login_timer_.stop();
    if (!ended_)
        return;
    if (const SessionCore *session = relay_ ? &relay_->core() : nullptr;
        session != nullptr && session->has_ended() && !session->has_logged_in() && session->last_refusal())
        note_refused_login(context_.counters, stream_->peer(), session->identity().parameters(),
                           *session->last_refusal());
    std::exchange(ended_, nullptr)();
}

Client::~Client() {
    if (!relay_)
        return;
    const auto entry = context_.by_cancel_key.find(relay_->core().identity().cancel_key());
    if (entry != context_.by_cancel_key.end() && entry->second == this)
        context_.by_cancel_key.erase(entry);
}

} // namespace pg_ha::router
