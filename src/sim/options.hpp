// SPDX-License-Identifier: PostgreSQL
//
// What a seed is made of: size and timing of the cluster, quality of network and disks, and which
// faults come how often.  Each seed draws its own mix ("swarm"), so that some seeds are nearly calm
// and others have one kind of trouble only: bugs hide from an average of everything.
#pragma once

#include "random.hpp"
#include "scheduler.hpp"

#include "core/planted.hpp"

#include <algorithm>
#include <array>
#include <string>

namespace pg_ha::sim {

inline constexpr int hosts_max = 8;

enum class Fault : std::uint8_t {
    kill_all,        // kill -9 of every process; the kernel answers
    kill_postmaster, // the node worker lives long enough to resign
    kill_orphans,    // postmaster and worker die, backends run on for a while
    power_off,       // nothing answers any more
    clean_stop,
    immediate_stop,
    crash_restart, // one backend dies: PostgreSQL restarts all its processes in place
    freeze,        // the whole machine stands still
    worker_pause,  // only the node worker stands still
    partition,     // two groups
    isolate,       // one host alone
    one_way,       // one direction of one link
    graph,         // any set of directed links
    flap,          // a connection breaks and comes back
    slow_link,
    stream_cut, // WAL stops between two hosts, or between one and all others, while their workers talk on
    state_loss, // the state directory is gone: a new identity
    slow_flush, // the WAL's disk stalls
    disk_full,  // no save succeeds for a while
    state_torn, // power off; the newest save is lost, or the whole state file
    // An older copy is put back: of the state directory, of the data directory (with the loss of flushed WAL),
    // or of both, as a snapshot of the machine holds them.
    state_put_back,
    data_put_back,
    machine_put_back,
    hand_promotion,  // pg_ctl promote
    memory_put_back, // as machine_put_back, and its processes go on as they were
    wal_damaged,     // a bad byte in recent WAL
    wal_truncated,   // the same, often with a power cut of that server
    wal_missing,     // a whole segment
    archive_damaged,
    archive_hangs,
    gray, // the worker runs, but the server is slow, serves no clients or cannot be promoted
};
inline constexpr int fault_count = static_cast<int>(Fault::gray) + 1;
const char *to_string(Fault fault);

// Defects of the fakes, switched on one at a time (plants.hpp): each must make a checker fire, or the
// checkers are blind.
enum class Sabotage : std::uint8_t {
    none,
    gate_stays_open,           // the walreceiver goes on flushing and acknowledging after close_gate()
    votes_forgotten,           // saved votes are gone after a restart
    lost_state_keeps_identity, // a server whose state directory is gone starts as who it was
    lease_ignored,             // backends commit without looking at the lease
    lease_not_rechecked,       // ... look at the beginning, but not after the wait for the standbys
    half_rewound_opens,        // a server whose rewind was cut off starts as it lies there
    stale_position,            // a restarted standby claims to know its position before it has read its WAL
    waiters_released,          // commits are acknowledged without waiting for a standby
    released_on_demotion,      // ... those that still wait when their server lost its term
    never_heals,               // partitions outlive the end of the faults
    saves_in_a_row,            // what a node saves every few minutes takes as long as four saves
    blocked_replay_promotes,   // a standby whose recovery waits at a segment's first page stands, and opens where replay is
    rejoining_voter_vouches,   // the vote of a member that is being rewound counts toward the sync set for any candidate
};

struct Options {
    std::uint64_t seed = 0;
    Sabotage sabotage = Sabotage::none;
    Bug bug = Bug::none; // in the core or driver; sim_planted only
    bool judged = true;  // by the checkers; otherwise it goes on whatever happens

