// SPDX-License-Identifier: PostgreSQL
#include "reader_relay.hpp"

namespace pg_ha::router {

namespace {

// With a millisecond between them. After the first number, the primary answers the request. After the second, the
// router's sessions avoid the standby.
constexpr int probes_of_request = 10;
constexpr int probes_of_standby = 100;

} // namespace

ReaderRelay::ReaderRelay(Cluster &cluster, Session &session, std::function<void()> changed)
    : cluster_(cluster), session_(session), changed_(std::move(changed)), link_(cluster, true),
      pause_(cluster.dial_settings().io), probe_timer_(cluster.dial_settings().io) {}

void ReaderRelay::advance() {
    if (session_.reader_is_answering())
        failures_ = probes_ = 0;
    if (session_.reader_is_behind() && !probe_timer_.is_running())
        wait_for_replay();
    if (Stream *stream = link_.stream()) {
        stream->send(session_.to_reader);
        if (!session_.has_reader()) {
            link_.close();
            back_off();
        }
    }
    if (session_.wants_reader() && !link_.server() && !pause_.is_running())
        connect();
}

void ReaderRelay::follow_topology() {
    if (!link_.server())
        return;
    const Topology &topology = cluster_.topology();
    const Advice advice = topology.advice(*link_.server(), true);
    if (advice == Advice::stay && link_.server() != topology.primary())
        return;
    if (link_.is_dialing())
        link_.close();
    advice == Advice::abandon ? session_.drop_reader() : session_.leave_reader();
}

void ReaderRelay::connect() {
    const ServerPointer server = cluster_.topology().choose(true, {});
    if (server == cluster_.topology().primary())
        return;
    probes_ = 0;
    link_.open(server, {.connected = [this](const Channel &channel) { session_.reader_connected(channel); },
                        .dial_failed = [this](const std::string &) { back_off(); },
                        .received = [this](std::string_view bytes) { session_.from_reader(bytes); },
                        .closed = [this](bool) { session_.drop_reader(); },
                        .changed = changed_});
}

// From 50 ms to 26 s, for a standby that refuses the login or the session's settings.
void ReaderRelay::back_off() { pause_.start(std::chrono::milliseconds(50 << std::min(failures_++, 9)), changed_); }

void ReaderRelay::wait_for_replay() {
    if (++probes_ % probes_of_standby == 0)
        cluster_.avoid(link_.server());
    if (probes_ % probes_of_request == 0)
        return session_.stop_waiting_for_reader();
    probe_timer_.start(std::chrono::milliseconds(1), [this] {
        session_.probe_reader();
        changed_();
    });
}

} // namespace pg_ha::router
