// SPDX-License-Identifier: PostgreSQL
//
// The one struct in shared memory.  Every field names its writer and its rule; there is no lock that
// could wait, so status is readable whatever else is stuck.  Wiped at every (crash) restart: zero
// must mean "fenced, gate shut, nothing known".
#pragma once

extern "C" {
#include "postgres.h"
#include "access/xlogdefs.h"
#include "port/atomics.h"
#include "storage/latch.h"
#include "storage/spin.h"
}

#include "authorizations.hpp"
#include "commit_fence.hpp"
#include "http/member_row.hpp"
#include "readiness_report.hpp"
#include "relay_mailbox.hpp"
#include "schema_report.hpp"
#include "slot_lists.hpp"
#include "versioned.hpp"
#include "wal_gate.hpp"
#include "wal_state.hpp"

#include <array>
#include <variant>

namespace pg_ha {

inline constexpr int ha_members_max = 32;
inline constexpr int ha_events_max = 1000;
inline constexpr int ha_failover_causes = 3;
inline constexpr int ha_code_bytes = 24;
inline constexpr int ha_manager_notes_max = 8;

using Text = char[ha_text_bytes];
using SyncNames = char[ha_members_max * (ha_name_bytes + 2) + 32]; // every member, quoted, after "ANY n ("

// ---- status snapshot: plain data, strings always terminated -------------------------------------

struct LinkRow {
    int16 from, to;      // index into members
    int32 rtt_us;        // -1 unknown
    int64 last_heard_ms; // -1 never
    int32 missed;
};

// What all members go by, in the units of the settings of the same names.
enum ClusterSetting { setting_lease_duration,
                      setting_heartbeat_interval,
                      setting_synchronous,
                      setting_min_sync_standbys,
                      setting_retention_size,
                      setting_retention_time,
                      cluster_settings };
constexpr int32 setting_not_set = INT32_MIN;
constexpr int32 lease_auto = -1;

inline constexpr char watermark_tranche[] = "pg_ha_watermark";

constexpr long idle_ms = 60000; // how long a worker without work sleeps: its latch wakes it

struct Snapshot {
    bool valid; // false until the node worker has written one
    char node_name[ha_name_bytes];
    char cluster_id[40]; // empty: no cluster
    uint64 system_identifier;
    char role[16];
    uint32 term;
    char primary_name[ha_name_bytes]; // empty: unknown
    char primary_host[ha_host_bytes];
    int32 primary_port;
    bool quorum, synchronous, failover_possible, configuration_in_force, paused, handing_over, order_holds;
    bool awaits_successor;
    char health[16];                  // see node/verdict.hpp
    bool takes_commits;               // the primary serves clients, and would acknowledge a commit
    bool writable;                    // ... and its sessions do not begin read-only
    char successor[ha_name_bytes];    // empty: none
    int32 settings[cluster_settings]; // of the cluster, or setting_not_set: each server goes by its own
    uint32 config_term;
    uint64 config_index;
    int32 voters, write_quorum, min_sync_standbys;
    int32 commit_zones; // that each commit is in; 0: the primary has not said where it is
    int32 silence_ms;   // so long a primary may be silent
    int64 failover_ms;  // expected write downtime if the primary's host failed now; -1: no failover is possible
    uint64 taken_ns;    // BOOTTIME of the snapshot: readers add its age to ages
    char failover_reason[ha_text_bytes];
    char reason[ha_text_bytes];
    char fence_reason[128];          // of an operator, if shared->fenced says that there is a fence
    char order_ended[ha_text_bytes]; // see OrderStatus
    char order_ahead[ha_name_bytes];
    bool hot_standby, replay_paused; // of a standby: it can be read, and replays nothing because somebody said so
    int64 replayed_at;               // TimestampTz of the newest transaction replayed; 0: none
    int32 member_count, link_count;
    MemberRow members[ha_members_max];
    LinkRow links[ha_members_max * ha_members_max];
    Text slots_at_risk;  // the primary's slots that a failover may lose
    char problems[4096]; // why the cluster is not healthy, one in each line

