// SPDX-License-Identifier: PostgreSQL
//
// New sessions: a server that can do nothing for an application at this moment says so with 57P03,
// which makes libpq and the drivers built on it go on to the next host of their list.
//
// Turned away, after a short wait for better times, is who comes to
//  - a primary that is fenced or deposed: it could only refuse his reads and writes;
//  - a standby that was elected and is not open for writes yet: he would be told "read-only" and miss the
//    primary that this server is about to be;
//  - a member that an operator has fenced (member_fence.cpp); sessions that are open there already end with their next
//    statement, so that a pool makes new ones elsewhere;
//  - an old primary whose WAL nobody has compared yet, or which has diverged: he would read rows that
//    were never committed anywhere else;
//  - a standby whose data is over the age limit (read_limit.hpp); open sessions end with their next transaction.
// Every other standby takes everybody, with a primary or without: reading must stay possible when the
// cluster has no quorum.  So does a server that is no member.  After a start, config/admission.hpp decides too.
//
// A standby that has just lost its primary holds everybody until it votes for another or a primary opens, 0.5 s at most.
// Clients reconnect at once; they would find only standbys, and report an error or sleep for far longer than the failover takes.
//
// Always let in: whoever streams WAL, a server that is being rewound to this one (without it there may be no majority, and
// no lease), superusers, and members of pg_monitor, who look for the reason.  But their
// applications look for the primary by its settings, so at a fenced primary they are told what is true: this session
// is read-only.  It is so until there is a lease again.  For sessions that are open already, see fenced_session.cpp.
//
// Logical changes are rows that somebody else will keep: of a server that may have diverged nobody gets any, whoever asks.
#include "admission.hpp"

#include "config/admission.hpp"
#include "shared/member_conninfo.hpp"
#include "driver/rejoin_journal.hpp"
#include "fenced_session.hpp"
#include "shared/compat.hpp"
#include "shared/config_state.hpp"
#include "shared/control_file.hpp"
#include "shared/guc.hpp"
#include "shared/read_limit.hpp"
#include "shared/refusal.hpp"
#include "shared/sessions.hpp"
#include "shared/shmem.hpp"
#include "shared/verification.hpp"

extern "C" {
#include "access/xact.h"
#include "access/xlog.h"
#include "catalog/pg_authid.h"
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/auth.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "utils/acl.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/snapmgr.h"
#include "utils/timestamp.h"
}

