// SPDX-License-Identifier: PostgreSQL
#include "session.hpp"

#include "request_shape.hpp"

#include <algorithm>

namespace pg_ha::router {

namespace {

constexpr std::size_t login_message_bytes_max = 65536;
constexpr std::size_t unsent_bytes_max = 65536;

bool begins_request(const Piece &piece) {
    return piece.first && piece.type != 'c' && piece.type != 'd' && piece.type != 'f' && piece.type != 'H';
}

bool is_unnamed_parse(const Piece &piece) { return piece.type == 'P' && piece.first && piece.body().starts_with('\0'); }

// A backend does not answer one as PostgreSQL would.
bool is_lookup(const Piece &piece) {
    return is_unnamed_parse(piece) && piece.body().substr(1).starts_with(routing::lookup_command);
}

} // namespace

Session::Session(const StartupPacket &startup, SessionOptions options, Counters &counters)
    : core_(startup, std::move(options), counters),
      split_(core_.options().splits ? std::make_unique<Split>(core_, recovery_) : nullptr) {}

// ---- from the client ----

void Session::from_client(std::string_view bytes) {
    while (!core_.has_ended() && !core_.client_has_terminated()) {
        const bool is_logged_in = core_.has_logged_in();
        if (!is_logged_in && !core_.identity().authentication().awaits_client()) {
            early_input_ += bytes;
            break;
        }
        const std::optional<Piece> piece =
            conversation_.read_client(bytes, is_logged_in ? routing::message_bytes_max : login_message_bytes_max);
        if (!piece)
            break;
        client_piece(*piece);
    }
    advance();
    if (conversation_.client_frames().broken() && !core_.has_ended())
        reject_input({"08P01", "invalid message length"});
}

void Session::client_piece(const Piece &piece) {
    if (piece.type == 'X') {
        core_.note_terminate();
        if (core_.is(State::forwarding) && core_.has_request())
            core_.main().pass_terminate();
        return;
    }
    if (core_.is(State::logging_in))
        return login_.take_from_client(piece);
    if (piece.type == 'p')
        return; // a password that the server in the end did not ask for
    if (piece.type == routing::message_type)
        return reject_input({"08P01", "invalid frontend message type " + std::to_string(routing::message_type)});
    if (is_lookup(piece))
        return reject_input({"08P01", "the text of this statement is reserved for pg_ha_router", "",
                             "Begin the statement with another comment."});
    // A server would close the connection without a message, and the request would seem worth a second attempt.
    if (is_too_long_for_server(piece))
        return reject_input({"08P01", "invalid message length", "",
                             "PostgreSQL accepts less than 1 GB for a statement with all its parameters."});
    if (core_.is_between_transactions() && (split_ || is_leaving_ || is_behind()) && begins_request(piece) &&
        core_.may_interpose()) {
        core_.enter(State::detached);
        if (split_)
            core_.enter(State::routing);
    }
    const bool forwards = core_.is(State::forwarding);
    const bool is_sent = forwards && !conversation_.is_skipping() && (piece.first || !skips_message_);
    skips_message_ = !is_sent;
    if (is_sent && piece.whole())
        core_.main().send(piece.bytes);
    else if (is_sent)
        core_.main().to_server += piece.bytes;
    if (is_unnamed_parse(piece))
        core_.counters().unnamed_statements++;
    conversation_.from_client(piece, is_sent);
    if (!forwards && !conversation_.requests().is_tracked())
        core_.end("protocol", std::nullopt);
}

void Session::reject_input(const Error &error) {
    core_.counters().refused["invalid_input"]++;
    end_now(error);
}

bool Session::takes_client_data() const {
    if (!early_input_.empty())
        return false;
    const Requests &requests = conversation_.requests();
    if (core_.is(State::forwarding) || conversation_.is_skipping())
        return requests.queue().size() < Requests::count_max;
    return requests.kept_bytes() < unsent_bytes_max;
}

void Session::client_closed() {
    core_.note_disconnect();
    advance();
}

std::optional<Place> Session::cancel() {
    if (!core_.has_logged_in() || core_.has_ended())
        return std::nullopt;
    const bool client_waits = recovery_.note_cancel();
    if (core_.is(State::forwarding))
        return core_.main_place();
    if (split_ && split_->reader_is_answering())
        return core_.second_place();
    // A request that may have committed must wait for its outcome.
    if (!client_waits || core_.is(State::resolving))
        return std::nullopt;
    if (core_.is(State::reading))
        split_->return_to_primary("skipped");
    else
        recovery_.fail_waiting_requests();
    advance();
    return std::nullopt;
}

bool Session::has_unfinished_request() const {
    return core_.is(State::forwarding) && conversation_.has_unfinished_request() && core_.main().is_ready() &&
           core_.may_interpose() && !core_.client_has_terminated();
}

void Session::end_unfinished_request() {
    if (!has_unfinished_request())
        return;
    if (!is_injected(InjectedBug::statements_not_noted))
        core_.main().note_answered(conversation_.state());
    core_.main().probe();
    conversation_.end_unfinished_request();
    core_.enter(State::detached);
}

// ---- getting a backend ----

bool Session::needs_main() const {
    if (!core_.has_logged_in())
        return !login_.waits_for_proof();
    if (core_.is_for_reader())
        return recovery_.has_ticket() || split_->read_without_position() != 0;
    return core_.has_request() || core_.is(State::resolving) || recovery_.has_ticket();
}

bool Session::wants_backend(Place place) const {
    if (core_.backend(place).is_open() || core_.has_ended())
        return false;
    if (place == core_.main_place())
        return needs_main() || core_.is(State::replaying);
    return split_ ? split_->wants_reader() : is_leaving_ && !core_.in_transaction();
}

void Session::log_in(Place place, Backend &backend, const Channel &channel) {
    const bool is_main = place == core_.main_place();
    const bool is_reader = split_ && !is_main;
    const routing::Resume resume = recovery_.resume_request(is_main);
    backend = core_.identity().log_in(channel, core_.has_logged_in() && !is_reader ? &resume : nullptr, is_reader);
    core_.hold(place, backend);
    if (is_reader)
        split_->note_new_reader();
}

void Session::borrow(Place place, Backend &backend) {
    invariant(backend.can_be_shared(), "a backend that a pool lends is idle, and has no state of another client");
    core_.hold(place, backend);
    if (place != core_.main_place())
        return split_->note_new_reader();
    pool_client_.take_borrowed();
    advance();
}

bool Session::can_give_back(Place place) const {
    const bool awaits_position = place == core_.main_place() && split_ && split_->read_without_position() != 0;
    return core_.is_free(place) && !awaits_position;
}

void Session::keys_derived(Place place) {
    if (!core_.backend(place).is_open() || core_.backend(place).keys_derived() != Backend::Event::failed)
        return;
    if (place != core_.main_place())
        return server_lost(place, Loss::closed);
    main_failed({});
    advance();
}

void Session::take_refusal(const Error &error) {
    core_.note_refusal(error);
    if (!core_.identity().is_pooled() || !pool_client_.survives(error, false))
        time_out(error, "resume_failed");
}

// ---- from the servers ----

void Session::from_server(Place place, std::string_view bytes) {
    Backend &backend = core_.backend(place);
    while (backend.is_open()) {
        const std::optional<Piece> piece = backend.frames.next(bytes);
        if (!piece)
            break;
        const Backend::Event event = backend.receive(*piece, conversation_.to_client());
        if (core_.has_ended())
            backend.log_out();
        else if (event == Backend::Event::plan_reused)
            core_.counters().plans_reused++;
        else if (place == core_.main_place())
            main_event(event, *piece);
        else if (event == Backend::Event::failed || event == Backend::Event::unavailable ||
                 backend.reports().has_unreadable)
            server_lost(place, Loss::closed);
        else if (split_)
            split_->reader_event(event, *piece);
    }
    if (backend.frames.broken())
        server_lost(place, Loss::silent);
    if (early_input_.empty())
        advance();
    else
        from_client(std::exchange(early_input_, {}));
}

void Session::main_event(Backend::Event event, const Piece &piece) {
    switch (event) {
    case Backend::Event::none:
    case Backend::Event::plan_reused:
        return;
    case Backend::Event::answer:
        return main_piece(piece);
    case Backend::Event::login_report:
        if (routing::Outcome outcome; routing::decode_message(piece.body(), outcome))
            return recovery_.resolve(outcome);
        // The settings that a later backend reports are those that it was given.
        if (!core_.has_logged_in() || !piece.body().starts_with(routing::Settings::kind))
            conversation_.take_report(piece.body());
        return;
    case Backend::Event::logged_in:
        return main_logged_in();
    case Backend::Event::ready:
        if (!core_.has_logged_in()) {
            pool_client_.note_server();
            return login_.backend_confirmed(core_.main().reports().admitted);
        }
        core_.take_announcements();
        // A new login succeeds only on a primary that has the lease.
        if (split_ && !split_->note_primary_ready())
            lose_main(Loss::closed);
        return;
    case Backend::Event::failed:
        return main_failed(piece);
    case Backend::Event::unavailable:
        if (routing::Unavailable report;
            routing::decode_message(piece.body(), report) && recovery_.takes_announced_loss(report))
            return lose_main(Loss::closed, report);
        return main_piece(piece);
    case Backend::Event::cancelled:
        server_cancels_ = server_cancels_ || (core_.is(State::reading) && core_.has_request());
        return;
    }
}

void Session::main_piece(const Piece &piece) {
    // A transaction that idles after its replay may report a lock, which counts toward the next answer.
    if (piece.type == routing::message_type && core_.is(State::detached) && core_.main().in_transaction())
        begin_forwarding();
    const bool forwards = core_.is(State::forwarding);
    const bool ends_session = piece.type == 'E' && piece.whole() && is_fatal(piece.body());
    // This backend cannot tell whether the client is idle. idle_timeout_ms() covers that.
    if (ends_session && (!forwards || (split_ && split_->primary_seems_idle())) &&
        error_field(piece.body(), 'C') == "57P05")
        return lose_main(Loss::closed, routing::Unavailable{true, true});
    if (!forwards) {
        if (ends_session)
            core_.end(read_error(piece.body()));
        else if (piece.type == 'A' && piece.whole() && !conversation_.client_is_inside_message())
            conversation_.to_client() += piece.bytes;
        else if (replayer_.is_running())
            recovery_.give_up_replay(replayer_.take_answer(piece));
        skips_message_ = skips_message_ && !core_.is(State::forwarding);
        return;
    }
    conversation_.from_server(piece);
    if (ends_session) {
        conversation_.flush();
        core_.main().log_out();
        core_.end(std::nullopt);
    } else if (piece.type == 'Z') {
        replayer_.count_unprotected();
        core_.note_answer(core_.main_place());
        recovery_.note_answer(core_.main_place());
        if (split_)
            split_->note_primary_answer();
    } else if (conversation_.is_answered_so_far()) {
        recovery_.note_answer(core_.main_place());
    }
}

void Session::main_logged_in() {
    recovery_.backend_logged_in();
    core_.note_acceptance();
    const bool has_moved = !core_.identity().is_pooled() || pool_client_.note_server();
    if (!core_.has_logged_in())
        return login_.backend_logged_in();
    if (core_.has_ended())
        return;
    core_.counters().sessions_moved += has_moved ? 1 : 0;
    core_.take_announcements();
}

// For a login, or an exchange of the router's own. In that, a shutdown is announced, so 57P01 means
// pg_terminate_backend().
void Session::main_failed(const Piece &piece) {
    const Backend &backend = core_.main();
    const Error error = backend.error();
    const std::string &code = error.sqlstate;
    if (core_.identity().is_pooled() && pool_client_.survives(error, backend.is_logged_in())) {
        core_.note_refusal(error);
        return lose_main(Loss::closed, routing::Unavailable{true, piece.type == 'E' && is_fatal(piece.body())});
    }
    const bool is_of_server =
        backend.is_logged_in() ? code == "57P05" : code == "57P01" || code == "57P03" || code == "08001";
    // A session that moves also waits for the backend that it has left to free its connection slot, and for a router
    // key to be corrected.
    if (is_of_server ||
        (core_.has_logged_in() ? !backend.is_welcomed() || is_transient(code) : login_.goes_elsewhere(error))) {
        core_.note_refusal(error);
        lose_main(Loss::closed);
    } else if (!core_.has_logged_in()) {
        login_.backend_refused(piece);
    } else if (code == "57P01") {
        core_.end(error);
    } else {
        core_.end(code == "HA011" ? "commit_lost" : "resume_failed", error);
    }
}

void Session::server_lost(Place place, Loss loss) {
    Backend &backend = core_.backend(place);
    if (!backend.is_open())
        return;
    if (core_.has_ended())
        backend.close();
    else if (place == core_.main_place())
        lose_main(loss);
    else if (split_)
        split_->drop_reader();
    else
        stay();
    backend.to_server.clear();
    advance();
}

void Session::lose_main(Loss loss, std::optional<routing::Unavailable> announced) {
    if (core_.has_logged_in()) {
        recovery_.lose_main(loss, announced);
    } else {
        core_.close_main();
        login_.backend_lost();
    }
    core_.main().to_server.clear();
}

// ---- the next step ----

// Runs after each event.
void Session::advance() {
    recovery_.take_next_request();
    if (is_leaving_)
        change_to_successor();
    if (core_.is_for_reader())
        split_->route(!takes_client_data());
    if (core_.is(State::replaying))
        recovery_.give_up_replay(replayer_.start());
    if (core_.is_attaching())
        send_to_main();
    // A client that is not even authenticated must not cost the pool a backend.
    const bool checks_login = login_.repeated_admission() && core_.main().is_logged_in() && !core_.main().is_ready();
    const bool server_has_all = !core_.has_request() || (core_.is(State::forwarding) && core_.client_has_closed());
    if (core_.client_has_terminated() && server_has_all && !checks_login)
        core_.end(std::nullopt);
    if (pending_end_ && core_.is_at_rest() && !conversation_.may_hold_session_locks() && !checks_login)
        core_.end(*pending_end_);
    if (core_.has_ended())
        return replayer_.discard();
    invariant(replayer_.has_replay() == core_.is(State::replaying) || core_.is(State::resolving),
              "a session has a replay exactly while it is replaying");
    if (!core_.is(State::forwarding))
        return;
    invariant(core_.main().is_logged_in(), "a session forwards only to a backend that has logged in");
    // The server lists the pins that only the router knows.
    if (const routing::Pin own = core_.pin_of_router();
        own != core_.main().listed_pin() && core_.is_between_transactions() && core_.may_interpose() &&
        !conversation_.client_sends_message() && core_.attach(core_.main(), conversation_.state(), {.pin = own}))
        core_.enter(State::detached);
}

void Session::send_to_main() {
    Backend &backend = core_.main();
    if (!backend.is_ready() || replayer_.must_yield())
        return;
    if (!core_.in_transaction() && (is_leaving_ || is_behind()))
        return;
    if (core_.attach(backend, conversation_.state(),
                     {.needs_unnamed = !replaces_unnamed_statement(core_.first_request()),
                      .begins_block = recovery_.has_lost_transaction(),
                      .pin = core_.pin_of_router(),
                      .pipelines = core_.identity().is_pooled()}))
        return;
    begin_forwarding();
}

void Session::begin_forwarding() {
    Backend &backend = core_.main();
    core_.enter(State::forwarding);
    skips_message_ = false;
    conversation_.resend(backend);
    if (core_.client_has_terminated() && !conversation_.client_sends_message())
        backend.pass_terminate();
}

// ---- leaving a healthy server ----

void Session::leave_server() {
    if (split_)
        split_->leave_reader();
    else
        is_leaving_ = core_.main().is_logged_in() && core_.can_move() && !core_.identity().is_pooled();
}

void Session::stay() {
    if (!is_leaving_)
        return;
    is_leaving_ = false;
    core_.second().log_out();
    advance();
}

void Session::change_to_successor() {
    const Backend &successor = core_.second();
    if (!core_.can_move() || !core_.main().is_logged_in() || core_.has_ended())
        return stay();
    const bool main_is_busy =
        core_.is(State::forwarding) && (conversation_.is_busy() || conversation_.client_sends_message());
    if (!successor.is_ready() || core_.in_transaction() || main_is_busy || conversation_.client_is_inside_message())
        return;
    // The session may have read more since the successor's login.
    if (core_.options().read_only)
        core_.require(core_.position());
    is_leaving_ = false;
    core_.close_main();
    core_.change_to_second();
    core_.counters().sessions_moved++;
    if (successor.has_settings_of(conversation_.state()))
        core_.take_announcements();
}

// ---- waiting for WAL replay ----

// A statement that was prepared without a Sync may run much later, and must then see the commits up to that time.
void Session::require_position(const routing::Position &position) {
    if (routing::is_before(core_.main().reports().reached, position))
        end_unfinished_request();
    if (core_.is_between_transactions() && !is_injected(InjectedBug::position_not_required))
        core_.require(position);
}

void Session::give_position(const routing::Position &position) {
    if (split_)
        split_->give_position(position);
    advance();
}

bool Session::is_behind() const {
    return !split_ && routing::is_before(core_.main().reports().reached, core_.required());
}

std::optional<Place> Session::waits_for_wal() const {
    if (split_)
        return split_->waits_for_wal() ? std::optional(core_.second_place()) : std::nullopt;
    const bool waits = core_.is_attaching() && !core_.in_transaction() && is_behind();
    return waits ? std::optional(core_.main_place()) : std::nullopt;
}

void Session::probe_wal() {
    if (const std::optional<Place> place = waits_for_wal(); place && core_.backend(*place).is_ready())
        core_.backend(*place).probe();
}

void Session::stop_waiting_for_wal() {
    if (!waits_for_wal())
        return;
    if (split_)
        split_->stop_waiting_for_wal();
    else if (!core_.identity().is_pooled())
        leave_server();
    else if (core_.can_move() && core_.reason_to_keep() == nullptr)
        core_.close_main();
    advance();
}

// ---- transaction replay ----

void Session::settle_transaction() {
    if (recovery_.awaits_request() && !core_.has_ended())
        recovery_.settle_transaction();
    advance();
}

// Replays take their locks in another order than the originals. The holder of a lock may thus be waiting for this
// client inside the application, where PostgreSQL finds no deadlock.
void Session::time_out_replay() {
    if (waits_for_own_replay())
        recovery_.give_up_replay(routing::ReplayObstacle::interrupted);
    advance();
}

void Session::check_replays(bool has_timed_out) {
    replayer_.check_others(has_timed_out);
    advance();
}

// ---- ending ----

bool Session::is_waiting() const {
    if (core_.is(State::forwarding) || core_.has_ended() || core_.identity().authentication().awaits_client() ||
        replayer_.is_running())
        return false;
    // A read that only lacks the primary's answer is like any other request that a server has.
    return needs_main() && !(core_.is(State::reading) && core_.main().is_logged_in());
}

void Session::time_out(const Error &error, const char *reason) {
    core_.end(reason, error);
    advance();
}

std::uint32_t Session::idle_timeout_ms() const {
    if (conversation_.is_busy() || !core_.has_logged_in() || core_.has_ended() ||
        !conversation_.requests().is_tracked())
        return 0;
    const bool is_on_reader = core_.is(State::reading) && core_.second().is_logged_in();
    const routing::Mobility &limits = is_on_reader ? core_.second().reports().mobility : conversation_.mobility();
    return core_.in_transaction() ? limits.idle_in_transaction_timeout_ms : limits.idle_timeout_ms;
}

void Session::time_out_idle() {
    end_now(core_.in_transaction() ? Error{"25P03", "terminating connection due to idle-in-transaction timeout"}
                                   : Error{"57P05", "terminating connection due to idle-session timeout"});
}

void Session::end_between_transactions(const Error &error) {
    pending_end_ = std::make_unique<Error>(error);
    advance();
}

void Session::end_with_client() {
    if (!core_.has_logged_in() || core_.has_ended() || core_.options().read_only ||
        is_injected(InjectedBug::other_sessions_spared))
        return;
    if (recovery_.note_lost_guard_of_client() && !core_.is(State::resolving))
        lose_main(Loss::silent);
    advance();
}

void Session::end_now(const std::optional<Error> &error) {
    const Requests &requests = conversation_.requests();
    const bool has_run = core_.has_request() && std::ranges::any_of(requests.queue(), [](const Request &each) {
                             return each.runs || each.simple || each.closed;
                         });
    const bool may_commit =
        core_.is(State::forwarding) && !core_.options().read_only && (has_run || !requests.is_tracked());
    core_.end(may_commit ? std::nullopt : error);
    replayer_.discard();
}

void Session::abort() {
    for (const Place place : {core_.main_place(), core_.second_place()}) {
        core_.backend(place).close();
        core_.backend(place).to_server.clear();
    }
    conversation_.to_client().clear();
    core_.counters().sessions_ended["internal_error"]++;
    end_now(std::nullopt);
}

} // namespace pg_ha::router