    // On a follower: whether its site gets WAL from the source's primary, and whether this server has that stream.
    bool is_following, site_streams, streams_from_source;
    uint64 source_lsn; // 0: unknown
};

// A SiteReport (driver/following.hpp).
struct SiteText {
    uint64 taken_ns; // BOOTTIME
    char json[ha_members_max * 2048];
};

// ---- what WAL is kept for whom ------------------------------------------------------------------

struct SlotRow {
    char name[ha_name_bytes]; // of the member; empty: it is for somebody else
    char slot_name[ha_name_bytes];
    char state[16]; // to_string(Retention)
    uint64 lsn;     // 0: nothing is kept
    uint64 bytes, limit_bytes;
    uint64 away_since_ns; // BOOTTIME; 0: it is here
    bool is_at_risk, is_lost;
    char reason[ha_text_bytes];
};

// The head is the time limit for a member that is away, in seconds; -1: none.
using SlotTable = ListOf<int32, SlotRow>;

struct EventRow {
    uint64 number; // 1, 2, ... over all starts; 0: slot unused
    int64 at;      // TimestampTz
    char code[ha_code_bytes];
    char from_role[16], to_role[16];
    uint32 term, timeline;
    uint64 lsn;
    char old_primary[ha_name_bytes], new_primary[ha_name_bytes]; // of another primary only; empty: none, or another event
    int64 length_ms;                                             // without a primary; -1 unknown
    char at_risk[ha_text_bytes];                                 // see Change
    char reason[ha_text_bytes];
    char cause[ha_code_bytes]; // to_string(LossCause)
};

struct ManagerNote {
    char code[ha_code_bytes];
    char text[ha_text_bytes];
};

// ---- health ------------------------------------------------------------------------------------

inline constexpr int ha_checks_max = 12;
inline constexpr int ha_wal_stall_row = 1;

struct HealthRow {
    char name[32];
    double value;      // NAN: does not apply here
    char problem[160]; // empty: none
    char hint[160];    // with a problem only
};

struct WitnessCertificate {
    char name[ha_name_bytes];
    int64 renew_s, end_s;
};

struct HealthTable {
    uint64 taken_ns; // BOOTTIME
    HealthRow rows[ha_checks_max];
};

struct MeasuredResources {
    uint64 taken_ns; // BOOTTIME
    ResourceReport report;
};

// ---- why no WAL comes --------------------------------------------------------------------------------

struct StreamError {
    uint32 upstream; // version of the connection that it ended, or that was refused
    char text[ha_text_bytes];
};

// ---- members that are being rewound or cloned ------------------------------------------------------

inline constexpr int rejoin_rows_max = 4;

struct RejoinRow {
    uint64 member;
    uint32 percent, total_mb, clone;
};

struct RejoinTable {
    int32 count;
    RejoinRow rows[rejoin_rows_max];
};

// ---- probes ------------------------------------------------------------------------------------

struct LoginNames {
    char role[NAMEDATALEN];
    char database[NAMEDATALEN]; // empty for physical replication
};

struct ProbeSource {
    uint32 length;    // 0: the probe has no connection
    char address[28]; // a sockaddr_in or a sockaddr_in6
};

// The manager worker writes the job while no scanner runs, and the scanner writes the rest.
struct ScannerJob {
    Oid database;
    bool is_trial;
    pg_atomic_uint32 pid;         // 0: no scanner runs
    volatile bool reads_catalogs; // it may hold a snapshot, a lock or a buffer pin
    volatile bool is_interrupted; // the node worker has ended it for the sake of WAL replay
    uint64 cpu_ns;                // 0: it has not finished

