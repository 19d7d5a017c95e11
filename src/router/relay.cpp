// SPDX-License-Identifier: PostgreSQL
#include "relay.hpp"

namespace pg_ha::router {

namespace {

constexpr std::size_t backlog_bytes_max = std::size_t{256} * 1024;

// A read waits about this many milliseconds for a standby's replay.
constexpr int probes_max = 100;

// Each attempt costs the server a process, so they become rarer.
std::chrono::milliseconds pause_after(int pauses) { return std::chrono::milliseconds(25 << std::min(pauses, 4)); }

} // namespace

Relay::Relay(Cluster &cluster, Counters &counters, Stream &client, const StartupPacket &startup,
             const SessionOptions &options, Handlers handlers)
    : cluster_(cluster), client_(client), session_(startup, options, counters), handlers_(std::move(handlers)),
      read_only_(options.read_only), link_(cluster, read_only_), pause_(cluster.dial_settings().io),
      deadline_(cluster.dial_settings().io) {
    if (options.splits)
        reader_ = std::make_unique<ReaderRelay>(cluster, session_, [this] { advance(); });
}

void Relay::from_client(std::string_view bytes) {
    if (const ServerPointer &server = link_.server(); server && !read_only_)
        session_.note_server_position(server->timeline, server->flushed_lsn);
    if (reader_ || (read_only_ && cluster_.dial_settings().options.read_your_writes))
        session_.require_position(cluster_.newest_commit());
    session_.from_client(bytes);
    advance();
}

void Relay::follow_topology() {
    const ServerPointer &server = link_.server();
    const Advice advice = server ? cluster_.topology().advice(*server, read_only_) : Advice::stay;
    const bool waits_in_vain = advice == Advice::leave && session_.is_waiting() && server->contact != Contact::answers;
    if (advice == Advice::abandon || waits_in_vain) {
        session_.server_lost(Loss::silent);
        link_.close();
    } else if (advice == Advice::leave) {
        session_.leave_server();
    }
    if (!link_.server()) {
        refused_.clear();
        pause_.stop();
    }
    if (reader_)
        reader_->follow_topology();
    advance();
}

ServerPointer Relay::read_server() const {
    return session_.has_reader() ? reader_->server() : read_only_ ? link_.server() : nullptr;
}

void Relay::leave_read_server() {
    reader_ ? session_.leave_reader() : session_.leave_server();
    advance();
}

ServerPointer Relay::cancel() {
    const bool is_on_server = session_.cancel();
    advance();
    return !is_on_server ? nullptr : session_.reader_is_answering() ? reader_->server() : link_.server();
}

// Carries out what the session wants after an event.
void Relay::advance() {
    if (!read_only_)
        cluster_.note_commit(session_.position());
    if (reader_)
        reader_->advance();
    if (session_.waits_for_replay() && !pause_.is_running())
        wait_for_replay();
    if (Stream *stream = link_.stream())
        stream->send(session_.output.to_server);
    if ((link_.stream() && !session_.has_server()) || (link_.is_dialing() && !session_.wants_server()))
        link_.close();
    if (session_.wants_server() && !link_.server() && !pause_.is_running())
        connect();
    if (session_.is_logged_in() && !std::exchange(reported_login_, true))
        handlers_.logged_in();
    client_.send(session_.output.to_client);
    Stream *server = link_.stream();
    client_.set_reading(session_.takes_client_data() && (!server || server->backlog() < backlog_bytes_max));
    for (Stream *source : {server, reader_ ? reader_->stream() : nullptr})
        if (source)
            source->set_reading(client_.backlog() < backlog_bytes_max);
    update_timers();
    if (session_.has_ended() && client_.backlog() == 0)
        handlers_.ended();
}

void Relay::update_timers() {
    if (session_.is_waiting()) {
        if (!deadline_.is_running())
            deadline_.start(cluster_.dial_settings().options.wait_timeout, [this] { time_out(); });
    } else if (deadline_.is_running()) {
        deadline_.stop();
        pause_.stop();
        refused_.clear();
        dial_failure_.clear();
        pauses_ = probes_ = 0;
    }
}

void Relay::connect() {
    const ServerPointer server = cluster_.topology().choose(read_only_, refused_);
    const auto advanced = [this] { advance(); };
    const Link::Handlers handlers = {
        .connected =
            [this](const Channel &channel) {
                dial_failure_.clear();
                session_.server_connected(channel);
            },
        .dial_failed = [this](const std::string &reason) { dial_failure_ = reason; },
        .received = [this](std::string_view bytes) { session_.from_server(bytes); },
        .closed = [this](bool in_order) { session_.server_lost(in_order ? Loss::closed : Loss::silent); },
        .changed = advanced};
    if (link_.open(server, handlers)) {
        refused_.insert(server.get());
        probes_ = 0;
    } else if (!std::exchange(refused_, {}).empty()) {
        // Without a server to try, only a change of the topology helps.
        pause_.start(pause_after(pauses_++), advanced);
    }
}

void Relay::wait_for_replay() {
    if (++probes_ > probes_max && session_.can_move()) {
        cluster_.avoid(link_.server());
        refused_.insert(link_.server().get());
        session_.stop_waiting_for_replay();
        return;
    }
    session_.probe_replay();
    pause_.start(std::chrono::milliseconds(1), [this] { advance(); });
}

void Relay::time_out() {
    const std::optional<Error> &refusal = session_.last_refusal();
    const std::string last_failure = refusal ? refusal->message : dial_failure_;
    session_.time_out(
        {"57P03",
         std::string("pg_ha_router has found no ") + (read_only_ ? "server for reads" : "primary") + " within " +
             std::to_string(cluster_.dial_settings().options.wait_timeout.count()) + " s",
         cluster_.describe_problems() + (last_failure.empty() ? "" : " The last attempt failed: " + last_failure + "."),
         "See the router's log, and run \"pg_hactl status\" on a member."});
    advance();
}

} // namespace pg_ha::router
