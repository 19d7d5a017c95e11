// SPDX-License-Identifier: PostgreSQL
//
// The start gate: no member wakes up as a second primary, whoever starts it (design, promise 3), and
// none goes on as primary after a crash restart: its peers were told that it is gone, and what it
// wrote as primary after crash recovery nobody else would have.
//
// A data directory that belongs to a member (standing.cpp) comes up as a standby, which
// holds until it is elected.  The one exception is a cluster whose only voter is this very server:
// nobody else can have been elected meanwhile.  Any doubt about that (no state, unreadable state,
// another cluster's state) means standby.  An unreadable state directory stops the start: it is an
// operator's mistake that a wrong identity would make worse.
#include "os/descriptor.hpp"
#include "member/flush.hpp"
#include "member/upgrade_marks.hpp"
#include "driver/following.hpp"
#include "driver/state_file.hpp"
#include "core/planted.hpp"
#include "net/runtime.hpp"

#include "early_stop.hpp"
#include "library_guard.hpp"
#include "manager/archive.hpp"
#include "shared/damage.hpp"
#include "shared/entry.hpp"
#include "shared/events.hpp"
#include "stream/failover_slots.hpp"
#include "shared/guc.hpp"
#include "shared/marks.hpp"
#include "rejoin.hpp"
#include "shared/restore_command.hpp"
#include "shared/shmem.hpp"
#include "shared/standing.hpp"
#include "start_gate.hpp"
#include "shared/timeline_files.hpp"
#include "two_phase.hpp"
#include "shared/verification.hpp"
#include "shared/wal_files.hpp"
#include "shared/watermark.hpp"
#include "stream/wal_check.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "common/file_perm.h"
#include "miscadmin.h"
#include "utils/guc.h"
}

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr const char *placeholder_conninfo = "application_name=pg_ha_chooses_the_primary dbname=postgres";
constexpr const char *lock_file = "pg_ha.lock"; // in the data directory; src/member/running.cpp looks at it, too
constexpr int lock_tries = 500;                 // of 10 ms: a server that ends removes postmaster.pid a little earlier

bool is_marked_as_standby() { return access(STANDBY_SIGNAL_FILE, F_OK) == 0 && !has_provisional_standby_signal(); }

// Null: this server alone is the cluster and may start as it is.  Otherwise why it must not.
const char *why_standby() {
    if (standing() == Standing::cut_off)
        return "the cluster secret was not found";
    if (guc_node_name[0] == '\0')
        return "pg_ha.node_name is not set, so this server cannot know whether it may be the primary";
    const StateView view = read_state(state_directory(), echo_file_name);
    if (view.condition == StateCondition::missing)
        return "this server has no state of its own yet";
    if (view.condition == StateCondition::corrupt)
        return "its state file is not readable";
    if (view.condition != StateCondition::valid)
        return "its state directory and its data directory no longer match";
    const Configuration &configuration = view.state.configuration;
    if (configuration.cluster != read_secret(secret_file()).cluster ||
        configuration.system_identifier != GetSystemIdentifier() || view.state.node_name != guc_node_name)
        return "its state belongs to another cluster, server or node name";
    const bool elected = configuration.version.term == view.state.term && configuration.recorded_by == view.state.self;
    // After a major upgrade, the primary has all of its WAL. As after a restart of its worker, it has no lease before a majority answers.
    const bool needs_votes = configuration.voter_count() > 1 && access(upgrade_resume_file, F_OK) != 0;
    if (!configuration.is_voter(view.state.self) || needs_votes || !elected)
        return "a member waits for its election";
    return nullptr;
}

// Sessions may come before the node worker can say so.
bool was_fenced() {
    const StateView view = read_state(state_directory(), echo_file_name);
    return view.condition == StateCondition::valid && view.state.configuration.fences.contains(guc_node_name);
}