    // What a scan has found, or what a trial shall try (probes/requirements.hpp).
    std::array<char, 256 * 1024> list;
    bool is_cut_short; // the list lacks some requirement
};

// Databases share these bits, so a change in one may cause a needless scan of another.
inline uint64 database_bit(Oid database) { return UINT64CONST(1) << (database % 64); }

// ---- what operators ask -------------------------------------------------------------------------

// A text in a command, always terminated.
template <std::size_t size> struct CommandText {
    CommandText(const char *text) { strlcpy(bytes, text ? text : "", size); }
    char bytes[size];
};
using MemberName = CommandText<ha_name_bytes>;

namespace mailbox {
struct Bootstrap {};
struct Failover {
    bool accepts_loss; // false: only report the possible data loss
};
struct Stand {};
struct Switchover {
    MemberName target; // empty: the primary chooses
};
struct RelayedSwitchover { // of a standby, which asks the primary
    MemberName target;
    bool ends_lock_holders;
};
struct Successor { // reports what a Switchover would do
    MemberName target;
};
struct Pause {
    bool paused;
};
struct Removal {
    MemberName member;
};
struct Setting {
    ClusterSetting setting;
    int32 value;
};
struct Fence {
    MemberName member;
    CommandText<ha_text_bytes> reason;
};
struct Unfence {
    MemberName member;
};
struct Rejoin {
    bool accepts_loss; // false: only report whether it would be refused
};
struct Reinit {};
} // namespace mailbox

using Ask = std::variant<mailbox::Bootstrap, mailbox::Failover, mailbox::Stand, mailbox::Switchover, mailbox::Successor, mailbox::Pause, mailbox::Removal,
                         mailbox::Setting, mailbox::Fence, mailbox::Unfence, mailbox::Rejoin, mailbox::Reinit, mailbox::RelayedSwitchover>;
static_assert(std::is_trivially_copyable_v<Ask>, "it is copied between processes, and ereport() may jump over it");

enum class Said : uint32 { pending = 0,
                           begun = 1, // of ha_bootstrap(): done
                           refused = 2,
                           priced = 3 };

// One session at a time has a request here.  As long as it stands there, the session may take it back, and nothing has
// happened then.  Once the node worker has taken it, the answer follows at once.
struct OperatorDesk {
    pg_atomic_uint32 busy, numbers; // Writer: sessions
    pg_atomic_uint32 request;       // its sequence number.  Writer: the session, after the command; 0: whoever takes it, in one exchange
    pg_atomic_uint32 answered;      // the request that was answered last.  Writer: node worker, after the answer
    Ask command;                    // Writer: the session, only while `request` is 0
    Said said;
    char detail[ha_text_bytes];
    char text[1024];
};

// ---- the struct -----------------------------------------------------------------------------------

struct Shared {
    CommitFence fence;

    // 1: this standby went down as a primary, or has WAL that its primary does not have, and nobody may read
    // here before that is settled.  Writer: postmaster before recovery, then node worker (verification.cpp).
    // Reader: backends, which let no ordinary session in meanwhile.
    pg_atomic_uint32 unverified;

    // 1: an operator has fenced this member, which is not the primary.  Writer: postmaster before recovery, then node
    // worker.  Reader: backends, as above.
    pg_atomic_uint32 fenced;

    // Until when this standby's data is within the age limit (BOOTTIME).  Writer: node worker.  Readers: read_limit.hpp.
    pg_atomic_uint64 reads_until_ns;

    // When this standby has lost its primary (BOOTTIME); 0: it follows one, has voted for another, or never had one.
    // Writer: node worker.  Reader: backends, which hold new sessions for a moment.
    pg_atomic_uint64 primary_lost_ns;

    // Commits by sessions that asked for less than the quorum.  Writer: every backend.
    pg_atomic_uint64 unprotected_commits;
    // Commits and statements that the fence refused, or left without an answer, and no event has told yet.  Writers:
    // every backend, and the node worker, which takes them.
    pg_atomic_uint64 refused_commits;

    // 1: this server is a follower, which is fenced like a member but has no cluster yet.  Writer: postmaster before
    // recovery, then node worker.
    pg_atomic_uint32 is_follower;
    Versioned<SiteText> following; // Writer: node worker

    WalGate gate;
    // This member was elected for this timeline, and has asked PostgreSQL to begin it; 0: never.  Writer: node worker.
    // Reader: startup process.
    pg_atomic_uint32 won_timeline;

    // -- what the walreceiver reports of its stream.
    // Writer: walreceiver, then sets the node worker's latch.  Reader: node worker compares with what it saw.
    pg_atomic_uint32 streams_failed;   // ended by error or refused connection
    pg_atomic_uint32 streams_finished; // ended by end of COPY (walrcv_receive returned -1)
    pg_atomic_uint32 foreign_timeline; // own timeline that the primary has with other WAL; 0: none was found
    pg_atomic_uint32 stream_pieces;    // that have come from the primary
    // Since when the walreceiver waits for a word from the primary that must come if all is well (BOOTTIME); 0: none
    // has to.  Writer: walreceiver.
    pg_atomic_uint64 stream_silent_since_ns;
    // 1: WAL flows through its connection.  Writer: walreceiver.
    pg_atomic_uint32 stream_active;
    // How many times in a row the primary had no more of the WAL that the stream should begin with.  Writer:
    // walreceiver; node worker, 0 when another primary is to be followed.
    pg_atomic_uint32 stream_lacks_wal;
    // 1: a stream has come from the start of a segment up to where replay is.  Writer and reader: walreceiver.
    pg_atomic_uint32 segment_rewritten;
    // What ended the last walreceiver.  Writer: walreceiver.  Reader: node worker.
    Versioned<StreamError> stream_error;

