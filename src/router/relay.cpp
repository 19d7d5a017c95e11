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
      read_only_(options.read_only), pause_(cluster.dial_settings().io), deadline_(cluster.dial_settings().io) {}

void Relay::from_client(std::string_view bytes) {
    if (server_ && !read_only_)
        session_.note_server_position(server_->timeline, server_->flushed_lsn);
    if (read_only_ && cluster_.dial_settings().options.read_your_writes)
        session_.require_position(cluster_.newest_commit());
    session_.from_client(bytes);
    advance();
}

void Relay::follow_topology() {
    const Advice advice = server_ ? cluster_.topology().advice(*server_, read_only_) : Advice::stay;
    const bool waits_in_vain = advice == Advice::leave && session_.is_waiting() && server_->contact != Contact::answers;
    if (advice == Advice::abandon || waits_in_vain) {
        session_.server_lost(Loss::silent);
        drop_server();
    } else if (advice == Advice::leave) {
        session_.leave_server();
    }
    if (!server_) {
        refused_.clear();
        pause_.stop();
    }
    advance();
}

void Relay::leave_server() {
    session_.leave_server();
    advance();
}

ServerPointer Relay::cancel() {
    const bool is_on_server = session_.cancel();
    advance();
    return is_on_server ? server_ : nullptr;
}

// Carries out what the session wants after an event.
void Relay::advance() {
    if (session_.waits_for_replay() && !pause_.is_running())
        wait_for_replay();
    if (stream_)
        stream_->send(session_.output.to_server);
    if ((stream_ && !session_.has_server()) || (dialer_ && !session_.wants_server()))
        drop_server();
    if (session_.wants_server() && !server_ && !pause_.is_running())
        connect();
    if (!read_only_)
        cluster_.note_commit(session_.position());
    if (session_.is_logged_in() && !std::exchange(reported_login_, true))
        handlers_.logged_in();
    client_.send(session_.output.to_client);
    client_.set_reading(session_.takes_client_data() && (!stream_ || stream_->backlog() < backlog_bytes_max));
    if (stream_)
        stream_->set_reading(client_.backlog() < backlog_bytes_max);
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
    const std::optional<Address> address = server ? cluster_.address_of(server) : std::nullopt;
    if (!address) {
        // Without a server to try, only a change of the topology helps.
        if (!std::exchange(refused_, {}).empty())
            pause_.start(pause_after(pauses_++), [this] { advance(); });
        return;
    }
    server_ = server;
    (read_only_ ? server->read_sessions : server->write_sessions)++;
    refused_.insert(server.get());
    probes_ = 0;
    dialer_ = std::make_unique<Dialer>(cluster_.dial_settings(), *address, server->address.host,
                                       [this](Dialer::Result result) { connected(std::move(result)); });
}

void Relay::connected(Dialer::Result result) {
    dialer_.reset();
    dial_failure_ = result.failure;
    if (!result.stream) {
        drop_server();
        return advance();
    }
    stream_.reset(std::move(result.stream));
    stream_->start({.received =
                        [this](std::string_view bytes) {
                            session_.from_server(bytes);
                            advance();
                        },
                    .closed =
                        [this](const std::string &) {
                            session_.server_lost(stream_->peer_has_closed() ? Loss::closed : Loss::silent);
                            advance();
                        },
                    .drained = [this] { advance(); }});
    result.channel.cluster = cluster_.topology().cluster();
    session_.server_connected(result.channel);
    advance();
}

void Relay::drop_server() {
    dialer_.reset();
    stream_.reset();
    if (const ServerPointer server = std::exchange(server_, nullptr))
        (read_only_ ? server->read_sessions : server->write_sessions)--;
}

void Relay::wait_for_replay() {
    if (++probes_ > probes_max && session_.can_move()) {
        cluster_.avoid(server_);
        refused_.insert(server_.get());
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
