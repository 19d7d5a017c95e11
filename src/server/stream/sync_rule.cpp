// SPDX-License-Identifier: PostgreSQL
//
// When is a changed synchronous_standby_names in effect?  A configuration record may rest on it only
// when no commit can be released by the old value any more.  PostgreSQL does not say, so this file
// makes the processes say it.
//
// Who uses the value (syncrep.c, version 15):
//  - A committing backend waits if a flag in shared memory says that standbys are defined; its own copy of
//    the setting does not matter.  PostgreSQL leaves that flag to the checkpointer, which reads no settings
//    while it writes a checkpoint in a hurry or flushes files: on a slow disk, commits would wait that long
//    for a standby that is gone.  So it is set here, by the same function.
//  - A walsender releases waiters by its own copy, and only if its own priority is not 0; other
//    walsenders count it by its priority in shared memory.  So: every walsender with a priority must
//    have assigned the value, and be named in it.
//
// How a walsender reports: the setting's assign hook is wrapped, and stores a hash of the new value
// with the time.  In 15 that hook also replaces the rule by which the process releases waiters; the
// priority follows a moment later in the same step, hence "and be named in it".
//
// Why none is missed: the manager writes the file, then signals the postmaster and, itself, every
// walsender registered here.  A walsender registers while it authenticates, and at that moment is told
// to read the file again before its first command.  So it either registered before the file was
// written and is signalled, or it reads the new file.  A signalled walsender reads the file before it
// looks at the next reply of its standby (WalSndLoop), or before it starts to stream.
//
// The value itself is in no file.  postgresql.auto.conf says that the setting is empty, and the wrapped check hook puts
// in what the node worker wants.  So a restored backup, and a server without this library, waits for nobody; and a
// value that somebody writes into a file is not taken: an emptied or weakened list would acknowledge commits that the
// quorum does not have.
//
// Why the checkpointer does not tell backends the value before again: what it reads after shared memory holds the new
// one is the new one.  It could only be in the middle of reading the one before.  So backends are told, and that is
// believed, only once the checkpointer was seen at something else since then: in a wait that does not occur while
// settings are read.
//
// What must not happen here: raising, or waiting for more than the moment in which the node worker writes a value.  The
// hooks run in every process, the postmaster included.
#include "sync_rule.hpp"

#include "shared/compat.hpp"
#include "shared/guc.hpp"
#include "namesake.hpp"
#include "shared/shmem.hpp"

extern "C" {
#include "access/parallel.h"
#include "common/hashfn.h"
#undef ENABLE_GSS // libpq/auth.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/auth.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "storage/ipc.h"
#include "storage/lwlock.h"
#include "storage/proc.h"
#include "storage/shmem.h"
#include "storage/spin.h"
#include "utils/guc.h"
#include "utils/guc_tables.h"
#include "utils/wait_event.h"
}

#include <csignal>

