// SPDX-License-Identifier: PostgreSQL
//
// A session's connections in a pool: borrowing them, waiting for them, and giving them back.
#include "relay.hpp"

namespace pg_ha::router {

namespace {

// A repeated login waits no longer for a backend, and its confirmation is valid no longer.
constexpr std::chrono::milliseconds repeated_login_timeout{250};

// While the backend is lent, this has the session's closed objects instead.
struct PooledConnection final : IdleConnection, Link::Owner {
    PooledConnection(Cluster &cluster, PooledBackend &own)
        : pooled(own), link(std::make_unique<Link>(cluster, *this)) {}

    ~PooledConnection() override {
        backend->log_out();
        if (Stream *stream = link->stream())
            stream->send(backend->to_server);
    }

    // An idle backend speaks only before it exits.
    void link_received(Link &own, std::string_view /*bytes*/) override { link_closed(own, true); }
    void link_closed(Link & /*link*/, bool /*in_order*/) override { pooled.group->server.remove(pooled); }

    PooledBackend &pooled;
    std::unique_ptr<Link> link;
    std::unique_ptr<Backend> backend = std::make_unique<Backend>();
};

PooledConnection &connection_of(const PooledBackend &backend) {
    return static_cast<PooledConnection &>(*backend.connection);
}

std::uint64_t nanoseconds_of(Instant::duration time) {
    return static_cast<std::uint64_t>(time / std::chrono::nanoseconds(1));
}

} // namespace

// ---- choosing the group ----

// A session stays with its standby, because another one may have replayed less than it has seen.
ServerPointer Relay::server_for(Place place) const {
    const Topology &topology = cluster_.topology();
    const bool is_reader = place != session_.main_place();
    const bool reads = is_reader || is_read_only();
    const ServerPointer &home = homes_[place];
    const bool stays = reads && std::ranges::count(topology.read_servers(), home) > 0 && !refused_.contains(home.get());
    ServerPointer server = stays ? home : topology.choose(reads, refused_);
    return is_reader && server == topology.primary() ? nullptr : std::move(server);
}

// Returns null if there is no server.
Group *Relay::group_for(Place place) {
    set_home(place, server_for(place));
    std::shared_ptr<Group> &group = pool_->groups[place];
    if (!homes_[place] || (group && session_.is_logged_in()))
        return group.get();
    ServerPools &pools = pool_->pooling.on(homes_[place]);
    if (session_.is_logged_in())
        group = pools.group(pool_->name, session_.sharing_key(), is_read_only() || place != session_.main_place());
    else if (session_.repeated_admission() != nullptr || begin_repeated_login())
        group = pools.group(pool_->name, session_.repeated_admission()->sharing_key, is_read_only());
    else
        group = pools.first_logins();
    return group.get();
}

bool Relay::begin_repeated_login() {
    if (!pool_->may_repeat_login || !session_.may_repeat_login())
        return false;
    const ServerPointer &server = homes_[session_.main_place()];
    std::shared_ptr<Admission> admission = pool_->pooling.admission(*server, session_.login_key());
    if (!admission ||
        !pool_->pooling.on(server).group(pool_->name, admission->sharing_key, is_read_only())->has_backend_to_lend())
        return false;
    Channel channel;
    if (admission->verifier->keys)
        channel.nonce = to_base64(cluster_.io().random_bytes(18));
    if (SSL *tls = client_.tls())
        channel.certificate_hash = certificate_hash(SSL_get_certificate(tls));
    session_.repeat_login(std::move(admission), std::move(channel));
    return true;
}

// ---- borrowing ----

// Returns true if the session has got a backend, or has closed its reader.
bool Relay::exchange_backends() {
    for (Place place = 0; place < links_.size(); place++) {
        PooledBackend *backend = pool_->backends[place];
        if (backend == nullptr || !session_.backend(place).is_logged_in())
            continue;
        if (backend->state == PooledBackend::State::login)
            join_pool(place);
        if (session_.can_give_back(place))
            give_back(place);
        else if (session_.has_ended())
            close(place);
        else if (place == session_.main_place())
            backend->reason_to_keep = session_.reason_to_keep();
    }
    const bool wants_main = session_.wants_server(session_.main_place());
    if (!wants_main)
        leave_queue();
    const bool has_borrowed =
        wants_main && !main_link().server() && !queued_since() && !pause_.is_running() && borrow_main();
    if (session_.repeated_admission() == nullptr) {
        pool_->login_timer.stop();
    } else if (!pool_->login_timer.is_running()) {
        pool_->login_timer.start(repeated_login_timeout, [this] {
            pool_->may_repeat_login = false;
            session_.time_out_repeated_login();
            leave_queue();
            advance();
        });
    }
    return has_borrowed;
}

bool Relay::borrow_main() {
    Group *group = group_for(session_.main_place());
    if (group == nullptr) {
        pause_after_refusals();
        return false;
    }
    // A reader whose standby has been promoted declines each read, and may fill the pool that its session needs.
    if (const Place reader = session_.second_place();
        session_.has_server(reader) && homes_[reader] == homes_[session_.main_place()]) {
        session_.server_lost(reader, Loss::closed);
        return true;
    }
    Waiter &waiter = pool_->waiter;
    // All of the pool's backends may be waiting for this session's locks, and it will keep its backend anyway.
    if (session_.has_ticket()) {
        use(session_.main_place(), group->server.add(*group, waiter.client));
        return true;
    }
    waiter.is_urgent = session_.is_urgent();
    waiter.need = session_.repeated_admission() != nullptr ? Waiter::Need::existing_backend
                  : session_.needs_new_backend()           ? Waiter::Need::new_backend
                                                           : Waiter::Need::any;
    PooledBackend *idle =
        waiter.need != Waiter::Need::new_backend ? group->server.take_idle(*group, waiter.client) : nullptr;
    idle != nullptr ? use(session_.main_place(), *idle) : group->server.wait(*group, waiter);
    return idle != nullptr;
}

// Before a request, it takes an idle reader. If the request has lacked one, it starts one for later requests.
void Relay::borrow_reader() {
    const Place place = session_.second_place();
    if (second_link().server())
        return;
    PooledBackend *reader = nullptr;
    if (Group *group = second_pause_.is_running() ? nullptr : group_for(place)) {
        reader = group->server.take_idle(*group, session_.cancel_key());
        if (reader == nullptr && session_.wants_server(place))
            reader = group->server.begin_login(*group, session_.cancel_key());
    }
    reader != nullptr ? use(place, *reader) : session_.forgo_reader();
}

// The login that this one has waited for may now be repeatable.
void Relay::take_grant(PooledBackend &backend) {
    count_wait();
    if (session_.repeated_admission() == nullptr && begin_repeated_login())
        backend.group->server.remove(backend);
    else
        use(session_.main_place(), backend);
    advance();
}

void Relay::use(Place place, PooledBackend &backend) {
    const ServerPointer &server = homes_[place];
    pool_->backends[place] = &backend;
    if (pool_->work != nullptr)
        pool_->work->assignments++;
    if (backend.state == PooledBackend::State::login) {
        if (place == session_.main_place())
            session_.note_pool_has_backends(session_.is_logged_in()
                                                ? backend.group->has_backend_to_lend()
                                                : backend.group->server.has_backend_to_lend(pool_->name));
        if (!links_[place]->open(server))
            close(place);
        return;
    }
    PooledConnection &connection = connection_of(backend);
    connection.backend->note_flushed(server->timeline, server->flushed_lsn);
    Link::exchange(links_[place], connection.link);
    session_.borrow(place, connection.backend);
}

std::optional<Instant> Relay::queued_since() const {
    return pool_ && pool_->waiter.group != nullptr ? std::optional(pool_->waiter.since) : std::nullopt;
}

void Relay::leave_queue() {
    if (!queued_since())
        return;
    count_wait();
    pool_->waiter.group->server.stop_waiting(pool_->waiter);
}

// ---- giving back ----

// A new client must not get a backend that has logged in under earlier rules or defaults.
void Relay::join_pool(Place place) {
    PooledBackend &backend = *pool_->backends[place];
    ServerPools &pools = backend.group->server;
    backend.id = session_.backend(place).id();
    backend.admitted = session_.backend(place).reports().admitted;
    backend.connection = std::make_unique<PooledConnection>(cluster_, backend);
    if (backend.group != pools.first_logins().get())
        return pools.finish_login(backend, *backend.group);
    pool_->groups[place] = pools.group(pool_->name, session_.sharing_key(), is_read_only());
    pools.finish_login(backend, *pool_->groups[place]);
    pools.retire([&backend](const PoolName &, const PooledBackend &other) {
        return other.group == backend.group && other.state != PooledBackend::State::login &&
               other.admitted.fingerprint != backend.admitted.fingerprint;
    });
    if (std::shared_ptr<Admission> admission = session_.take_admission())
        pool_->pooling.remember(*homes_[place], session_.login_key(), std::move(admission));
}

void Relay::give_back(Place place) {
    PooledBackend &backend = *std::exchange(pool_->backends[place], nullptr);
    PooledConnection &connection = connection_of(backend);
    // Its rules have changed since its login, so the next first login retires it.
    if (session_.backend(place).reports().admitted.fingerprint != backend.admitted.fingerprint)
        backend.admitted.fingerprint = 0;
    links_[place]->stream()->set_reading(true);
    Link::exchange(links_[place], connection.link);
    session_.give_back(place, connection.backend);
    backend.group->server.give_back(backend);
}

// After a refused login, the session returns to the queue if that can help. Otherwise it tries other servers first.
void Relay::remove_from_pool(Place place) {
    PooledBackend *backend = std::exchange(pool_->backends[place], nullptr);
    if (backend == nullptr)
        return;
    Group &group = *backend->group;
    const bool is_main = place == session_.main_place();
    const bool was_refused = backend->state == PooledBackend::State::login && !session_.has_ended();
    const std::optional<Error> &refusal = session_.last_refusal();
    const bool is_full = is_main && refusal && refusal->sqlstate == "53300";
    if (was_refused)
        group.server.note_refused_login(group, is_full ? &pool_->name : nullptr);
    const bool queues_again =
        was_refused && session_.is_logged_in() && !session_.has_ticket() && (is_full || group.has_backend_to_lend());
    if (is_main && session_.wants_server(place) && !queues_again)
        refused_.insert(homes_[place].get());
    group.server.remove(*backend);
}

// ---- figures ----

void Relay::count_wait() {
    pool_->queued_for += now() - pool_->waiter.since;
    if (pool_->work != nullptr)
        pool_->work->wait_time += nanoseconds_of(now() - pool_->waiter.since);
}

void Relay::count_work() {
    if (!session_.is_logged_in())
        return;
    if (pool_->work == nullptr)
        pool_->work = &pool_->pooling.work_of(pool_->name);
    Work &work = *pool_->work;
    const Session::Answered answered = session_.take_answered();
    work.requests += answered.requests;
    work.transactions += answered.transactions;
    work.bytes_sent += session_.to_client.size();
    const std::uint64_t time = nanoseconds_of(now() - std::exchange(pool_->counted_until, now()));
    const bool is_busy = session_.is_busy() && !session_.is_waiting();
    work.request_time += std::exchange(pool_->was_busy, is_busy) ? time : 0;
    work.transaction_time += std::exchange(pool_->was_served, is_busy || session_.in_transaction()) ? time : 0;
}

} // namespace pg_ha::router
