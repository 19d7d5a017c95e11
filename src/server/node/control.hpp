// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL as the driver sees it: the node worker's side of the WAL gate, lease, promotion,
// demotion, synchronous_standby_names, and what the server looks like now.
#pragma once

#include "driver/ports.hpp"
#include "gate_control.hpp"
#include "lease_control.hpp"
#include "probes/prober.hpp"
#include "promotion.hpp"
#include "sampling.hpp"
#include "sync_control.hpp"
#include "shared/shmem.hpp"

#include <deque>
#include <optional>
#include <utility>

namespace pg_ha {

class ServerControl final : public PostgresControl {
public:
    explicit ServerControl(std::string node_name) : gate_(std::move(node_name), waker_) {}

    LocalState close_gate() override;
    Sampled sample() override;
    void open_gate(const OpenGate &upstream) override;
    void set_lease(Instant until) override { changed_ |= shared->fence.set_lease(static_cast<uint64>(until.time_since_epoch().count())); }
    void settled() override { changed_ |= lease_.admit_sessions(); }
    void promote(const Promote &order) override;
    void store_evidence(const CommitEvidence &evidence) override;
    void demote(const std::string &reason) override;
    void rejoin(const Rejoin &rejoin) override;
    void apply_sync(const ApplySync &sync) override { sync_.apply(sync); }
    void note(const Note &note) override;
    void trace(const std::string &line) override;
    std::string read_wal(Position from, std::size_t bytes) override; // wal_relay.cpp
    void append_wal(const WalChunk &chunk) override;

    void reload();
    GateControl &gate() { return gate_; }
    // What happened since the last call; ask whenever woken, and at next_poll().
    std::deque<Event> poll(Instant now);
    Instant next_poll() const;
    // Why PostgreSQL must be turned into a standby; empty: it need not.
    const std::string &demotion() const { return demotion_; }
    // To which primary PostgreSQL must be rewound; empty: it need not.
    const std::optional<Rejoin> &wanted_rejoin() const { return rejoin_; }
    // Once after this server took its primary for gone: why.
    PrimaryLoss take_primary_lost() { return std::exchange(primary_lost_, {}); }
    void postmaster_is_stopping() { stops_ = true; }
    void update_probes(const Status &status) { prober_.update(status, stops_); }
    void note_second_server(std::string claim) { second_server_ = std::move(claim); } // see Runtime::second_server()
    // Ends a pause and conflicting queries while a WAL relay or the commits of the primary wait for WAL replay.
    void unblock_replay(const Status &status, Instant now);
    bool promotion_is_triggered() const { return promotion_.triggered(); }
    void now_fresh() { fresh_ = true; }                                    // see LocalState
    void set_missing_wal(const std::string &text) { missing_wal_ = text; } // what follows from it; empty: none is missing
    // True once after something that status readers should see at once.
    bool take_changed() { return std::exchange(changed_, false); }

private:
    LocalState look() const;
    void report_promotion(Promotion::Outcome outcome, std::deque<Event> &events);
    static void poll_relay(std::deque<Event> &events);
    static void withdraw_relayed_wal();

    WalreceiverWaker waker_;
    GateControl gate_;
    LeaseControl lease_;
    SyncControl sync_;
    Promotion promotion_;
    ReplayConflicts replay_;
    HistoryCache history_;
    Prober prober_;
    std::string second_server_;

    std::deque<Event> answers_; // of calls that were answered at once
    std::string demotion_;
    std::optional<Rejoin> rejoin_;
    bool changed_ = true;
    bool stops_ = false;
    bool fresh_ = false; // counts until the first stream
    std::string missing_wal_;
    PrimaryLoss primary_lost_;
    PrimaryLoss why_lost_; // the last one, until the primary of a later term is followed
};

} // namespace pg_ha