    // -- the watermark and what recovery can read. All access is by watermark.hpp.
    slock_t wal_state_lock;
    WalState wal_state;
    uint64 watermark_writeback_ns; // both under the LWLock of watermark_tranche
    bool watermark_write_failed;
    // 1: a promotion was triggered, and replay has ended before the position that won the votes.
    // Writer: startup process. Reader: node worker.
    pg_atomic_uint32 replay_fell_short;
    // A timeline that recovery may have chosen as its target, and that the primary's history lacks; 0: none.
    // Writer: walreceiver. Reader: node worker.
    pg_atomic_uint32 abandoned_target;
    // The tablespace directory that replay waits for, as a sentence, and the limits that it waits for, as RecoveryParameters.
    // Writer: startup process. Reader: node worker.
    Versioned<Text> replay_waits_for;
    Versioned<std::array<uint32, 5>> replay_needs_limits;

    pg_atomic_uint64 replayed_checkpoint_redo, replayed_checkpoint_end; // see control_file.hpp.  Writer: startup process

    // -- restores from the WAL archive, which the walreceiver runs.
    // 1: this standby has all that the archive could give it. Writer: node worker.
    pg_atomic_uint32 archive_unneeded;
    // The node worker raises `asked` before a promotion. The walreceiver copies it when the archive has no more,
    // the node worker when the promotion is over.
    pg_atomic_uint32 archive_asked, archive_answered;
    // The walreceiver that has restored a segment, or appended relayed WAL, and exits; the next one writes 0.
    pg_atomic_uint32 restored_by;
    // Since when restore_command runs (BOOTTIME); 0: it does not. Writer: walreceiver.
    pg_atomic_uint64 restoring_since_ns;

    RelayMailbox relay;

    // -- node worker's latch.  Writer: node worker at start and exit (null).  Others: SetLatch only.
    Latch *volatile node_latch;
    Latch *volatile manager_latch;
    Latch *volatile events_latch;
    volatile int node_pid;

    // -- synchronous_standby_names wanted.  Writer: node worker.  Readers: all who read the settings, and the manager
    // worker, which answers by copying the version into sync_done when it is in effect.
    Versioned<SyncNames> sync_wanted;
    pg_atomic_uint32 sync_done;

    OperatorDesk desk;
    AuthorizationBoard authorizations;

    // -- rejoins.  Writer: manager worker.  Reader: node worker, which says whether there is anything to look for: 1 while
    // a data member is not heard.
    Versioned<RejoinTable> rejoins;
    pg_atomic_uint32 members_away;

    // -- slots.  Writer: manager worker.
    VersionedList<int32, SlotRow> slots;
    Versioned<Text> slots_alarm; // what keeps this server from keeping WAL; empty: nothing
    // Outside::archived.  Writer: postmaster before recovery, then manager worker while the server is writable.  Reader:
    // node worker.  Each of the two alone is true with an older value of the other: what was archived stays so.
    pg_atomic_uint32 archived_timeline;
    pg_atomic_uint64 archived_lsn;
    SlotExchange slot_exchange;
    // 1: the slots here are from when the server was a primary.  Writer: postmaster before recovery, then manager worker,
    // 0 once it has dealt with them.  A mark keeps it over restarts.
    pg_atomic_uint32 slots_of_primary;
    // What the manager worker wants in ha_events: a ring.  Writer of `written` and the notes: manager
    // worker, which then sets node_latch; of `taken`: node worker.
    pg_atomic_uint32 manager_notes_written, manager_notes_taken;
    ManagerNote manager_notes[ha_manager_notes_max];

    // The newest timeline that the WAL archive has a history of, if it is newer than this server's term; 0: none.
    // Writer: manager worker (archive_watch.cpp).
    pg_atomic_uint32 taken_timeline;

    // -- snapshot.  Writer: node worker.  Readers: read_snapshot().
    Versioned<Snapshot> snapshot;

    // When the certificate that this member shows should be renewed, and when it ends, in seconds since 1970; 0: it has
    // none.  Writer: node worker.  Reader: events worker.
    pg_atomic_uint64 certificate_renew_s, certificate_end_s;
    // The same for the witness whose certificate ends first, because a witness has no metrics of its own.
    Versioned<WitnessCertificate> witness_certificate;

    // -- health.  Writer: events worker.  Readers: read_health().
    Versioned<HealthTable> health;
    Versioned<MeasuredResources> resources; // read by own_resources()

