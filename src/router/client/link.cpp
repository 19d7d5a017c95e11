// SPDX-License-Identifier: PostgreSQL
#include "link.hpp"

namespace pg_ha::router {

namespace {

// A process that writes so much without a client notices a closed socket, and exits.
constexpr std::size_t discarded_bytes_max = std::size_t{256} * 1024;

} // namespace

Link::Link(Cluster &cluster, PooledBackend &entry, ServerPointer server, const Address &address)
    : cluster_(cluster), entry_(entry), server_(std::move(server)),
      dialer_(std::make_unique<Dialer>(cluster.dial_settings(), address, server_->address.host,
                                       [this](Dialer::Result result) { dialed(std::move(result)); })) {}

// When the router exits.
Link::~Link() {
    backend.log_out();
    if (stream_)
        stream_->send(backend.to_server);
}

void Link::lend(Holder *holder) {
    holder_ = holder;
    if (stream_)
        stream_->set_reading(true);
}

void Link::flush() {
    if (stream_ && !backend.to_server.empty())
        stream_->send(backend.to_server);
    if (const std::shared_ptr<Derivation> keys = backend.derivation(); keys && !derivation_)
        derivation_ = cluster_.io().compute([keys] { keys->compute(); }, [this] { holder_->link_has_keys(*this); });
}

// ---- events ----

void Link::dialed(Dialer::Result result) {
    dialer_.reset();
    if (!result.stream)
        return holder_->link_dialed(*this, result);
    stream_.reset(result.stream);
    stream_->start({.received = [this](std::string_view bytes) { received(bytes); },
                    .closed = [this](const std::string &) { closed(); },
                    .drained =
                        [this] {
                            if (holder_ != nullptr)
                                holder_->drained();
                        }});
    result.channel.cluster = cluster_.topology().cluster();
    holder_->link_dialed(*this, result);
}

void Link::received(std::string_view bytes) {
    if (holder_ != nullptr)
        return holder_->link_received(*this, bytes);
    ServerPools &pools = entry_.group->server;
    if (!backend.is_open()) {
        discarded_bytes_ += bytes.size();
        if (discarded_bytes_ > discarded_bytes_max)
            pools.remove(entry_);
        return;
    }
    // Apart from the answer to a check, an idle backend speaks only before it exits.
    const bool is_checking = entry_.state == BackendState::checking;
    Backend::Event event = Backend::Event::none;
    for (std::string unused; is_checking && event == Backend::Event::none;) {
        const std::optional<Piece> piece = backend.frames.next(bytes);
        if (!piece)
            return;
        event = backend.receive(*piece, unused);
    }
    release(backend.announcements);
    if (event == Backend::Event::ready && bytes.empty() && backend.can_be_shared())
        pools.finish_check(entry_, backend.reports().admitted.relogin);
    else
        pools.close(entry_);
}

void Link::closed() {
    const bool in_order = stream_->peer_has_closed();
    stream_.reset();
    if (holder_ != nullptr)
        holder_->link_closed(*this, in_order);
    else
        entry_.group->server.remove(entry_);
}

// ---- for the pool ----

void Link::check_relogin() {
    backend.check_login();
    flush();
}

// PostgreSQL closes its socket only after the process has given up its connection slot.
bool Link::log_out() {
    dialer_.reset();
    derivation_.reset();
    backend.log_out();
    if (!stream_)
        return false;
    flush();
    stream_->finish_sending();
    return true;
}

void Link::cancel_request() {
    if (const std::optional<Address> address = cluster_.address_of(server_); address && cancel_key_)
        cancellation_ = std::make_unique<Cancellation>(cluster_.dial_settings(), *address, server_->address.host,
                                                       cancel_key_->first, cancel_key_->second, [] {});
}

} // namespace pg_ha::router
