// SPDX-License-Identifier: PostgreSQL
#include "driver.hpp"

#include "core/flush_time.hpp"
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
    work_off();
    wait_for_disk();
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
    if (wait_)
        return "its state file is being written";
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
    if (wait_) {
        keep_alive(event);
        postpone(event);
    } else {
        busy_ = true;
        look_and_run(event);
        work_off();
    }
    wait_for_disk();
}

// Until nothing is left, or a save takes long.
void Driver::work_off() {
    busy_ = true;
    take_answers();
    while (!inbox_.empty() && !wait_) {
        const Event next = std::move(inbox_.front());
        inbox_.pop_front();
        look_and_run(next);
    }
    busy_ = false;
}

void Driver::look_and_run(const Event &event) {
    if (wants_sample(event) || slowest_save_ > Duration{0}) {
        Sampled sample = ports_.postgres.sample();
        sample.probes.flush_time = std::max(sample.probes.flush_time, std::exchange(slowest_save_, {}) / flushes_per_save);
        run(sample);
    }
    if (wait_)
        inbox_.push_front(event);
    else
        run(event);
}

void Driver::run(const Event &event) {
    perform(node_.step(event, ports_.clock.now()));
    take_answers();
}

void Driver::take_answers() {
    while (!answers_.empty() && !wait_) {
        const Event answer = std::move(answers_.front());
        answers_.pop_front();
        perform(node_.step(answer, ports_.clock.now()));
    }
}

void Driver::perform(Outputs outputs) {
    const auto is_persist = [](const Output &output) { return std::holds_alternative<Persist>(output); };
    const auto persist = std::ranges::find_if(outputs, is_persist);
    const std::uint64_t saves = node_.durable().saves - (persist != outputs.end());
    for (auto output = outputs.begin(); output != persist; ++output)
        carry_out(*output, saves);
    if (persist == outputs.end())
        return;
    const DiskJobs::Job save = [&store = ports_.store, state = std::get<Persist>(*persist).state] { return store.save(state); };
    outputs.erase(outputs.begin(), persist + 1);
    const Instant began = ports_.clock.now();
    if (const std::optional<bool> saved = ports_.disk ? ports_.disk->start(save) : save())
        return continue_step(*saved, std::move(outputs), saves + 1);
    wait_ = DiskWait{node_.keepalive(true, ports_.clock.now()), began, saves, std::move(outputs)};
}

// `saves` includes the one that has ended.
void Driver::continue_step(bool saved, Outputs rest, std::uint64_t saves) {
    if (!saved && !planted(Bug::send_after_failed_save)) {
        answers_.assign(1, PersistFailed{}); // what the dropped step asked for is void
        return;
    }
    for (Output &output : rest)
        carry_out(output, saves);
}

// saves: done by now.  What is not on disk must not be told (I2).
void Driver::carry_out(Output &output, std::uint64_t saves) {
    struct Performer {
        Driver &d;
        std::uint64_t saves;
        void operator()(Send &o) {
            const DurableState &state = d.node_.durable();
            d.ports_.transport.send({d.cluster_, state.self, o.to, state.incarnation, o.term, std::move(o.body), d.node_.instance(), saves, d.node_.heard_of(o.to)});
        }
        void operator()(const SendWal &o) {
            const std::size_t bytes = std::min<std::uint64_t>(raw(o.end) - raw(o.from.lsn), wal_chunk_bytes_max);
            Send chunk{o.to, WalChunk{o.from, o.end, d.ports_.postgres.read_wal(o.from, bytes)}, o.term};
            (*this)(chunk);
        }
        void operator()(const AppendWal &o) { d.ports_.postgres.append_wal(o.chunk); }
        void operator()(const Persist &) {} // a step has only one, which perform() takes
        void operator()(const CloseGate &) { d.answers_.push_back(GateClosed{d.ports_.postgres.close_gate()}); }
        void operator()(const OpenGate &o) { d.ports_.postgres.open_gate(o); }
        void operator()(const SetLease &o) { d.ports_.postgres.set_lease(o.until); }
        void operator()(const Settled &) { d.ports_.postgres.settled(); }
        void operator()(const Promote &o) { d.ports_.postgres.promote(o); }
        void operator()(const StoreEvidence &o) { d.ports_.postgres.store_evidence(o.evidence); }
        void operator()(const Demote &o) { d.ports_.postgres.demote(o.reason); }
        void operator()(const Rejoin &o) { d.ports_.postgres.rejoin(o); }
        void operator()(const ApplySync &o) { d.ports_.postgres.apply_sync(o); }
        void operator()(const SetPeers &o) { d.ports_.transport.set_peers(o.members); }
        void operator()(const Note &o) { d.ports_.postgres.note(o); }
        void operator()(const Trace &o) { d.ports_.postgres.trace(o.line); }
        void operator()(const Answered &o) { d.answer_ = o.obstacle; }
    };
    std::visit(Performer{*this, saves}, output);
}

} // namespace pg_ha