void require_readable_state_directory() {
    if (access(state_directory(), R_OK | W_OK | X_OK) != 0 && errno != ENOENT)
        ereport(FATAL, (errcode_for_file_access(),
                        errmsg("could not access state directory \"%s\" of pg_ha: %m", state_directory()),
                        errdetail("This server is a member of a cluster; its term and its vote are kept there."),
                        errhint("Make the directory accessible to the server's user, or correct "
                                "pg_ha.state_directory.")));
}

// Recovery asks for WAL only while primary_conninfo is not empty;
// the gate chooses the real one.  After a change of the slot recovery would ask for WAL anew while it has some to
// replay; but that it asks means that it has none (gate.cpp).  No primary has the slot that another tool has left there.
void pin_conninfo() {
    if (PrimarySlotName && PrimarySlotName[0] != '\0')
        ereport(LOG, (errmsg("pg_ha: primary_slot_name \"%s\" is not used", PrimarySlotName),
                      errhint("Remove it from the configuration. pg_ha retains WAL for disconnected members with its own slots.")));
    SetConfigOption("primary_conninfo", placeholder_conninfo, PGC_POSTMASTER, PGC_S_OVERRIDE);
    SetConfigOption("primary_slot_name", "", PGC_POSTMASTER, PGC_S_OVERRIDE);
    SetConfigOption("wal_receiver_create_temp_slot", "off", PGC_POSTMASTER, PGC_S_OVERRIDE);
}

// It serves as a standby that follows nobody.  The node worker looks for the secret once a second.
void tell_cut_off() {
    ereport(WARNING,
            (errmsg("pg_ha: this server is a member of a cluster, but the cluster's secret is not in \"%s\"", secret_file()),
             errdetail("It stays read-only until the secret is there."),
             errhint("Mount the file system, move the state directory along with the data, or correct pg_ha.secret_file. If the file is lost, copy "
                     "it from a member. To run a copy of a member as a separate server, remove %s, standby.signal and \"%s\", then start it again.",
                     echo_file_name, state_directory())));
}

// Clients that list all hosts would write to this copy, and the cluster would never get those rows.  A restore is not
// started at all, because it would be promoted at its recovery target.  It stays unchanged for the next attempt.
void hold_copy_at_member_address() {
    if (is_restore())
        ereport(FATAL, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
                        errmsg("pg_ha: a restored backup must not open for writes at a member's address"),
                        errdetail("%s", why_copy_must_not_open()),
                        errhint("To make it a member, run pg_hactl clone --restored. To restore the whole cluster, stop the other "
                                "members first. To run it as a separate server anyway, remove %s from the data directory.",
                                echo_file_name)));
    ereport(WARNING, (errmsg("pg_ha: this base backup is at a member's address, so it stays read-only"),
                      errdetail("%s", why_copy_must_not_open()),
                      errhint("To make it a member, copy the cluster's secret from a member to \"%s\". To run it as a separate "
                              "server, stop it and remove %s and standby.signal from the data directory.",
                              secret_file(), echo_file_name)));
}

void leave_former_cluster() {
    if (access(RECOVERY_SIGNAL_FILE, F_OK) == 0 && unlink(STANDBY_SIGNAL_FILE) == 0) // the member's, and it would count more
        (void)sync_and_close(open(".", O_RDONLY));
    const Failure failure = run_cpp(forget_former_cluster);
    if (failure.failed)
        ereport(FATAL, (errmsg("pg_ha: %s", failure.text), errdetail("It came with a copy of a member of a cluster.")));
    SetConfigOption("synchronous_standby_names", "", PGC_SIGHUP, PGC_S_FILE); // as postgresql.auto.conf says now
    ereport(LOG, (errmsg("pg_ha: this is a copy of a member of a cluster, without its secret: it starts as a standalone server"),
                  errhint("To make it a member, stop it and run pg_hactl clone, or pg_hactl clone --restored. To make it the "
                          "first server of another cluster, run SELECT ha_bootstrap().")));
}