namespace pg_ha {

namespace {

// One per backend id; used by walsenders.  Writer: the walsender; pid last at start, first at exit.
struct Report {
    pg_atomic_uint32 pid;
    pg_atomic_uint32 named; // 1: the value names this walsender's standby
    pg_atomic_uint64 value_hash;
    pg_atomic_uint64 assigned_ns; // 0: nothing assigned yet, it lives on what it inherited
    pg_atomic_uint64 replaced_ns; // when its successor first told it to exit, which writes this; 0: never
    char name[NAMEDATALEN];       // application_name of its connection
};

Report *reports = nullptr;
Report *my_report = nullptr;

GucStringAssignHook earlier_assign_hook = nullptr;
GucStringCheckHook earlier_check_hook = nullptr;
bool last_foreign = false; // what this process read last was not written by us

Size reports_size() {
    return mul_size(MaxBackends, sizeof(Report));
}

uint64 hash_of(const char *value) {
    if (!value)
        value = "";
    return hash_bytes_extended(reinterpret_cast<const unsigned char *>(value), static_cast<int>(strlen(value)), 0);
}

// The same comparison by which the walsender will set its priority.
bool names_this_standby(const SyncRepConfigData *config) {
    if (!config || !application_name)
        return false;
    const char *name = config->member_names;
    for (int i = 0; i < config->nmembers; i++, name += strlen(name) + 1)
        if (pg_strcasecmp(name, application_name) == 0 || strcmp(name, "*") == 0)
            return true;
    return false;
}

// Not at a server's start: there is no lease yet, and none before a value is in effect.  And not in the process of
// logging_collector: it reads the settings, too, but has let go of shared memory.
bool is_managed() {
    return MyBackendType != B_LOGGER && shared && shared->fence.is_armed() &&
           shared->sync_wanted.version() != 0;
}

bool check(char **value, void **extra, GucSource source) {
    // A parallel worker gets its leader's value.
    if (!is_managed() || IsParallelWorker())
        return earlier_check_hook(value, extra, source);
    SyncNames wanted;
    const bool known = shared->sync_wanted.read(&wanted) != 0; // or it is being written, and readers will be signalled when it is
    last_foreign = !known || (*value && **value != '\0');
    if (last_foreign && (!known || strcmp(*value, wanted) != 0)) {
        GUC_check_errdetail("synchronous_standby_names is managed by pg_ha, which has recorded another value.");
        GUC_check_errhint("Remove it from the configuration files. pg_ha.synchronous chooses between synchronous and "
                          "asynchronous commits.");
        return false;
    }
    char *copy = guc_strdup(LOG, wanted);
    if (!copy)
        return false;
    guc_free(*value);
    *value = copy;
    return earlier_check_hook(value, extra, source);
}

// What a reload of the postmaster says of a changed setting is what the file holds: nothing, here.
constexpr const char *changed_message = "parameter \"%s\" changed to \"%s\"";

void assign(const char *value, void *extra) {
    if (!IsUnderPostmaster && is_managed() && strcmp(SyncRepStandbyNames, value) != 0)
        ereport(LOG, (errmsg("pg_ha: synchronous_standby_names is \"%s\" now", value)));
    earlier_assign_hook(value, extra);
    if (!my_report)
        return;
    pg_atomic_write_u32(&my_report->named, names_this_standby(static_cast<SyncRepConfigData *>(extra)) ? 1 : 0);
    pg_atomic_write_u64(&my_report->value_hash, hash_of(value));
    pg_write_barrier();
    pg_atomic_write_u64(&my_report->assigned_ns, boot_now_ns());
    wake_latch(shared ? shared->manager_latch : nullptr);
}

void unregister(int, Datum) {
    pg_atomic_write_u32(&my_report->pid, 0);
    my_report = nullptr;
}

Report *find_report(int pid) {
    for (int i = 0; i < MaxBackends; i++)
        if (pg_atomic_read_u32(&reports[i].pid) == static_cast<uint32>(pid))
            return &reports[i];
    return nullptr;
}

bool has_assigned(int pid, uint64 hash, uint64 since) {
    const Report *report = find_report(pid);
    if (!report || pg_atomic_read_u64(const_cast<pg_atomic_uint64 *>(&report->assigned_ns)) <= since)
        return false;
    pg_read_barrier();
    return pg_atomic_read_u64(const_cast<pg_atomic_uint64 *>(&report->value_hash)) == hash &&
           pg_atomic_read_u32(const_cast<pg_atomic_uint32 *>(&report->named)) == 1;
}

// Asleep, busy with files, or waiting for a command that may hang: not between reading a setting and passing it on
// (HandleCheckpointerInterrupts).
bool checkpointer_does_something_else() {
    const PGPROC *checkpointer = checkpointer_process();
    if (!checkpointer)
        return false;
    const uint32 event = *static_cast<const volatile uint32 *>(&checkpointer->wait_event_info);
    const uint32 kind = event & 0xFF000000U;
    return kind == PG_WAIT_ACTIVITY || kind == PG_WAIT_TIMEOUT || event == WAIT_EVENT_ARCHIVE_CLEANUP_COMMAND ||
           (kind == PG_WAIT_IO && event != WAIT_EVENT_WAL_SYNC_METHOD_ASSIGN); // that one is in the middle of it
}

} // namespace

void sync_rule_install() {
    config_string *setting = as_text(guc_find("synchronous_standby_names"));
    earlier_assign_hook = setting->assign_hook;
    setting->assign_hook = assign;
    earlier_check_hook = setting->check_hook;
    setting->check_hook = check;
}

void sync_rule_request_memory() {
    RequestAddinShmemSpace(reports_size());
}

void sync_rule_create_memory() {
    bool found = false;
    reports = static_cast<Report *>(ShmemInitStruct("pg_ha synchronous_standby_names", reports_size(), &found));
    if (!found)
        memset(static_cast<void *>(reports), 0, reports_size());
}

void sync_rule_filter_log(ErrorData *error) {
    // Shared memory last: the postmaster logs also while it has none, and reloads only when it has.
    if (!IsUnderPostmaster && error->message_id && strcmp(error->message_id, changed_message) == 0 &&
        strstr(error->message, "\"synchronous_standby_names\"") && is_managed())
        error->output_to_server = false;
}

void sync_rule_at_login(Port *port, int status) {
    if (!am_walsender || !reports || my_report)
        return;
    my_report = &reports[backend_index()];
    pg_atomic_write_u32(&my_report->named, 0);
    pg_atomic_write_u64(&my_report->value_hash, 0);
    pg_atomic_write_u64(&my_report->assigned_ns, 0);
    pg_atomic_write_u64(&my_report->replaced_ns, 0);
    strlcpy(my_report->name, port->application_name ? port->application_name : "", sizeof(my_report->name));
    pg_write_barrier();
    pg_atomic_write_u32(&my_report->pid, static_cast<uint32>(MyProcPid));
    on_shmem_exit(unregister, 0);
    pg_memory_barrier(); // registered before the file is read
    ConfigReloadPending = true;
    const bool is_member = status == STATUS_OK && my_report->name[0] != '\0' && replace_namesake(my_report->name);
    // With this timeout of PostgreSQL 19, a fast shutdown could end before any successor has the last commits.
    if (is_member && shared->fence.is_armed() && find_setting("wal_sender_shutdown_timeout") != nullptr)
        SetConfigOption("wal_sender_shutdown_timeout", "-1", PGC_USERSET, PGC_S_OVERRIDE);
}

bool sync_rule_walsender_is(int pid, const char *name) {
    const Report *report = find_report(pid);
    return report && pg_strcasecmp(report->name, name) == 0;
}

uint64 sync_rule_note_replaced(int pid, uint64 now) {
    Report *report = find_report(pid);
    uint64 first = 0;
    return !report || pg_atomic_compare_exchange_u64(&report->replaced_ns, &first, now) ? now : first;
}

bool sync_rule_foreign() {
    return last_foreign;
}

void sync_rule_signal_walsenders() {
    for (int i = 0; i < MaxBackends; i++) {
        int pid = static_cast<int>(pg_atomic_read_u32(&reports[i].pid));
        if (pid != 0)
            kill(pid, SIGHUP); // gone meanwhile: nothing to tell it
    }
}

bool sync_rule_tell_backends() {
    if (!checkpointer_does_something_else())
        return false;
    pg_read_barrier();
    SyncRepUpdateSyncStandbysDefined(); // by the value that this process has; if it is empty, all who wait are released
    return true;
}

bool sync_rule_in_effect(const char *value, uint64 since, int *waiting_for) {
    uint64 hash = hash_of(value);
    bool in_effect = true;
    LWLockAcquire(SyncRepLock, LW_SHARED);
    for (int i = 0; i < max_wal_senders && in_effect; i++) {
        WalSnd *walsender = &WalSndCtl->walsnds[i];
        SpinLockAcquire(&walsender->mutex);
        int pid = walsender->pid;
        SpinLockRelease(&walsender->mutex);
        if (pid == 0 || walsender->sync_standby_priority == 0 || has_assigned(pid, hash, since))
            continue;
        *waiting_for = pid;
        in_effect = false;
    }
    LWLockRelease(SyncRepLock);
    return in_effect;
}

} // namespace pg_ha