    int hosts = 3;
    int witnesses = 0;       // of these, the last: they vote and have no data
    bool ready_made = false; // start from a configuration in which everybody votes
    bool synchronous = true;
    std::uint32_t first_timeline = 1;
    Time lease = second;
    Time heartbeat = 200 * millisecond;
    std::uint64_t max_lag = 16 << 20;
    int min_sync_standbys = 0;  // or by_members
    Time copies_every = 0;      // one that was restored elsewhere puts the next timeline into the cluster's WAL archive; 0: none
    Time commands_every = 0;    // switchover, pause, removal by operators; 0: none
    Time reloads_every = 0;     // an operator changes a priority for a while; 0: none
    Time wishes_every = 0;      // an operator changes for a while whether a server only reads; 0: none
    Time fences_every = 0;      // an operator fences a member, or ends that; 0: none
    Time force_every = 0;       // an operator makes somebody the primary, whatever is lost; 0: none
    Time settings_every = 0;    // an operator changes the settings of the cluster; 0: none
    Time learns_for = 0;        // before a primary asks for shorter promises; 0: it never does
    int other_mode = -1;        // whose own settings say the opposite of `synchronous`
    Time patience = 2 * second; // with a standby that does not stream
    bool all_seeds = true;      // pg_ha.peers names everybody; otherwise only the first two
    bool through_codec = false; // every message goes through bytes
    bool upgrades = false;      // a restarted server may be of a newer version, with fields that others do not know
    bool keeps_role = false;    // at some of its clean stops, a primary asks the standbys to wait for it

    std::array<std::int64_t, hosts_max> clock_offset{};
    std::array<std::int64_t, hosts_max> clock_ppm{}; // rate error
    bool clocks_stop = false;                        // while a machine stands still (synchronous mode only: elsewhere the lease is the fence)
    std::array<int, hosts_max> priority{};
    std::array<bool, hosts_max> reads_only{}; // with priority 0
    std::array<char, hosts_max> zone{};       // 0: none

    Time delay = millisecond; // one way
    Time jitter = millisecond;
    Time far = 0;                  // one way more, between the two regions that every other host is in
    double spike_chance = 0;       // a message that takes much longer
    double loss = 0;               // per message: the connection breaks
    double doubled = 0;            // a message arrives once more, up to two heartbeats later
    double reordered = 0;          // a message arrives up to a heartbeat later than those sent after it
    Time wake = 100 * microsecond; // from an event to the worker's step
    double late_chance = 0;        // a busy machine: the worker's step comes much later

    Time flush = millisecond; // WAL on disk
    Time promote = 20 * millisecond;
    double promote_fails = 0;
    double other_number = 0; // a promotion ends on a later timeline than that of its term
    Time apply_sync = 5 * millisecond;
    Time reconnect = 50 * millisecond; // walreceiver's next attempt
    Time replay = 100 * millisecond;   // start until the local WAL is used up
    std::uint64_t chunk = 1 << 20;     // WAL sent at once
    bool long_records = false;         // a standby gives up a record of which it has only a part
    bool damage_anywhere = false;      // also where no election can be won afterwards
    bool votes_during_rewind = true;   // the Spin model has neither this ...
    bool relays_wal = true;            // ... nor this
    bool has_archive = false;          // members restore lost WAL from it
    double save_fails = 0;
    double save_crashes = 0; // the process dies in the middle of a save
    double save_stalls = 0;
    bool promotions_stall = false; // some take so long that the winner resigns, and PostgreSQL opens afterwards
    Time slow_flush = 0;           // of every flush at the end of the seed; with it, some saves take several leases before

    int sessions = 2;
    Time think = 20 * millisecond;
    std::uint64_t record_bytes = 8000;
    double cancel_chance = 0; // a client cancels its wait for the standbys

    Time fault_phase = 30 * second;
    Time calm = 0;                               // for which nothing may happen in the end, ...
    Time calm_save = 0;                          // ... and how long a save takes meanwhile
    std::array<Time, fault_count> fault_every{}; // mean time between; 0: never
    double hits_primary = 0.5;

    Time standby_timeout() const { return std::max(patience, 5 * heartbeat); }
    // A standby's loss or return is noticed; then the steps of the record, each with a save that may fail and settings that spread.
    Time time_for_steps() const { return 3 * standby_timeout() + 4 * lease; }
};

// Of each hundred seeds from here on, the last 30 have Options::keeps_role. No earlier regression seed is among them.
inline constexpr std::uint64_t first_seed_that_keeps_role = 6500070;

// These have Options::slow_flush: all seeds of the eighth million, and 46 of each thousand elsewhere. No earlier regression seed is among them.
constexpr bool has_slow_disks(std::uint64_t seed) { return seed / 1000000 == 7 || (seed % 1000 >= 753 && seed % 1000 < 799); }

Options draw_options(std::uint64_t seed);
std::string describe(const Options &options);

} // namespace pg_ha::sim
