// SPDX-License-Identifier: PostgreSQL
//
// One PostgreSQL server as far as failover can see it: a WAL, a walreceiver behind the gate, walsenders
// that count acknowledgements, sessions that commit.  It does what stock PostgreSQL does and no more:
// in particular it lets a diverged standby connect and believes its flush position.  Only the core's decisions may keep the cluster safe.
#pragma once

#include "driver/ports.hpp"
#include "driver/state_echo.hpp"
#include "options.hpp"
#include "wal.hpp"

#include <array>
#include <optional>
#include <vector>

namespace pg_ha::sim {

class Host;
class World;

// synchronous_standby_names: how many of these hosts must have flushed.
struct StandbyRule {
    unsigned hosts = 0;
    int needed = 0;
    bool operator==(const StandbyRule &) const = default;
};

// What lies in pg_wal besides the end of WAL.
struct WalFiles {
    // The watermark file.
    WalPoint mark{};
    bool as_primary = false;
    bool may_be_low = false;
    CommitEvidence evidence{};

    // Recovery will not get past this LSN, and has not come to it yet.
    std::optional<std::uint64_t> damaged_at{};

    // Recovery has found damage: the WAL ends before the watermark, or did.
    bool lost = false;

    // Known to the checkers only.
    bool damaged_by_fault = false;
    BranchId forced_branch = no_branch; // this server began it when an operator forced it
};

// A gray failure of one server (gray.cpp).
struct Gray {
    enum class Kind : std::uint8_t { none,
                                     missing_extension,
                                     read_only,
                                     slow_replay,
                                     promotion_hangs };
    Kind kind = Kind::none;
    Time backlog = 0; // of slow replay
    Time until = 0;

    static Gray draw(Random &random, Time lease);
};

class Postgres final : public PostgresControl {
public:
    explicit Postgres(Host &host) : host_(host) {}

    // -- ports
    LocalState close_gate() override;
    Sampled sample() override;
    Timeline archive_seen() const { return archive_seen_; } // as the core was told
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
    std::string read_wal(Position from, std::size_t bytes) override;
    void append_wal(const WalChunk &chunk) override;

    // -- data directory
    WalPoint wal;             // end of what is flushed
    std::optional<Echo> echo; // pg_ha.echo
    bool wrote_last = false;  // pg_control: it is writable, or was when it ended
    StandbyRule saved_rule;   // postgresql.auto.conf
    Time flush_delay = 0;     // of its walreceiver, on a busy disk
    WalFiles files;
    void replace_wal(WalPoint copied); // by a rewind or a clone
    void damage_wal(std::uint64_t bytes_before_watermark);
    bool has_lost_wal() const;
    bool answers_for(WalPoint commit) const; // it has the commit, or knows that it has lost it
    bool half_rewound() const { return rewind_ && rewind_->reached.branch != no_branch; }
    bool rewinding() const { return server_alive_ && rewind_; }
    void run_helper(); // in place of recovery: the server is up for nobody meanwhile

    // -- processes
    Gray gray;
    Probes probed;           // what its probes report besides, rightly or not (verdicts.cpp)
    bool postmaster = false; // accepts connections, will restart children
    bool is_idle = false;    // no session writes, because there is no load or the disk hangs
    bool cannot_restart = false;
    std::optional<Lsn> replay_held_at; // by a long query or a pause, until a promotion or a WAL relay
    bool in_recovery = true;
    bool unexplained = false; // its WAL is of later timelines than its state knew, though perhaps rightly
    bool alive() const { return server_alive_ || backends_alive_; }
    bool writable() const { return backends_alive_ && !in_recovery && !stopping_; }
    bool lease_holds() const;
    bool opening() const { return in_recovery && promoting_; } // told to leave recovery
    bool streaming() const { return receiver_.connected; }
    bool hangs() const { return receiver_.connected && held_since() != 0; } // its stream, since the network was cut
    int upstream() const { return receiver_.upstream; }
    Term gate_term() const { return receiver_.gate ? receiver_.term : Term::none; } // none: shut
    bool promote_by_hand();                                                         // false: it cannot be, now
    bool follows() const { return server_alive_ && in_recovery && position_known_ && !promoting_ && !rewind_; }
    bool idle() const { return follows() && applied_version_ == wanted_version_; } // the core waits for no answer
    void resume();                                                                 // as a standby that knows its position
    void start(bool as_standby);
    void kill();        // every process, at once
    void end_streams(); // walsenders, walreceiver and startup process
    void stop_clean();
    void watch_stream(); // now and then: is the other end still there?
    bool position_known() const;
    LocalState local_state() const;
    History history() const;
    Lsn confirmed() const;
    Time last_streamed = 0;     // when WAL or an acknowledgement of it last moved here, as a standby
    Time last_acknowledged = 0; // virtual time of the newest commit a client got success for here
    Time last_relayed = 0;      // and of the newest WAL that a relay has added here

    void begin_sessions();
    void write_in_bulk(Time until);                 // switchover.cpp
    void freeze_in_commit(int step, Time duration); // the machine, as soon as a session has taken that step
    void hang_in_write();                           // resignation.cpp
    bool has_sync_stream() const;                   // resignation.cpp
    void clock_stood(Time time);
    Time longest_wait() const; // of a commit for the standbys, while the lease runs
    const SyncRule &wanted_rule() const { return wanted_.rule; }
    void upstream_closed(int up, std::uint32_t connection);

private:
    Time receiver_flush_time(); // slow_disks.cpp
    Time receiver_flush_begins_ = 0;
    Time receiver_flush_ends_ = 0;

