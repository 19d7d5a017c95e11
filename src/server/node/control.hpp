// SPDX-License-Identifier: PostgreSQL
//
// PostgreSQL as the driver sees it: the node worker's side of the WAL gate, lease, promotion,
// demotion, synchronous_standby_names, and what the server looks like now.
#pragma once

#include "driver/ports.hpp"
#include "probes/prober.hpp"
#include "promotion.hpp"
#include "promotion_command.hpp"

#include <deque>
#include <optional>
#include <utility>

namespace pg_ha {

class ServerControl final : public PostgresControl {
public:
    explicit ServerControl(std::string node_name);

    LocalState close_gate() override;
    Sampled sample() override;
    void open_gate(const OpenGate &upstream) override;
    void set_lease(Instant until) override;
    void settled() override;
    void promote(const Promote &order) override;
    void store_evidence(const CommitEvidence &evidence) override;
    void demote(const std::string &reason) override;
    void rejoin(const Rejoin &rejoin) override;
    void apply_sync(const ApplySync &sync) override;
    void note(const Note &note) override;
    void trace(const std::string &line) override;
    std::string read_wal(Position from, std::size_t bytes) override; // wal_relay.cpp
    void append_wal(const WalChunk &chunk) override;

    void reload();
    void link_changed(NodeId peer, bool up);
    void voted_for_another(Term term);
    void expect_primary(const Member *winner, Term term); // null: nobody else is being promoted
    // What happened since the last call; ask whenever woken, and at next_poll().
    std::deque<Event> poll(Instant now);
    Instant next_poll() const;
    // Why PostgreSQL must be turned into a standby; empty: it need not.
    const std::string &demotion() const { return demotion_; }
    // To which primary PostgreSQL must be rewound; empty: it need not.
    const std::optional<Rejoin> &wanted_rejoin() const { return rejoin_; }
    // Once after this server took its primary for gone: why.
    std::string take_primary_lost() { return std::exchange(primary_lost_, ""); }
    void postmaster_is_stopping() { stops_ = true; }
    void update_probes(const Status &status) { prober_.update(status, stops_); }
    void now_fresh() { fresh_ = true; }                                    // see LocalState
    void set_missing_wal(const std::string &text) { missing_wal_ = text; } // what follows from it; empty: none is missing
    // True once after something that status readers should see at once.
    bool take_changed();

private:
    LocalState look() const;
    History history(); // empty unless PostgreSQL is writable
    void begin_promotion();
    void poll_command(Instant now, std::deque<Event> &events);
    void poll_promotion(Instant now, std::deque<Event> &events);
    void poll_streams(std::deque<Event> &events);
    void poll_sync(std::deque<Event> &events);
    void poll_walreceiver(Instant now);
    void poll_settling(Instant now, std::deque<Event> &events);
    void poll_archive();
    static void poll_relay(std::deque<Event> &events);
    static void withdraw_relayed_wal();
    Lsn confirmed() const;
    void wake_walreceiver();
    std::string conninfo_to(const Endpoint &postgres) const;
    void write_upstream(const std::string &conninfo);
    Duration stream_silence() const;
    void write_sync(const ApplySync &sync);

    std::string node_name_;
    std::string conninfo_;             // what Shared::upstream says
    std::optional<OpenGate> upstream_; // the last one asked for
    std::uint64_t opened_ns_ = 0;      // when the gate was opened for that
    Term voted_in_ = Term::none;       // for another member, most recently
    Prober prober_;
    PromotionCommand command_;
    Promote promotion_order_{};
    Promotion promotion_;
    std::deque<Event> answers_; // of calls that were answered at once
    std::string demotion_;
    std::optional<Rejoin> rejoin_;
    bool changed_ = true;
    bool stops_ = false;
    bool fresh_ = false; // counts until the first stream
    std::string missing_wal_;
    std::string primary_lost_;
    std::string why_lost_; // the last one, until the primary of a later term is followed

    SyncRule sync_wanted_;
    std::vector<std::string> sync_names_; // of that rule
    std::optional<ApplySync> sync_next_;  // on the way there is a step before it
    bool sync_pending_ = false;
    std::uint32_t sync_version_ = 0;

    Instant settling_since_ = never; // writable, and sessions are held
    Instant settle_at_ = never;      // the next look at the walsenders

    std::uint32_t failed_seen_ = 0;
    std::uint32_t finished_seen_ = 0;

    Timeline history_timeline_ = Timeline::none; // whose history is cached
    History history_;

    Duration nudge_after_{}; // grows while recovery does not get a walreceiver going
    Instant nudge_at_ = never;
    Instant stale_since_ = never; // a walreceiver holds a connection that is no longer wanted
};

} // namespace pg_ha
