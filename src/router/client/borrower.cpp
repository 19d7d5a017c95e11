// SPDX-License-Identifier: PostgreSQL
#include "borrower.hpp"

namespace pg_ha::router {

namespace {

// A repeated login waits no longer for a backend, and its confirmation is valid no longer.
constexpr std::chrono::milliseconds repeated_login_timeout{250};

// A former primary has usually restarted by then.
constexpr std::chrono::seconds last_answer_timeout{2};

} // namespace

Borrower::Borrower(Pooling &pooling, Session &session, Stream &client, SessionEvents &events)
    : pooling_(pooling), session_(session), client_(client), events_(events) {
    waiter_.grant = [this](PooledBackend &backend) { events_.handle([&] { take_grant(backend); }); };
    waiter_.client = core_.identity().cancel_key();
}

Borrower::~Borrower() {
    for (Place place = 0; place < places_.size(); place++) {
        close(place);
        if (!is_injected(InjectedBug::home_not_released))
            set_home(place, nullptr);
    }
    leave_queue();
    note_pin(0);
}

void Borrower::note_pin(std::uint64_t server_start) {
    if (server_start != pinned_to_)
        pooling_.change_pin(name_, pinned_to_, server_start);
    pinned_to_ = server_start;
}

bool Borrower::exchange() {
    if (last_answer_timer_.is_running() && !expects_last_answer()) {
        last_answer_timer_.stop();
        follow_topology();
    }
    const Split *split = session_.split();
    if (session_.wants_backend(core_.second_place()) && link(core_.second_place()) == nullptr)
        get_second();
    const bool has_moved = last_main_ != core_.main_place();
    if (has_moved || (split != nullptr && split->reader_is_answering()))
        second_failures_ = 0;
    // A request that waits for WAL tries each server once.
    if (has_moved && !session_.waits_for_wal())
        tried_successors_.clear();
    for (Place place = 0; place < places_.size(); place++)
        if (link(place) != nullptr)
            settle(place);
    last_main_ = core_.main_place();
    if (is_pooled_)
        note_pin(session_.pool_client().pinned_to());
    const bool wants_main = session_.wants_backend(core_.main_place());
    if (!wants_main)
        leave_queue();
    const bool goes_on =
        wants_main && link(core_.main_place()) == nullptr && !queued_since() && !pause_.is_running() && get_main();
    watch_repeated_login();
    return goes_on;
}

// ---- choosing the server and the group ----

// A session stays with its standby, because another one may have replayed less than it has seen.
ServerPointer Borrower::server_for(Place place) const {
    const Topology &topology = cluster_.topology();
    const ServerPointer &home = places_[place].home;
    const bool stays =
        reads_at(place) && std::ranges::count(topology.read_servers(), home) > 0 && !refused_.contains(home.get());
    ServerPointer server = stays ? home : topology.choose(reads_at(place), refused_);
    return place != core_.main_place() && server == topology.primary() ? nullptr : std::move(server);
}

// For a session of the read port that leaves its server. Without one, the session stays, or asks again later.
ServerPointer Borrower::choose_successor() {
    const Topology &topology = cluster_.topology();
    const ServerPointer current = server(core_.main_place());
    tried_successors_.insert(current.get());
    ServerPointer next = topology.choose(true, tried_successors_);
    const bool needs_primary = session_.waits_for_wal() || topology.advice(*current, true) != Advice::stay;
    const bool is_primary = next && next == topology.primary();
    // Idle sessions must not fill the primary.
    if (is_primary && needs_primary && !session_.is_waiting())
        return nullptr;
    tried_successors_.insert(next.get());
    if (next && (!is_primary || needs_primary))
        return next;
    tried_successors_.clear();
    session_.stay();
    return nullptr;
}

void Borrower::set_home(Place place, const ServerPointer &server) {
    Source &source = places_[place];
    if (source.home == server)
        return;
    const auto sessions = reads_at(place) ? &Server::read_sessions : &Server::write_sessions;
    if (source.home)
        ((*source.home).*sessions)--;
    if (server)
        ((*server).*sessions)++;
    if (place == core_.main_place())
        leave_queue();
    source = {server, nullptr, source.link};
}

// Returns null if there is no server.
Group *Borrower::group_for(Place place, const ServerPointer &server) {
    set_home(place, server);
    std::shared_ptr<Group> &group = places_[place].group;
    if (!server || (group && core_.has_logged_in()))
        return group.get();
    ServerPools &pools = pooling_.on(server);
    if (!is_pooled_)
        group = pools.unpooled();
    else if (core_.has_logged_in())
        group = pools.group(name_, core_.identity().sharing_key(), reads_at(place));
    else if (session_.login().repeated_admission() != nullptr || begin_repeated_login())
        group = pools.group(name_, session_.login().repeated_admission()->sharing_key, reads_at(place));
    else
        group = pools.first_logins();
    return group.get();
}

bool Borrower::begin_repeated_login() {
    if (!session_.login().may_repeat())
        return false;
    const ServerPointer &server = places_[core_.main_place()].home;
    std::shared_ptr<Admission> admission = pooling_.admission(*server, core_.identity().login_key());
    if (!admission ||
        !pooling_.on(server).group(name_, admission->sharing_key, core_.options().read_only)->has_backend_to_lend())
        return false;
    Channel channel;
    if (admission->verifier->keys)
        channel.nonce = to_base64(cluster_.io().random_bytes(18));
    if (SSL *tls = client_.tls())
        channel.certificate_hash = certificate_hash(SSL_get_certificate(tls));
    session_.login().repeat(std::move(admission), std::move(channel));
    return true;
}

void Borrower::watch_repeated_login() {
    if (session_.login().repeated_admission() == nullptr) {
        login_timer_.stop();
    } else if (!login_timer_.is_running()) {
        events_.start(login_timer_, repeated_login_timeout, [this] {
            session_.login().time_out_repetition();
            leave_queue();
        });
    }
}

// ---- getting a backend ----

// Returns false if the session has to wait.
bool Borrower::get_main() {
    const Place place = core_.main_place();
    Group *group = group_for(place, server_for(place));
    if (group == nullptr) {
        // Each attempt costs the server a process, so they become rarer. Without any, only a new topology helps.
        if (!refused_.empty())
            events_.start(pause_, std::chrono::milliseconds(25 << std::min(pauses_++, 4)), [] {});
        refused_.clear();
        return false;
    }
    // A reader whose standby has been promoted declines each read, and may fill the pool that its session needs.
    if (core_.second().is_open() && places_[core_.second_place()].home == places_[place].home &&
        !is_injected(InjectedBug::promoted_reader_kept)) {
        session_.server_lost(core_.second_place(), Loss::closed);
        return true;
    }
    // With a ticket, all of the pool's backends may be waiting for this session's locks, and it keeps its backend.
    if (!is_pooled_ || session_.recovery().has_ticket()) {
        use(place, group->server.add(*group, waiter_.client));
        return true;
    }
    waiter_.has_lost_kept_backend = core_.has_logged_in() && core_.conversation().mobility().keeps_backend;
    // A session that holds another backend or continues a transaction must not wait behind new transactions.
    waiter_.is_urgent = !core_.is(State::detached) || core_.in_transaction() || waiter_.has_lost_kept_backend;
    waiter_.need = session_.login().repeated_admission() != nullptr ? Waiter::Need::existing_backend
                   : session_.pool_client().needs_new_backend()     ? Waiter::Need::new_backend
                                                                    : Waiter::Need::any;
    PooledBackend *backend =
        waiter_.need != Waiter::Need::new_backend ? group->server.take_idle(*group, waiter_.client) : nullptr;
    // Only the login of the next backend ends the session's previous one, so it must not wait for that one's place.
    if (backend == nullptr && group->has_abandoned(core_.previous_backend()) &&
        !is_injected(InjectedBug::own_backend_awaited))
        backend = &group->server.add(*group, waiter_.client);
    if (backend != nullptr)
        use(place, *backend);
    else
        group->server.wait(*group, waiter_);
    return backend != nullptr;
}

// No client waits for a reader's login: the primary answers meanwhile, and the reader serves later requests.
void Borrower::get_second() {
    const Place place = core_.second_place();
    Split *split = session_.split();
    PooledBackend *backend = nullptr;
    if (second_pause_.is_running()) {
        session_.stay();
    } else if (Group *group = group_for(place, split != nullptr ? server_for(place) : choose_successor())) {
        backend = group->server.take_idle(*group, waiter_.client);
        if (backend == nullptr)
            backend = group->server.begin_login(*group, waiter_.client);
    }
    if (backend != nullptr)
        use(place, *backend);
    else if (is_pooled_ && split != nullptr)
        split->forgo_reader();
}

void Borrower::take_idle_reader() {
    const Place place = core_.second_place();
    if (!is_pooled_ || link(place) != nullptr || second_pause_.is_running())
        return;
    if (Group *group = group_for(place, server_for(place)))
        if (PooledBackend *reader = group->server.take_idle(*group, waiter_.client))
            use(place, *reader);
}

// The login that this one has waited for may now be repeatable.
void Borrower::take_grant(PooledBackend &backend) {
    time_in_queue_ += pooling_.now() - waiter_.since;
    if (session_.login().repeated_admission() == nullptr && begin_repeated_login())
        backend.group->server.remove(backend);
    else
        use(core_.main_place(), backend);
}

void Borrower::use(Place place, PooledBackend &backend) {
    assignments_ += core_.has_logged_in() ? 1 : 0;
    if (place == core_.main_place())
        last_term_ = places_[place].home->term;
    if (!backend.connection)
        return log_in(place, backend);
    Link &link = *(places_[place].link = static_cast<Link *>(backend.connection.get()));
    link.lend(&events_);
    link.backend.note_flushed(link.server()->timeline, link.server()->flushed_lsn);
    session_.borrow(place, link.backend);
}

// A standby may have refused a new password only because it lagged, so a session that needs it asks it again.
void Borrower::log_in(Place place, PooledBackend &backend) {
    const ServerPointer server = places_[place].home;
    Group &group = *backend.group;
    const bool is_main = place == core_.main_place();
    const bool can_wait = core_.has_logged_in() ? group.has_backend_to_lend() : group.server.can_make_room(name_);
    if (is_main)
        session_.pool_client().begin_login(is_pooled_ && can_wait);
    const Error *refusal = core_.has_logged_in() ? pooling_.refusal(*server, core_.identity()) : nullptr;
    if (is_main && !(is_pooled_ && can_wait) && server != cluster_.topology().primary())
        refusal = nullptr;
    if (const std::optional<Address> address = cluster_.address_of(server); address && refusal == nullptr) {
        auto link = std::make_unique<Link>(cluster_, backend, server, *address);
        link->lend(&events_);
        places_[place].link = link.get();
        backend.connection = std::move(link);
        if (is_main && !is_pooled_) {
            refused_.insert(server.get());
            const ServerPointer next = server_for(place);
            session_.login().note_alternative(next && next != cluster_.topology().primary());
        }
        return;
    }
    group.has_refused_password = is_pooled_ && refusal != nullptr;
    group.server.remove(backend);
    if (!is_pooled_)
        set_home(place, nullptr);
    if (!is_main) {
        session_.stay();
        back_off();
    } else if (refusal != nullptr) {
        session_.take_refusal(*refusal);
    } else {
        refused_.insert(server.get());
    }
}

void Borrower::take_dialed(Place place, const Dialer::Result &result) {
    dial_failure_ = result.failure;
    if (result.stream)
        return session_.log_in(place, link(place)->backend, result.channel);
    close(place);
    if (place != core_.main_place())
        back_off();
}

std::optional<Instant> Borrower::queued_since() const {
    return waiter_.group != nullptr ? std::optional(waiter_.since) : std::nullopt;
}

void Borrower::leave_queue() {
    if (waiter_.group == nullptr)
        return;
    time_in_queue_ += pooling_.now() - waiter_.since;
    waiter_.group->server.stop_waiting(waiter_);
}

void Borrower::end_search() {
    pause_.stop();
    refused_.clear();
    dial_failure_.clear();
    pauses_ = 0;
}

// From 50 ms to 26 s, for a server that refuses the login or the session's settings.
void Borrower::back_off() {
    events_.start(second_pause_, std::chrono::milliseconds(50 << std::min(second_failures_++, 9)), [] {});
}

// ---- releasing a backend ----

void Borrower::settle(Place place) {
    Link &own = *link(place);
    if (own.is_dialing() && !session_.wants_backend(place))
        return close(place);
    if (own.is_dialing())
        return;
    own.flush();
    if (!own.backend.is_open()) {
        // The end of a client's last request may still be on its way.
        if (core_.client_has_closed() && core_.has_ended() && own.stream() != nullptr && !own.stream()->drain())
            return;
        close(place);
        if (place == core_.second_place() && last_main_ == core_.main_place())
            back_off();
        return;
    }
    if (place == core_.main_place() && core_.pin_of_router() == routing::Pin::protocol) {
        own.entry().id = own.backend.id();
        own.entry().is_untracked = true;
    }
    if (!is_pooled_ || !own.backend.is_logged_in())
        return;
    if (own.entry().state == BackendState::login)
        join_pool(place);
    if (session_.can_give_back(place)) {
        // Its rules have changed since its login, so the next first login retires it.
        if (own.backend.reports().admitted.fingerprint != own.entry().admitted.fingerprint)
            own.entry().admitted.fingerprint = 0;
        own.entry().group->server.give_back(release(place));
    } else if (core_.has_ended()) {
        close(place);
    } else if (place == core_.main_place()) {
        own.entry().reason_to_keep = core_.reason_to_keep();
    }
}

// A new client must not get a backend that has logged in under earlier rules or defaults.
void Borrower::join_pool(Place place) {
    Source &source = places_[place];
    PooledBackend &backend = source.link->entry();
    ServerPools &pools = backend.group->server;
    backend.id = source.link->backend.id();
    backend.admitted = source.link->backend.reports().admitted;
    if (backend.group != pools.first_logins().get())
        return pools.finish_login(backend, *backend.group);
    source.group = pools.group(name_, core_.identity().sharing_key(), core_.options().read_only);
    pools.finish_login(backend, *source.group);
    pools.retire([&backend](const PoolName &, const PooledBackend &other) {
        return other.group == backend.group && other.state != BackendState::login &&
               other.admitted.fingerprint != backend.admitted.fingerprint;
    });
    if (std::shared_ptr<Admission> admission = session_.login().take_admission())
        pooling_.remember(*source.home, core_.identity().login_key(), std::move(admission));
}

PooledBackend &Borrower::release(Place place) {
    Link &own = *std::exchange(places_[place].link, nullptr);
    session_.release(place);
    own.lend(nullptr);
    return own.entry();
}

// After a refused login, the session returns to the queue if that can help. Otherwise it tries other servers first.
void Borrower::close(Place place) {
    Link *own = link(place);
    if (own == nullptr)
        return;
    const bool is_main = place == core_.main_place();
    const bool login_has_failed = own->entry().state == BackendState::login;
    const std::string_view sqlstate = own->backend.has_failed() ? own->backend.error().sqlstate : std::string_view();
    Group &group = *own->entry().group;
    if (core_.has_ended())
        own->note_ended_session(core_.identity().cancel_key(), core_.options().cancel_tail);
    if (sqlstate == "28P01" && core_.has_logged_in() && !is_injected(InjectedBug::refused_credentials_repeated)) {
        pooling_.note_refusal(*own->server(), core_.identity(), own->backend.error());
        group.has_refused_password = is_pooled_;
    }
    own->backend.log_out();
    PooledBackend &backend = release(place);
    const bool was_refused = is_pooled_ && login_has_failed && !core_.has_ended();
    const bool is_full = is_main && sqlstate == "53300";
    if (was_refused)
        group.server.note_refused_login(group, is_full ? &name_ : nullptr);
    const bool queues_again = was_refused && core_.has_logged_in() && !session_.recovery().has_ticket() &&
                              (is_full || group.has_backend_to_lend());
    if (is_pooled_ && is_main && session_.wants_backend(place) && !queues_again)
        refused_.insert(places_[place].home.get());
    group.server.close(backend);
    if (!is_pooled_)
        set_home(place, nullptr);
}

// ---- changes of the topology ----

// No other server can answer a request with outside effects, such as the switchover's own. But a session that loses
// its locks must end at once.
bool Borrower::expects_last_answer() const {
    if (!core_.is(State::forwarding) || !core_.has_request() || !core_.main().reports().external_effects)
        return false;
    if (!core_.can_move() || core_.conversation().holds_transaction_locks())
        return false;
    return server(core_.main_place())->contact == Contact::answers;
}

void Borrower::abandon_main() {
    session_.server_lost(core_.main_place(), Loss::silent);
    close(core_.main_place());
}

void Borrower::follow_topology() {
    const Topology &topology = cluster_.topology();
    const bool is_read_only = core_.options().read_only;
    if (const ServerPointer second = server(core_.second_place())) {
        const Advice advice = topology.advice(*second, true);
        const bool leaves = advice != Advice::stay || (!is_read_only && second == topology.primary());
        if (leaves && link(core_.second_place())->is_dialing())
            close(core_.second_place());
        if (advice == Advice::abandon)
            session_.server_lost(core_.second_place(), Loss::silent);
        else if (leaves && !is_read_only)
            session_.leave_server();
    }
    const ServerPointer main = server(core_.main_place());
    const Advice advice = main ? topology.advice(*main, is_read_only) : Advice::stay;
    const bool waits_in_vain = advice == Advice::leave && session_.is_waiting() && main->contact != Contact::answers;
    if (advice == Advice::abandon && expects_last_answer()) {
        if (!last_answer_timer_.is_running())
            events_.start(last_answer_timer_, last_answer_timeout, [this] { abandon_main(); });
    } else if (advice == Advice::abandon || waits_in_vain) {
        abandon_main();
    } else if (advice == Advice::leave) {
        session_.leave_server();
    }
    // The client's other sessions must not find the tables empty before this one's next request.
    if (!is_read_only && topology.primary() && topology.primary()->term != last_term_)
        session_.pool_client().lose_unlogged_tables();
    if (link(core_.main_place()) == nullptr) {
        refused_.clear();
        pause_.stop();
    }
    for (Place place = 0; place < places_.size(); place++)
        if (places_[place].home && link(place) == nullptr && places_[place].home != server_for(place))
            set_home(place, nullptr);
}

ServerPointer Borrower::read_server() const {
    const Place place = core_.options().read_only ? core_.main_place() : core_.second_place();
    if (is_pooled_)
        return link(place) != nullptr ? nullptr : places_[place].home;
    const bool can_leave = core_.is_served_by(place) && !session_.is_leaving() && !second_pause_.is_running();
    return can_leave ? server(place) : nullptr;
}

void Borrower::leave_read_server() {
    if (!is_pooled_)
        return session_.leave_server();
    const Place place = core_.options().read_only ? core_.main_place() : core_.second_place();
    set_home(place, nullptr);
    set_home(place, server_for(place));
}

} // namespace pg_ha::router
