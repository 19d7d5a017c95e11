// SPDX-License-Identifier: PostgreSQL
#include "link.hpp"

namespace pg_ha::router {

bool Link::open(const ServerPointer &server, Handlers handlers) {
    const std::optional<Address> address = server ? cluster_.address_of(server) : std::nullopt;
    if (!address)
        return false;
    server_ = server;
    (read_only_ ? server->read_sessions : server->write_sessions)++;
    dialer_ = std::make_unique<Dialer>(
        cluster_.dial_settings(), *address, server->address.host,
        [this, handlers = std::move(handlers)](Dialer::Result result) { dialed(std::move(result), handlers); });
    return true;
}

void Link::dialed(Dialer::Result result, const Handlers &handlers) {
    dialer_.reset();
    if (!result.stream) {
        close();
        handlers.dial_failed(result.failure);
        return handlers.changed();
    }
    stream_.reset(std::move(result.stream));
    stream_->start({.received =
                        [received = handlers.received, changed = handlers.changed](std::string_view bytes) {
                            received(bytes);
                            changed();
                        },
                    .closed =
                        [this, closed = handlers.closed, changed = handlers.changed](const std::string &) {
                            closed(stream_->peer_has_closed());
                            changed();
                        },
                    .drained = handlers.changed});
    result.channel.cluster = cluster_.topology().cluster();
    handlers.connected(result.channel);
    handlers.changed();
}

void Link::derive_keys(const std::shared_ptr<Derivation> &derivation, std::function<void()> done) {
    if (job_)
        return;
    job_ = std::make_shared<Workers::Job>(Workers::Job{[derivation] { derivation->compute(); }, std::move(done)});
    cluster_.workers().start(job_);
}

void Link::close() {
    job_.reset();
    dialer_.reset();
    stream_.reset();
    if (const ServerPointer server = std::exchange(server_, nullptr))
        (read_only_ ? server->read_sessions : server->write_sessions)--;
}

} // namespace pg_ha::router
