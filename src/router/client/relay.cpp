// SPDX-License-Identifier: PostgreSQL
#include "relay.hpp"

#include "os/log.hpp"
#include "router/protocol/text.hpp"

namespace pg_ha::router {

namespace {

constexpr std::size_t backlog_bytes_max = std::size_t{256} * 1024;

std::uint64_t nanoseconds_of(Instant::duration time) {
    return static_cast<std::uint64_t>(time / std::chrono::nanoseconds(1));
}

std::size_t backlog_of(const Link *link) {
    return link != nullptr && link->stream() != nullptr ? link->stream()->backlog() : 0;
}

} // namespace

// ---- the client's events ----

void Relay::from_client(std::string_view bytes) {
    if (ignores_client_)
        return;
    catch_up();
    last_request_at_ = pooling_.now();
    waits_.note_client_data();
    if (work_)
        work_->of_database.bytes_received += bytes.size();
    run([&] {
        const bool is_read_only = core_.options().read_only;
        // This shortens the search for the outcome of the next request.
        if (Link *link = borrower_.link(core_.main_place());
            link != nullptr && !is_read_only && link->backend.is_logged_in() && !core_.conversation().is_busy())
            link->backend.note_flushed(link->server()->timeline, link->server()->flushed_lsn);
        if (is_read_only && cluster_.options().read_your_writes && is_in_current_cluster())
            session_->require_position(cluster_.newest_commit());
        if (const Split *split = session_->split(); split != nullptr && split->would_use_reader())
            borrower_.take_idle_reader();
        session_->from_client(bytes);
    });
}

void Relay::client_closed() {
    run([this] { session_->client_closed(); });
}

ServerPointer Relay::cancel() {
    std::optional<Place> place;
    run([&] { place = session_->cancel(); });
    return place ? borrower_.server(*place) : nullptr;
}

void Relay::cancel_for_server(bool terminates) {
    const std::optional<Place> place = session_->cancel();
    const ServerPointer server = place ? borrower_.server(*place) : nullptr;
    if (const std::optional<Address> address = server ? cluster_.address_of(server) : std::nullopt)
        cancellation_ = std::make_unique<Cancellation>(
            cluster_.dial_settings(), *address, server->address.host, core_.identity().cancel_key(),
            core_.options().cancel_tail, [] {}, terminates ? core_.backend(*place).id() : routing::ConnectionId());
}

// ---- changes of the topology ----

void Relay::follow_topology() {
    is_behind_topology_ = true;
    if (!core_.is(State::forwarding) || !core_.is_at_rest() || !core_.can_move())
        catch_up();
}

bool Relay::catch_up() {
    if (!is_behind_topology_)
        return false;
    is_behind_topology_ = false;
    run([this] { borrower_.follow_topology(); });
    return true;
}

// ---- the servers' events ----

void Relay::link_dialed(Link &link, const Dialer::Result &result) {
    run([&] { borrower_.take_dialed(place_of(link), result); });
}

void Relay::link_received(Link &link, std::string_view bytes) {
    run([&] { session_->from_server(place_of(link), bytes); });
}

void Relay::link_closed(Link &link, bool in_order) {
    run([&] { session_->server_lost(place_of(link), in_order ? Loss::closed : Loss::silent); });
}

// ---- carrying out what the session wants ----

void Relay::advance() {
    const SessionOptions &options = core_.options();
    // The other sessions must know of a commit before its client does.
    if (!options.read_only && !session_->to_client().empty())
        if (const routing::Position known = core_.position();
            routing::is_before(cluster_.newest_commit(), known) && is_in_current_cluster())
            cluster_.note_commit(known);
    do {
        if (session_->take_cancel_of_server())
            cancel_for_server();
        if (options.splits || options.read_only)
            waits_.serve_reads();
    } while (borrower_.exchange());
    if (core_.has_logged_in() && borrower_.is_pooled())
        count_work();
    if (core_.has_logged_in() && !reported_login_) {
        reported_login_ = true;
        handlers_.logged_in();
    }
    if (!session_->to_client().empty())
        client_.send(session_->to_client());
    const Link *main = borrower_.link(core_.main_place());
    const std::size_t for_client = core_.client_has_closed() ? 0 : client_.backlog();
    client_.set_reading(session_->takes_client_data() && backlog_of(main) < backlog_bytes_max);
    for (const Link *link : {borrower_.link(0), borrower_.link(1)})
        if (link != nullptr && link->stream() != nullptr)
            link->stream()->set_reading(for_client < backlog_bytes_max);
    waits_.update_timers();
    if (core_.has_ended() && main == nullptr && (core_.client_has_closed() || client_.drain()))
        handlers_.ended();
    report_losses();
}

void Relay::report_losses() {
    const SessionCore::Losses losses = session_->take_losses();
    if (losses.transaction != nullptr) {
        const PoolName name = pool_name_of(core_.identity().parameters());
        write_log(LogLevel::warning, "",
                  "transaction lost: host=" + core_.options().client_address +
                      " port=" + std::to_string(core_.options().client_port) + " outcome=" + losses.outcome +
                      " reason=" + losses.transaction + " user=" + quoted_for_log(name.role) +
                      " database=" + quoted_for_log(name.database));
    }
    if (losses.guard)
        handlers_.lost_guard(*this);
}

// The backends close when the relay is destroyed.
void Relay::abort(const BrokenInvariant &broken) {
    write_log(LogLevel::error, "",
              "a session of client " + core_.options().client_address + " has ended after an internal error: " +
                  broken.what() + "\nHINT: Other sessions are not affected. Please report this as a bug.");
    session_->give_up_locks();
    session_->abort();
    handlers_.ended();
    report_losses();
}

// ---- figures ----

void Relay::count_work() {
    if (!work_) {
        work_ = pooling_.work().of(borrower_.pool_name());
        counted_ = {pooling_.now(), borrower_.time_in_queue()};
    }
    Work &work = work_->of_database;
    const SessionCore::Answered answered = session_->take_answered();
    const std::uint64_t time = nanoseconds_of(pooling_.now() - counted_.until);
    const std::uint64_t waited = nanoseconds_of(borrower_.time_in_queue() - counted_.time_in_queue);
    work_->transactions += answered.transactions;
    work_->wait_time += waited;
    work.requests += answered.requests;
    work.transactions += answered.transactions;
    work.assignments += borrower_.assignments() - counted_.assignments;
    work.bytes_sent += session_->to_client().size();
    work.wait_time += waited;
    work.request_time += counted_.was_busy ? time : 0;
    work.transaction_time += counted_.was_served ? time : 0;
    const bool is_busy = core_.conversation().is_busy() && !session_->is_waiting();
    counted_ = {pooling_.now(), borrower_.time_in_queue(), borrower_.assignments(), is_busy,
                is_busy || core_.in_transaction()};
}

// The end of this session frees nothing that other sessions share.
std::size_t Relay::memory_bytes() const {
    const Statements &statements = core_.conversation().state().statements;
    const std::size_t of_others =
        statements.bytes() + statements.unnamed().message().size() - statements.memory_bytes();
    return sizeof(Session) + core_.identity().parameters().size() + core_.conversation().memory_bytes() - of_others +
           client_.backlog() + backlog_of(borrower_.link(0)) + backlog_of(borrower_.link(1));
}

} // namespace pg_ha::router