namespace pg_ha {

namespace {

constexpr int wait_ms_max = 1000;
constexpr int64 lease_missed_ms = 500; // after its end: by then the others have elected, if they can
constexpr int failover_ms_max = 500;
constexpr uint64 start_ns = 2000000000;

// ---- the reasons, in the order in which they are told ----------------------------------------------------

struct Reason {
    bool (*holds)();
    const char *(*text)(const Snapshot *seen);
    int (*hint)(const Snapshot *seen); // for ereport()
};

bool is_promoting() {
    if (!RecoveryInProgress())
        return false;
    Snapshot *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    bool promoting = read_snapshot_head(seen) && strcmp(seen->role, "promoting") == 0;
    pfree(seen);
    return promoting;
}

const char *why_promoting(const Snapshot *) {
    return "this server has been elected and is not open for writes yet";
}

bool is_fenced() {
    return !lease_holds() && !RecoveryInProgress();
}

bool may_have_diverged() {
    return RecoveryInProgress() && is_unverified();
}

const char *why_may_have_diverged(const Snapshot *) {
    return "this server was a primary, and may hold rows that no other server has";
}

bool is_fenced_member() {
    return pg_atomic_read_u32(&shared->fenced) != 0 && RecoveryInProgress();
}

const char *why_fenced_member(const Snapshot *seen) {
    const bool told = seen->valid && seen->fence_reason[0] != '\0';
    return told ? psprintf("an operator has fenced this server (%s)", seen->fence_reason) : "an operator has fenced this server";
}

int hint_unfence(const Snapshot *seen) {
    if (!seen->valid || seen->primary_name[0] == '\0')
        return errhint("\"pg_hactl unfence %s\" ends the fence.", guc_node_name);
    return errhint("Connect to %s at %s. \"pg_hactl unfence %s\" ends the fence.", seen->primary_name, primary_address(seen), guc_node_name);
}

// Other members read no application's rows, and an old standby must validate a change of the configuration too.
bool is_of_member = false;

bool is_too_old() {
    return is_too_old_for_reads() && !is_of_member;
}

const char *why_too_old(const Snapshot *) {
    return "this standby has not been current within pg_ha.max_read_age";
}

constexpr Reason reasons[] = {
    {is_promoting, why_promoting, hint_primary},
    {is_fenced, why_fenced, hint_primary},
    {is_fenced_member, why_fenced_member, hint_unfence},
    {may_have_diverged, why_may_have_diverged, hint_primary},
    {is_too_old, why_too_old, hint_primary},
};

const Reason *first_reason() {
    for (const Reason &reason : reasons)
        if (reason.holds())
            return &reason;
    return nullptr;
}

bool is_open() {
    return first_reason() == nullptr;
}

// ---- who is let in read-only --------------------------------------------------------------------------------

const char *const read_only_setting = "default_transaction_read_only"; // libpq, pgjdbc and others look at it
const char *const standby_setting = "in_hot_standby";                  // so does libpq, where it looks for a primary

enum ReadOnly { never_read_only,
                to_be_read_only,
                is_read_only };
ReadOnly this_session = never_read_only;
bool setting_is_ours = false; // its role or its database has not asked for it
bool awaits_setup = false;

const char *show_in_hot_standby() {
    return this_session == is_read_only || RecoveryInProgress() ? "on" : "off";
}

// ---- the door -----------------------------------------------------------------------------------------------

bool is_member_with(const Port *port, const char *name) {
    if (!port->application_name || strcmp(port->application_name, name) != 0)
        return false;
    const Oid role = get_role_oid(port->user_name, true);
    return OidIsValid(role) && (superuser_arg(role) || has_rolreplication(role));
}

// A server that is being rewound to this one.
bool rewinds(const Port *port) {
    return is_member_with(port, rejoin_application_name);
}

// A superuser is a member of every role.
bool always_let_in(const Port *port) {
    Oid role = get_role_oid(port->user_name, true);
    return !OidIsValid(role) || is_member_of_role(role, ROLE_PG_MONITOR) || (is_fenced() && rewinds(port));
}

bool always_streams() {
    return am_walsender && !(am_db_walsender && may_have_diverged());
}

int wait_ms() {
    int64 most = shared->fence.lease_ran_out() ? Max(lease_missed_ms - shared->fence.lease_gone_ms(), 0) : wait_ms_max;
    return static_cast<int>(Min(fence_wait_ms(), most));
}

void wait_for_successor() {
    const uint64 lost = pg_atomic_read_u64(&shared->primary_lost_ns);
    const uint64 end = lost + Min(fence_wait_ms(), failover_ms_max) * UINT64CONST(1000000);
    while (pg_atomic_read_u64(&shared->primary_lost_ns) != 0 && RecoveryInProgress() && !is_fenced_member() && boot_now_ns() < end)
        nap();
}

} // namespace

// A transaction that has begun read-only may have been meant so, or be treated so by SERIALIZABLE; then the next one
// is the first that writes.  PostgreSQL finds the second setting wrong, corrects it, and tells the client.
[[gnu::hot]] void admission_lease_is_back() {
    if (this_session != is_read_only || !lease_holds() || IsInParallelMode())
        return;
    this_session = never_read_only;
    SetConfigOption(standby_setting, "on", PGC_INTERNAL, PGC_S_OVERRIDE);
    if (!setting_is_ours)
        return;
    SetConfigOption(read_only_setting, "off", PGC_USERSET, PGC_S_OVERRIDE);
    if (!IsTransactionBlock() && !(IsolationIsSerializable() && FirstSnapshotSet))
        XactReadOnly = DefaultXactReadOnly;
}

bool admission_is_open() {
    return this_session == never_read_only && is_open() && rules_are_current();
}

// A transaction that has begun within the age limit may finish. But if each of its queries takes a new snapshot, it gets only as long again.
static bool is_too_late(bool is_query) {
    const TimestampTz now = GetCurrentTimestamp();
    return is_too_old_for_reads(now - GetCurrentTransactionStartTimestamp()) ||
           (is_query && !IsolationUsesXactSnapshot() && is_too_old_for_reads(now - GetCurrentStatementStartTimestamp() + guc_max_read_age_s * USECS_PER_SEC));
}

void admission_end_if_fenced(bool is_query) {
    const bool began_too_late = is_too_old() && is_too_late(is_query);
    if (!(is_fenced_member() || began_too_late) || MyBackendType != B_BACKEND || !IsTransactionState() ||
        is_member_of_role(GetSessionUserId(), ROLE_PG_MONITOR))
        return;
    const Snapshot *seen = snapshot_head();
    pg_atomic_write_u32(&own_session_slot()->leaving_pid, MyProcPid); // so that a router moves the session
    if (began_too_late)
        ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN), errmsg("terminating connection: %s", why_too_old(seen)), hint_primary(seen)));
    ereport(FATAL, (errcode(ERRCODE_ADMIN_SHUTDOWN), errmsg("terminating connection: %s", why_fenced_member(seen)), hint_unfence(seen)));
}

void admission_install() {
    as_bool(guc_find(standby_setting))->show_hook = show_in_hot_standby;
}

// The transaction that sets up a session ends before its client is told the settings; what its role and database
// want is known by then.  With PGC_S_OVERRIDE a SET of the session's own counts more, and a rollback changes nothing.
[[gnu::hot]] void admission_at_transaction_event(XactEvent event) {
    if (!awaits_setup || event != XACT_EVENT_PRE_COMMIT)
        return;
    awaits_setup = false;
    watch_session(rewinds(MyProcPort));
    if (this_session != to_be_read_only)
        return;
    this_session = is_read_only;
    setting_is_ours = !DefaultXactReadOnly;
    if (setting_is_ours)
        SetConfigOption(read_only_setting, "on", PGC_USERSET, PGC_S_OVERRIDE);
}

void admission_at_login(Port *port, int status) {
    awaits_setup = !am_walsender;
    if (status == STATUS_OK)
        config::note_password(port);
    if (status != STATUS_OK || !shared || !shared->fence.is_armed() || always_streams())
        return;
    is_of_member = rewinds(port) || is_member_with(port, peer_application_name);
    if (rewinds(port)) {
        open_reserved_connections(); // all clients may be waiting for just this server
        hurry_checkpoint_for_rewind();
    }
    wait_for_successor();
    if (is_open())
        return;
    bool privileged = !am_db_walsender && always_let_in(port);
    if (privileged && !is_fenced())
        return;
    // A standby that has just started needs a heartbeat to learn that it is current.
    while (is_too_old() && boot_now_ns() < config::last_start_ns + start_ns)
        nap();
    Snapshot *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    bool open = wait_until(is_open, wait_ms(), seen);
    const Reason *reason = open ? nullptr : first_reason();
    if (reason && privileged)
        this_session = to_be_read_only;
    else if (reason)
        ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                        errmsg("sessions are not accepted now: %s", reason->text(seen)), detail_role(seen),
                        reason->hint(seen)));
    pfree(seen);
}

} // namespace pg_ha