// Says so if that is in doubt.
bool is_member() {
    if (const char *path = undo_bootstrap())
        ereport(FATAL, (errcode_for_file_access(), errmsg("could not remove file \"%s\": %m", path),
                        errdetail("It was left by an interrupted call of ha_bootstrap().")));
    const Standing found = standing();
    if (found == Standing::copied)
        leave_former_cluster();
    if (found == Standing::cut_off && is_unopened_copy())
        hold_copy_at_member_address();
    else if (found == Standing::cut_off)
        tell_cut_off();
    return found == Standing::member || found == Standing::cut_off;
}

} // namespace

bool starts_as_standby() {
    const char *reason = nullptr;
    const Standing found = standing();
    return (found == Standing::member || found == Standing::cut_off) &&
           (is_marked_as_standby() || run_cpp([&reason] { reason = why_standby(); }).failed || reason != nullptr);
}

// postmaster.pid names a process, and in two containers with one volume both may have the same number, as a rule 1.  This
// lock is the kernel's: held as long as the postmaster lives, by nobody that it leaves behind.
void start_gate_lock_directory() {
    const int fd = open(lock_file, O_RDWR | O_CREAT | O_CLOEXEC, pg_file_create_mode);
    if (fd < 0)
        ereport(FATAL, (errcode_for_file_access(), errmsg("could not open lock file \"%s\": %m", lock_file)));
    struct flock whole = {};
    whole.l_type = F_WRLCK;
    whole.l_whence = SEEK_SET;
    for (int tries = 0; fcntl(fd, F_SETLK, &whole) != 0; tries++) {
        if (errno != EACCES && errno != EAGAIN)
            ereport(FATAL, (errcode_for_file_access(), errmsg("could not lock file \"%s\": %m", lock_file)));
        if (tries == lock_tries)
            ereport(FATAL, (errcode(ERRCODE_LOCK_FILE_EXISTS),
                            errmsg("pg_ha: another server is running in data directory \"%s\"", DataDir),
                            errhint("It may run in another container with the same volume.")));
        pg_usleep(10000);
    }
}

const char *write_standby_signal() {
    const int fd = open(STANDBY_SIGNAL_FILE, O_WRONLY | O_CREAT | (has_provisional_standby_signal() ? O_TRUNC : 0), pg_file_create_mode);
    if (fd < 0)
        return "could not create standby.signal";
    close(fd);
    if (!sync_and_close(open(STANDBY_SIGNAL_FILE, O_RDWR)))
        return "could not fsync standby.signal";
    if (!sync_and_close(open(".", O_RDONLY)))
        return "could not fsync the data directory";
    return nullptr;
}

namespace {

// Until they were dealt with, however often this server is started meanwhile.  A base backup has no slots: those that are found
// here later somebody has made on this standby.
void slots_at_start() {
    const bool of_primary = access(BACKUP_LABEL_FILE, F_OK) != 0 && (wrote_last() || mark_exists(slots_mark));
    if (of_primary)
        write_mark(slots_mark);
    else
        clear_mark(slots_mark);
    pg_atomic_write_u32(&shared->slots_of_primary, of_primary);
}

// The node worker may have had no time, or no room on its disk, to note a promotion by hand.  Or pg_ha was not loaded.
void echo_at_start() {
    const Timeline timeline = timeline_of_wal();
    const bool wrote = timeline_written() != Timeline::none;
    const Failure failure = run_cpp([timeline, wrote] {
        const std::optional<Echo> found = read_echo(echo_file_name);
        if (!found)
            return;
        if (const Echo echo = echo_for_standby(*found, timeline, wrote); echo != found && !write_echo(echo_file_name, echo))
            fail("write file", echo_file_name);
    });
    if (failure.failed)
        ereport(FATAL, (errmsg("pg_ha: %s", failure.text), errdetail("That file records the timeline for which this server was elected."),
                        errhint("Make sure that the server's user can read and write it, then start it again.")));
}

// After a crash PostgreSQL flushes each file before its workers start, so this member has no vote for as long.  A setting
// in a configuration file still counts.
void prefer_syncfs() {
    const char *method = "fsync";
    (void)run_cpp([&method] { method = init_sync_method("."); });
    SetConfigOption("recovery_init_sync_method", method, PGC_POSTMASTER, PGC_S_DYNAMIC_DEFAULT);
}

// A crash can lose WAL that a standby has, so only one start may skip the election.
void use_up_upgrade_resume() {
    if (unlink(upgrade_resume_file) == 0 ? !sync_and_close(open(".", O_RDONLY)) : errno != ENOENT)
        ereport(FATAL, (errcode_for_file_access(), errmsg("could not remove file \"%s\": %m", upgrade_resume_file)));
}

void refuse_start_during_upgrade() {
    if (access(upgrade_stop_file, F_OK) == 0)
        ereport(FATAL, (errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE), errmsg("pg_ha: this server was stopped for a major upgrade"),
                        errhint("If \"pg_hactl upgrade\" was interrupted, run it again, or run \"pg_hactl upgrade --rollback\".")));
}