    // -- damage. All access is by damage.hpp.
    pg_atomic_uint32 damage_state;
    char damage[100];
    pg_atomic_uint32 login_state;
    Versioned<LoginNames> failed_login; // Writer: the process that takes login_state out of its initial value

    // -- probes.
    // Where the postmaster probe connects from. Writer: its thread in the node worker. Readers: new backends.
    Versioned<ProbeSource> probe_source;
    // The database_bit() of each database that needs a catalog scan. Writers: sessions and the startup process; the
    // manager worker clears it.
    pg_atomic_uint64 databases_changed;
    // The same for DDL that has changed only dependencies, whose scan may wait longer.
    pg_atomic_uint64 dependencies_changed;
    ScannerJob scanner;
    // The newest trial. Writer: the scanner. Reader: node worker.
    Versioned<SchemaReport> schema;
    // A trial must start after this time (BOOTTIME). Writer: node worker. Reader: manager worker.
    pg_atomic_uint64 trial_wanted_ns;
    // When the schema check was last idle or advancing (BOOTTIME); 0: it is late. Writer: manager worker. Reader: node worker.
    pg_atomic_uint64 schema_advanced_ns;

    // -- readiness.  Writer: the readiness worker, or the manager worker while there is none.  Reader: node worker.
    Versioned<ReadinessReport> readiness;
    // As schema_advanced_ns.
    pg_atomic_uint64 readiness_advanced_ns;
    // When a router with the router key has last got this member's status (BOOTTIME); 0: never.  Writers: status streams.
    pg_atomic_uint64 router_seen_ns;
    // 1: the primary acknowledges commits that do not wait for the write quorum.  Writer: node worker.
    pg_atomic_uint32 weak_commits;

    // 1: the coming crash restart is deliberate.  Writer: node worker, just before it exits.  Readers: backends, at SIGQUIT.
    pg_atomic_uint32 planned_restart;

    // -- events: ring, writer: node worker; slot number written 0, then row, then number.  It begins with those of
    // earlier starts, from the postmaster.
    pg_atomic_uint64 events_written;
    pg_atomic_uint64 events_kept; // the last one that is in the file.  Writer: postmaster, then events worker
    pg_atomic_uint64 promotions;  // events that made this server the primary.  Writer: node worker
    // Failovers that this server has seen, by cause, and how long the newest left it without a primary.  Writer: node worker
    pg_atomic_uint64 failovers[ha_failover_causes], last_failover_ms;
    // Commits that the write quorum has confirmed, and how long they took in all.  Writer: every backend, so they lie far from
    // what it reads.
    pg_atomic_uint64 confirmed_commits, confirmed_commits_ns;
    pg_atomic_uint64 last_look_ns; // the latest turn that a session has taken in nap().  Writer: each session
    EventRow events[ha_events_max];
};

extern Shared *shared; // null when not preloaded, or with pg_ha.mode = observe

inline bool is_follower() { return shared != nullptr && pg_atomic_read_u32(&shared->is_follower) != 0; }

// For one of the workers' latches above, which is null while that worker does not run.
inline void wake_latch(Latch *latch) {
    if (latch != nullptr)
        SetLatch(latch);
}

// shmem.cpp
// For hooks.cpp.
void request_shared();
void create_shared();

void sleep_on_latch(long ms);   // a wake-up ends it early; may raise (interrupts)
void require_library();         // raises an ERROR if there is no `shared`
void make_readable(char *text); // bytes that are no character in this database's encoding become question marks
// Copies of what others write, with readable texts.  False: none was ever written, or the writer is stuck.
// The snapshot is then not `valid`.
bool read_snapshot(Snapshot *out);
bool read_snapshot_head(Snapshot *out);                     // all but members and links: for those who wait
const Snapshot *snapshot_head();                            // the same in palloc'd memory, for the texts of an error
SlotTable read_slots();                                     // may throw
bool post_manager_note(const char *code, const char *text); // manager worker only; false: no room
void remind_postmaster();                                   // that a worker is missing
bool take_manager_note(ManagerNote *out);                   // node worker only
bool lease_holds();                                         // also true while the fence is not armed
uint64 lease_looked_ns();                                   // BOOTTIME when this process last compared it
XLogRecPtr flushed_by_quorum();                             // up to there, if standbys are wanted
bool quorum_has(XLogRecPtr end);                            // all WAL up to there is flushed by it, or none is wanted

} // namespace pg_ha
