// SPDX-License-Identifier: PostgreSQL
#include "driver.hpp"

#include "core/planted.hpp"

#include <algorithm>

namespace pg_ha {

Driver::Driver(Ports ports, const Settings &settings, const DurableState &state, const LocalState &local, std::uint64_t seed)
    : ports_(ports), cluster_(settings.cluster), node_(settings, state, local, seed, ports.clock.now()) {}

bool save_apart(DurableState &state, StateStore &store) {
    for (int i = 0; i < 2; ++i) {
        ++state.saves;
        if (!store.save(state))
            return false;
    }
    return true;
}

bool begin_run(DurableState &state, StateStore &store) {
    state.incarnation = static_cast<Incarnation>(state.saves + 1);
    return save_apart(state, store);
}

void Driver::start() {
    busy_ = true;
    perform(node_.start(ports_.clock.now()));
    take_answers();
    busy_ = false;
}

namespace {

// The primary asks how far this node is; it may be waiting to hand over.
bool asks_position(const Received &received) {
    const auto *heartbeat = std::get_if<Heartbeat>(&received.message.body);
    return heartbeat && heartbeat->wants_reply;
}

// Decisions that compare positions shall see PostgreSQL as it is, not as it was at the last tick.
bool wants_sample(const Event &event) {
    if (const auto *received = std::get_if<Received>(&event))
        return (std::holds_alternative<VoteRequest>(received->message.body) && !planted(Bug::position_before_gate)) ||
               std::holds_alternative<WalRequest>(received->message.body) || asks_position(*received);
    return std::holds_alternative<Tick>(event) || std::holds_alternative<StreamEnded>(event) ||
           std::holds_alternative<SyncInEffect>(event) || // what was acknowledged before ends at most here
           std::holds_alternative<PeerGone>(event) || std::holds_alternative<ForceFailover>(event) ||
           std::holds_alternative<Command>(event);
}

} // namespace

ForcedFailover Driver::forced_failover() {
    handle(ports_.postgres.sample());
    return node_.forced_failover(ports_.clock.now());
}

std::string Driver::obey(const Command &command) {
    answer_ = "the server is shutting down, or its state file cannot be written"; // in neither case the core answers
    handle(command);
    return answer_;
}

std::string Driver::obstacle(const Command &command) {
    handle(ports_.postgres.sample());
    return node_.obstacle(command, ports_.clock.now());
}

NodeId Driver::successor() const { return node_.successor(ports_.clock.now()); }

void Driver::handle(const Event &event) {
    if (busy_)
        return inbox_.push_back(event);
    busy_ = true;
    look_and_run(event);
    while (!inbox_.empty()) {
        const Event next = std::move(inbox_.front());
        inbox_.pop_front();
        look_and_run(next);
    }
    busy_ = false;
}

void Driver::look_and_run(const Event &event) {
    if (wants_sample(event))
        run(ports_.postgres.sample());
    run(event);
}

void Driver::run(const Event &event) {
    perform(node_.step(event, ports_.clock.now()));
    take_answers();
}

void Driver::take_answers() {
    while (!answers_.empty()) {
        const Event answer = std::move(answers_.front());
        answers_.pop_front();
        perform(node_.step(answer, ports_.clock.now()));
    }
}

void Driver::perform(Outputs outputs) {
    struct Performer {
        Driver &d;
        std::uint64_t saves = 0; // done by now: what is not on disk must not be told (I2)
        bool operator()(Send &o) {
            const DurableState &state = d.node_.durable();
            d.ports_.transport.send({d.cluster_, state.self, o.to, state.incarnation, o.term, std::move(o.body), d.node_.instance(), saves, d.node_.heard_of(o.to)});
            return true;
        }
        bool operator()(const SendWal &o) {
            const std::size_t bytes = std::min<std::uint64_t>(raw(o.end) - raw(o.from.lsn), wal_chunk_bytes_max);
            Send chunk{o.to, WalChunk{o.from, o.end, d.ports_.postgres.read_wal(o.from, bytes)}, o.term};
            return (*this)(chunk);
        }
        bool operator()(const AppendWal &o) { return d.ports_.postgres.append_wal(o.chunk), true; }
        bool operator()(const Persist &o) {
            if (d.ports_.store.save(o.state) || planted(Bug::send_after_failed_save)) {
                saves = o.state.saves;
                return true;
            }
            // What the dropped step asked for is void.
            d.answers_.assign(1, PersistFailed{});
            return false;
        }
        bool operator()(const CloseGate &) { return d.answers_.push_back(GateClosed{d.ports_.postgres.close_gate()}), true; }
        bool operator()(const OpenGate &o) { return d.ports_.postgres.open_gate(o), true; }
        bool operator()(const SetLease &o) { return d.ports_.postgres.set_lease(o.until), true; }
        bool operator()(const Settled &) { return d.ports_.postgres.settled(), true; }
        bool operator()(const Promote &o) { return d.ports_.postgres.promote(o), true; }
        bool operator()(const StoreEvidence &o) { return d.ports_.postgres.store_evidence(o.evidence), true; }
        bool operator()(const Demote &o) { return d.ports_.postgres.demote(o.reason), true; }
        bool operator()(const Rejoin &o) { return d.ports_.postgres.rejoin(o), true; }
        bool operator()(const ApplySync &o) { return d.ports_.postgres.apply_sync(o), true; }
        bool operator()(const SetPeers &o) { return d.ports_.transport.set_peers(o.members), true; }
        bool operator()(const Note &o) { return d.ports_.postgres.note(o), true; }
        bool operator()(const Trace &o) { return d.ports_.postgres.trace(o.line), true; }
        bool operator()(const Answered &o) { return d.answer_ = o.obstacle, true; }
    };
    const auto to_save = std::count_if(outputs.begin(), outputs.end(), [](const Output &output) { return std::holds_alternative<Persist>(output); });
    Performer performer{*this, node_.durable().saves - static_cast<std::uint64_t>(to_save)};
    for (Output &output : outputs)
        if (!std::visit(performer, output))
            return;
}

} // namespace pg_ha