    struct Receiver {
        bool gate = false;
        bool connected = false;
        Term term = Term::none;
        int upstream = -1;
        std::uint32_t number = 0;     // of the attempt or stream; others are void
        std::uint32_t connection = 0; // the upstream's number
        std::uint32_t upstream_epoch = 0;
        Time silent_since = 0;
        Time held_since = 0;  // a chunk was lost on its way, and waits for its next try; 0: none
        Time whole_since = 0; // the network, while something on this stream still waits
    };
    struct Sender { // a walsender for one standby
        bool connected = false;
        bool busy = false;        // a chunk is under way
        bool finishing = false;   // end of COPY once everything is sent,
        std::uint64_t last = 0;   // ... which on a standby that was promoted is the old timeline
        bool false_claim = false; // serves a standby that has other WAL
        std::uint32_t connection = 0;
        std::uint64_t sent = 0;
        std::uint64_t flushed = 0; // as the standby says
        Time acknowledgement_fifo = 0;
        Time held_since = 0; // an acknowledgement, in the same way
    };
    struct Waiter {
        int session;
        std::uint64_t lsn;
        Time since;
    };
    struct Chunk {
        std::int8_t upstream, standby;
        std::uint32_t connection, number;
        WalPoint end;
        Time wire; // took so long to get here
    };

    struct Rewind { // journal of the helper, beside the data directory
        int source = -1;
        Timeline timeline = Timeline::none;
        WalPoint reached; // files of the source up to there lie among our own; no_branch: nothing touched yet
        Rejoin request;
        NodeId identity = NodeId::none;
        LocalState reported{}; // by its voter
    };

    World &world() const;
    // damage.cpp
    void raise_watermark();
    void describe_wal(LocalState &state) const;
    WalPoint replayable() const;
    void read_local_wal();
    void give_up_incomplete_record();
    bool replay_is_blocked() const;
    void restart_if_blocked();
    void restore_later();
    void restore_unchecked();
    bool replay_for_promotion();
    // gray.cpp
    bool suffers(Gray::Kind kind) const;
    void add_evidence(Sampled &sample) const;
    bool promotion_is_held(const Promote &order);
    void continue_held_promotion();
    // rewind.cpp
    Host *rewind_source() const;
    void start_voter();
    void begin_rewind();
    void finish_rewind();
    void correct_state(const Host &source);
    // stream.cpp
    void connect_later(Time delay);
    void try_connect(std::uint32_t number);
    bool looks_alike(WalPoint theirs) const;
    bool forced_on_hand_made(WalPoint theirs) const;
    bool passes_for_primary() const;
    void accept(int standby);
    void claim_falsely();
    void end_stream_later(Time delay);
    void pump(int standby);
    void pump_all();
    void arrived(Chunk chunk);
    void flushed(Chunk chunk);
    void acknowledge(std::uint64_t lsn);
    void acknowledged(int standby, std::uint32_t connection, std::uint64_t lsn);
    void drop_receiver();
    Time held_since() const;
    Duration silence() const;
    bool receives_from(int up, std::uint32_t connection) const;
    void stream_ended(bool finished);
    void finish_senders();
    void end_of_copy(int standby);
    void disconnected(int standby, std::uint32_t connection);
    // postgres_fake.cpp
    void begin_promotion(const Promote &order);
    void begin_timeline(Timeline timeline, bool by_hand);
    void finish_promotion(Term term);
    void stands_for(Term term);
    void finish_stop();
    void rule_begins(std::uint32_t version);
    void rule_done(std::uint32_t version);
    void forget_shared_memory();
    // sessions.cpp
    void write(int session);
    void insert(int session);
    void flush_commit(int session, std::uint64_t lsn);
    void last_check(int session, std::uint64_t lsn);
    void answer(int session, WalPoint commit);
    void next_write(int session, Time delay);
    void took_step(int step);
    void read();
    bool released(std::uint64_t lsn) const;
    int flushed_by(const StandbyRule &rule, std::uint64_t lsn) const;
    void release(std::uint64_t lsn, const StandbyRule &rule);
    void release_waiters();

    Host &host_;
    bool server_alive_ = false, backends_alive_ = false;
    bool stopping_ = false, promoting_ = false;
    bool position_known_ = false;
    Timeline archive_seen_ = Timeline::none;
    Timeline foreign_ = Timeline::none; // shared memory: the primary has other WAL of that number
    Instant lease_{};                   // shared memory
    Time leased_since_ = 0;             // without a gap
    std::uint64_t inserted_ = 0;        // end of WAL in memory, a primary's
    std::uint64_t released_ = 0;        // WalSndCtl->lsn
    bool settled_ = false;              // shared memory: sessions are let in
    std::uint64_t visible_ = 0;         // what a session sees: recovered here, or released by the standbys
    std::vector<StandbyRule> rules_;    // in use; several while a change spreads
    ApplySync wanted_;
    std::uint32_t wanted_version_ = 0, begun_version_ = 0, applied_version_ = 0;
    std::optional<Rewind> rewind_;
    Position promotion_needs_;
    std::optional<Promote> held_; // by a gray failure, until this time at the latest:
    Time held_until_ = 0;
    WalPoint blocked_at_;             // on a new timeline from here, recovery reads nothing ...
    std::uint64_t blocked_until_ = 0; // ... until WAL passes this
    Receiver receiver_;
    unsigned streams_remade_ = 0; // hanging ones, by the core
    std::array<Sender, hosts_max> senders_;
    std::vector<Waiter> waiters_;
    int freeze_step_ = -1;
    Time freeze_for_ = 0;
};

} // namespace pg_ha::sim
