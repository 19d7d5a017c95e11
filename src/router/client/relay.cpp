// SPDX-License-Identifier: PostgreSQL
//
// A session's connections.
#include "relay.hpp"

namespace pg_ha::router {

namespace {

constexpr std::size_t backlog_bytes_max = std::size_t{256} * 1024;

// Each attempt costs the server a process, so they become rarer.
std::chrono::milliseconds pause_after(int pauses) { return std::chrono::milliseconds(25 << std::min(pauses, 4)); }

SessionOptions with_reports(SessionOptions options, const Options &router) {
    options.reports_seen = router.read_your_writes || (router.split_port != 0 && !router.split_asks_primary);
    return options;
}

} // namespace

Relay::Relay(Cluster &cluster, Pooling &pooling, Counters &counters, Stream &client, const StartupPacket &startup,
             const SessionOptions &options, Handlers handlers)
    : Relay(cluster, pooling, client,
            Session(startup, with_reports(options, cluster.dial_settings().options), counters), std::move(handlers)) {}

Relay::Relay(Cluster &cluster, Pooling &pooling, Stream &client, Session session, Handlers handlers)
    : cluster_(cluster), client_(client), session_(std::move(session)), handlers_(std::move(handlers)) {
    for (std::unique_ptr<Link> &link : links_)
        link = std::make_unique<Link>(cluster, static_cast<Link::Owner &>(*this));
    if (!session_.is_pooled() || session_.options().is_for_console)
        return;
    pool_ = std::make_unique<Borrowing>(pooling, pool_name_of(session_.parameters()), cluster.dial_settings().io);
    pool_->waiter = {[this](PooledBackend &backend) { take_grant(backend); }, session_.cancel_key()};
}

Relay::~Relay() {
    session_.end_now(std::nullopt);
    for (Place place = 0; place < links_.size(); place++) {
        close(place);
        set_home(place, nullptr);
    }
}

// ---- events ----

void Relay::from_client(std::string_view bytes) {
    if (const ServerPointer &server = main_link().server(); server && !is_read_only())
        session_.note_server_position(server->timeline, server->flushed_lsn);
    if (is_read_only() && cluster_.dial_settings().options.read_your_writes && is_in_current_cluster())
        session_.require_position(cluster_.newest_commit());
    idle_since_.reset();
    last_request_at_ = now();
    if (pool_ && pool_->work != nullptr)
        pool_->work->bytes_received += bytes.size();
    if (pool_ && session_.would_use_reader())
        borrow_reader();
    session_.from_client(bytes);
    advance();
}

void Relay::client_closed() {
    client_has_closed_ = true;
    if (pool_)
        pool_->client_gave_up = !session_.client_has_terminated();
    session_.client_closed();
    advance();
}

void Relay::follow_topology() {
    follow_with_second();
    const ServerPointer server = main_link().server();
    const Advice advice = server ? cluster_.topology().advice(*server, is_read_only()) : Advice::stay;
    const bool waits_in_vain = advice == Advice::leave && session_.is_waiting() && server->contact != Contact::answers;
    if (advice == Advice::abandon || waits_in_vain) {
        session_.server_lost(session_.main_place(), Loss::silent);
        close(session_.main_place());
    } else if (advice == Advice::leave) {
        session_.leave_server();
    }
    if (!main_link().server()) {
        refused_.clear();
        pause_.stop();
    }
    for (Place place = 0; pool_ && place < homes_.size(); place++)
        if (homes_[place] && !links_[place]->server() && homes_[place] != server_for(place))
            set_home(place, nullptr);
    advance();
}

void Relay::follow_with_second() {
    const ServerPointer server = second_link().server();
    if (!server)
        return;
    const Topology &topology = cluster_.topology();
    const Advice advice = topology.advice(*server, true);
    if (advice == Advice::stay && (is_read_only() || server != topology.primary()))
        return;
    if (second_link().is_dialing())
        close(session_.second_place());
    if (advice == Advice::abandon)
        session_.server_lost(session_.second_place(), Loss::silent);
    else if (!is_read_only())
        session_.leave_server();
}

ServerPointer Relay::read_server() const {
    const Place place = is_read_only() ? session_.main_place() : session_.second_place();
    if (pool_)
        return links_[place]->server() ? nullptr : homes_[place];
    const bool can_leave = session_.is_served_by(place) && !session_.is_leaving() && !second_pause_.is_running();
    return can_leave ? links_[place]->server() : nullptr;
}

void Relay::leave_read_server() {
    if (pool_) {
        const Place place = is_read_only() ? session_.main_place() : session_.second_place();
        set_home(place, nullptr);
        set_home(place, server_for(place));
    } else {
        session_.leave_server();
    }
    advance();
}

ServerPointer Relay::cancel() {
    const std::optional<Place> place = session_.cancel();
    advance();
    return place ? links_[*place]->server() : nullptr;
}

void Relay::cancel_for_server() {
    const std::optional<Place> place = session_.cancel();
    const ServerPointer server = place ? links_[*place]->server() : nullptr;
    if (const std::optional<Address> address = server ? cluster_.address_of(server) : std::nullopt)
        cancellation_ = std::make_unique<Cancellation>(cluster_.dial_settings(), *address, server->address.host,
                                                       session_.cancel_key(), session_.options().cancel_tail, [] {});
}

void Relay::end_between_transactions(const Error &error) {
    session_.end_between_transactions(error);
    advance();
}

void Relay::end_now(const std::optional<Error> &error) {
    session_.end_now(error);
    advance();
}

std::size_t Relay::memory_bytes() const {
    std::size_t bytes = session_.memory_bytes() + client_.backlog();
    for (const std::unique_ptr<Link> &link : links_)
        bytes += link->stream() != nullptr ? link->stream()->backlog() : 0;
    return bytes;
}

// ---- carrying out what the session wants ----

void Relay::advance() {
    // The other sessions must know of a commit before its client does.
    if (!is_read_only() && !session_.to_client.empty())
        if (const routing::Position known = session_.position();
            routing::is_before(cluster_.newest_commit(), known) && is_in_current_cluster())
            cluster_.note_commit(known);
    do {
        serve_reads();
        send_to_servers();
    } while (pool_ && exchange_backends());
    if (pool_)
        count_work();
    else if (!main_link().server() && session_.wants_server(session_.main_place()) && !pause_.is_running())
        connect_main();
    if (session_.is_logged_in() && !std::exchange(reported_login_, true))
        handlers_.logged_in();
    if (!session_.to_client.empty())
        client_.send(session_.to_client);
    const std::size_t for_client = client_has_closed_ ? 0 : client_.backlog();
    const std::size_t for_server = main_link().stream() != nullptr ? main_link().stream()->backlog() : 0;
    client_.set_reading(session_.takes_client_data() && for_server < backlog_bytes_max);
    for (const std::unique_ptr<Link> &link : links_)
        if (Stream *stream = link->stream())
            stream->set_reading(for_client < backlog_bytes_max);
    wait_for_replays();
    update_deadline();
    update_idle_timer();
    if (session_.has_ended() && main_link().stream() == nullptr && (client_has_closed_ || client_.drain()))
        handlers_.ended();
}

void Relay::serve_reads() {
    if (session_.options().splits) {
        if (session_.take_cancel_of_server())
            cancel_for_server();
        find_position();
    }
    if (session_.options().splits || is_read_only()) {
        wait_for_wal();
        if (session_.wants_server(session_.second_place()) && !second_link().server())
            pool_ ? borrow_reader() : connect_second();
    }
}

void Relay::send_to_servers() {
    const bool has_moved = std::exchange(last_main_, session_.main_place()) != session_.main_place();
    if (has_moved || session_.reader_is_answering())
        second_failures_ = probes_of_standby_ = probes_of_request_ = 0;
    // A request that waits for WAL tries each server once.
    if (has_moved && !session_.waits_for_wal())
        tried_successors_.clear();
    for (Place place = 0; place < links_.size(); place++) {
        Link &link = *links_[place];
        Stream *stream = link.stream();
        if (stream == nullptr) {
            if (link.is_dialing() && !session_.wants_server(place))
                close(place);
            continue;
        }
        if (std::string &bytes = session_.to_server(place); !bytes.empty())
            stream->send(bytes);
        if (const std::shared_ptr<Derivation> derivation = session_.derivation(place))
            link.derive_keys(derivation, [this, place] {
                session_.keys_derived(place);
                advance();
            });
        // The end of a client's last request may still be on its way.
        if (session_.has_server(place) || (client_has_closed_ && session_.has_ended() && !stream->drain()))
            continue;
        close(place);
        if (place == session_.second_place() && !has_moved)
            back_off();
    }
}

// ---- connections ----

void Relay::link_connected(Link &link, const Channel &channel) {
    dial_failure_.clear();
    session_.server_connected(place_of(link), channel);
    advance();
}

void Relay::link_not_connected(Link &link, const std::string &reason) {
    dial_failure_ = reason;
    close(place_of(link));
    if (&link == &second_link())
        back_off();
    advance();
}

void Relay::link_received(Link &link, std::string_view bytes) {
    session_.from_server(place_of(link), bytes);
    advance();
}

void Relay::link_closed(Link &link, bool in_order) {
    session_.server_lost(place_of(link), in_order ? Loss::closed : Loss::silent);
    advance();
}

bool Relay::open(Place place, const ServerPointer &server) {
    if (!links_[place]->open(server))
        return false;
    set_home(place, server);
    return true;
}

void Relay::close(Place place) {
    links_[place]->close();
    pool_ ? remove_from_pool(place) : set_home(place, nullptr);
}

void Relay::set_home(Place place, const ServerPointer &server) {
    if (homes_[place] == server)
        return;
    const auto sessions =
        is_read_only() || place != session_.main_place() ? &Server::read_sessions : &Server::write_sessions;
    if (const ServerPointer before = std::exchange(homes_[place], server))
        ((*before).*sessions)--;
    if (server)
        ((*server).*sessions)++;
    if (pool_ && place == session_.main_place())
        leave_queue();
    if (pool_)
        pool_->groups[place].reset();
}

void Relay::connect_main() {
    const ServerPointer server = cluster_.topology().choose(is_read_only(), refused_);
    if (open(session_.main_place(), server))
        refused_.insert(server.get());
    else
        pause_after_refusals();
}

// Without a server to try, only a change of the topology helps.
void Relay::pause_after_refusals() {
    if (!std::exchange(refused_, {}).empty())
        pause_.start(pause_after(pauses_++), [this] { advance(); });
}

// No client waits for a reader's login: the primary answers meanwhile.
void Relay::connect_second() {
    const Topology &topology = cluster_.topology();
    if (!is_read_only()) {
        if (const ServerPointer server = topology.choose(true, {});
            server != topology.primary() && !second_pause_.is_running())
            open(session_.second_place(), server);
        return;
    }
    const ServerPointer &current = main_link().server();
    if (second_pause_.is_running())
        return session_.stay();
    tried_successors_.insert(current.get());
    const ServerPointer server = topology.choose(true, tried_successors_);
    const bool needs_primary = session_.waits_for_wal() || topology.advice(*current, true) != Advice::stay;
    const bool is_primary = server && server == topology.primary();
    // Idle sessions must not fill the primary.
    if (is_primary && needs_primary && !session_.is_waiting())
        return;
    tried_successors_.insert(server.get());
    if ((is_primary && !needs_primary) || !open(session_.second_place(), server)) {
        tried_successors_.clear();
        session_.stay();
    }
}

// From 50 ms to 26 s, for a server that refuses the login or the session's settings.
void Relay::back_off() {
    second_pause_.start(std::chrono::milliseconds(50 << std::min(second_failures_++, 9)), [this] { advance(); });
}

} // namespace pg_ha::router