void start_gate() {
    require_readable_state_directory();
    damage_at_start();
    prefer_syncfs();
    pin_conninfo();
    restore_command_of_member();
    failover_slots_of_member();
    if (const char *error = remove_stale_placeholders())
        ereport(FATAL, (errcode_for_file_access(), errmsg("%s: %m", error)));

    const Failure unmoved = run_cpp(settle_secret);
    if (unmoved.failed) // the node worker tries again
        ereport(LOG, (errmsg("pg_ha: the cluster's secret could not be moved: %s", unmoved.text)));
    warn_of_unused_secret();

    if (planted(Bug::start_gate_open))
        return;
    const char *reason = nullptr;
    const Failure failure = run_cpp([&reason] { reason = why_standby(); });
    use_up_upgrade_resume();
    if (!failure.failed && reason == nullptr && !is_marked_as_standby() && crashed_with_damaged_wal())
        reason = "its WAL is damaged, and crash recovery would drop acknowledged commits";
    if (!failure.failed && reason == nullptr)
        return;
    echo_at_start();
    verification_at_start();
    if (run_cpp([] { pg_atomic_write_u32(&shared->fenced, was_fenced()); }).failed)
        pg_atomic_write_u32(&shared->fenced, 0); // what is wrong with its state the node worker says
    archive_at_start();
    slots_at_start();
    const bool was_standby = is_marked_as_standby();
    const char *error = write_standby_signal();
    if (error != nullptr)
        ereport(FATAL, (errcode_for_file_access(), errmsg("%s: %m", error),
                        errdetail("pg_ha must start this server as a standby.")));
    if (const char *fault = remove_foreign_histories())
        ereport(FATAL, (errcode_for_file_access(), errmsg("%s: %m", fault)));
    int made = 0;
    const Failure incomplete = run_cpp([&made] { made = complete_histories(); });
    if (incomplete.failed)
        ereport(FATAL, (errmsg("pg_ha: %s", incomplete.text), errdetail("Recovery would not find the newest timeline."),
                        errhint("Make sure that the server can write to pg_wal, then start it again.")));
    if (made > 0)
        ereport(LOG, (errmsg("pg_ha: %d missing timeline history files were recreated from the newest one", made)));
    set_aside_damaged_fork_segments();
    ereport(LOG, (errmsg("pg_ha: starting as a standby: %s", failure.failed ? failure.text : reason),
                  was_standby ? 0 : errdetail("standby.signal was created.")));
}

} // namespace

// The files say anew each time whether the fence applies.  So a member never comes out of a crash restart unfenced, not even
// if it was bootstrapped after the server had started.
void before_recovery() {
    static int cycles = 0;
    ++cycles;
    refuse_start_during_upgrade();
    rejoin_register_callback();
    load_events();
    watermark_load();
    if (is_member()) {
        if (cycles > 1)
            early_stop_watch();
        shared->fence.arm();
        pg_atomic_write_u32(&shared->is_follower, has_state_entry(source_file));
        rejoin_require_finished();
        start_gate();
    }
    two_phase_before_recovery();
    lift_library_guard();
}

} // namespace pg_ha
