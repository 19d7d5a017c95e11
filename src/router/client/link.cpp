// SPDX-License-Identifier: PostgreSQL
#include "link.hpp"

namespace pg_ha::router {

void Link::exchange(std::unique_ptr<Link> &one, std::unique_ptr<Link> &other) {
    std::swap(one->owner_, other->owner_);
    one.swap(other);
}

bool Link::open(const ServerPointer &server) {
    const std::optional<Address> address = server ? cluster_.address_of(server) : std::nullopt;
    if (!address)
        return false;
    server_ = server;
    dialer_ = std::make_unique<Dialer>(cluster_.dial_settings(), *address, server->address.host,
                                       [this](Dialer::Result result) { dialed(std::move(result)); });
    return true;
}

void Link::dialed(Dialer::Result result) {
    dialer_.reset();
    if (!result.stream)
        return owner_->link_not_connected(*this, result.failure);
    stream_.reset(std::move(result.stream));
    stream_->start({.received = [this](std::string_view bytes) { owner_->link_received(*this, bytes); },
                    .closed = [this](const std::string &) { owner_->link_closed(*this, stream_->peer_has_closed()); },
                    .drained = [this] { owner_->link_drained(); }});
    result.channel.cluster = cluster_.topology().cluster();
    owner_->link_connected(*this, result.channel);
}

void Link::derive_keys(const std::shared_ptr<Derivation> &derivation, std::function<void()> done) {
    if (!job_)
        job_ = cluster_.io().compute([derivation] { derivation->compute(); }, std::move(done));
}

void Link::close() {
    job_.reset();
    dialer_.reset();
    stream_.reset();
    server_ = nullptr;
}

} // namespace pg_ha::router
