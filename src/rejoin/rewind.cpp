// SPDX-License-Identifier: PostgreSQL
//
// Rewinds this server to its primary's history, in this order:
//   requested   the primary is asked; if it is not there, or does not let us, nothing is touched
//   hiding      PostgreSQL's directories leave the reach of a start
//   recovering  single-user crash recovery, unless the server was shut down: pg_rewind wants that
//   saving      what pg_rewind would do is known, so the diverged WAL is kept and our own WAL is saved
//   rewinding   pg_rewind; cut off, it is run again on our own WAL and file lengths put back
//   finishing   the directories come back
// Until `rewinding` the old server can be had back (`returning`): recovery has appended a checkpoint,
// which must go, or this server would claim a position in elections that no commit has taken it to.
//
// Must never overwrite data before the source was found to be the primary that was meant, and never
// leave the journal at a phase whose files are not durable.
#include "rewind.hpp"

#include "clone.hpp"
#include "client/member_password.hpp"
#include "member/control_data.hpp"
#include "member/two_phase_files.hpp"
#include "driver/password_file.hpp"
#include "driver/state_file.hpp"
#include "file_lengths.hpp"
#include "fork_wal.hpp"
#include "member/flush.hpp"
#include "os/file_system.hpp"
#include "os/files.hpp"
#include "member/replacement.hpp"
#include "member/server_data.hpp"
#include "kept_wal.hpp"
#include "os/process.hpp"
#include "os/progress.hpp"
#include "os/room.hpp"
#include "pg_rewind.hpp"
#include "source.hpp"
#include "term_watch.hpp"

#include <algorithm>
#include <ctime>
#include <functional>

namespace pg_ha::rejoin {

namespace {

constexpr unsigned failed_rewinds_max = 2;
constexpr unsigned failed_attempts_max = 2;
constexpr int patience_with_source = 60; // seconds
constexpr int copy_pause_max = 300;      // seconds

class Work {
public:
    explicit Work(const std::string &state) : state_(state), journal_(read_rejoin_journal(state)) {}
    Outcome go_on();

private:
    bool step();
    // Nothing of the old server was overwritten yet.
    bool can_return() const { return journal_.rewinds == 0 && journal_.phase < RejoinPhase::swapping; }
    void enter(RejoinPhase phase);
    void wait_for(const std::string &what);
    bool request(std::string &why);
    bool recover(const ControlData &control, std::string &why);
    bool save(std::string &why);
    bool rewind(std::string &why);
    bool read_own_files(const std::function<bool()> &read, std::string &why) const;
    void finish();
    bool must_clone();
    void begin_clone(const std::string &why);
    void clone();
    void swap();
    Outcome give_up(const std::string &why);
    Outcome take_back();
    void tell_primary_from_now_on();
    void use_password_of_primary() const;

    bool run_pg_rewind();
    void end_on_a_record();
    std::string data() const { return journal_.data_directory; }
    std::string hidden() const { return hidden_directory(data()); }
    std::string program(const char *name) const { return journal_.program_directory + "/" + name; }
    Places places() const { return {state_, journal_.hidden ? hidden() : data()}; }

    std::string state_; // directory
    RejoinJournal journal_;
    std::function<void(const os::Amount &)> tell_; // the primary, and through it all members; empty: it cannot be reached
};

void Work::enter(RejoinPhase phase) {
    journal_.phase = phase;
    journal_.at = std::time(nullptr);
    write_rejoin_journal(state_, journal_);
    os::say(to_string(phase) + (rejoin_unfinished(phase) ? std::string() : ": " + journal_.text));
}

// An earlier session may have died with its server; and the primary shows one at a time.
void Work::tell_primary_from_now_on() {
    tell_ = {};
    tell_ = tell_primary(journal_, journal_.conninfo, false);
}

// What cannot be undone any more waits for as long as it takes; the reason is said once.
void Work::wait_for(const std::string &what) {
    if (journal_.text != what) {
        journal_.text = what;
        enter(journal_.phase);
        os::say("waits: " + what);
    }
    os::wait_a_second();
    use_password_of_primary();
}

// The password may be in the middle of a change, and the primary may be another member by now.
void Work::use_password_of_primary() const {
    if (other_passwords(state_).empty())
        return;
    for (const auto &[name, conninfo] : journal_.candidates)
        if (use_accepted_password(state_, Conninfo(conninfo + " target_session_attrs=primary")))
            return;
}

// False: there is a primary, but pg_rewind cannot work with it, and `why` says why not.
bool Work::request(std::string &why) {
    const os::Interruption watch = watch_term(state_, journal_.primary);
    // A request may wait for a restart. The member may have acknowledged commits of a later primary meanwhile.
    if (const StateView view = read_state(state_); view.state.self == journal_.self && view.state.term > journal_.term)
        throw std::runtime_error("term " + std::to_string(raw(view.state.term)) + " has begun since the request");
    if (!journal_.clone.empty()) {
        why = journal_.clone;
        find_clone_source(journal_);
        return false;
    }
    os::say("rewinding to timeline " + std::to_string(raw(journal_.timeline)) + " of " + journal_.primary + ", own WAL ends at " +
            to_string(journal_.own));
    try {
        check_source(journal_);
        if (!journal_.numbers_shared)
            return true;
        why = "a manual promotion created timeline " + std::to_string(raw(journal_.own.timeline)) +
              " here, and pg_rewind compares only timeline IDs";
    } catch (const CannotRewind &cannot) {
        why = cannot.what();
    } catch (const std::runtime_error &cannot) { // perhaps replication is all that it allows us
        why = cannot.what();
        if (door_of(journal_) != Door::closed) // it may have let somebody go meanwhile
            throw;
        try {
            find_clone_source(journal_);
        } catch (const std::runtime_error &) {
            throw std::runtime_error(why);
        }
    }
    return false;
}

// What fails on this member's own files would probably fail at each attempt, so a re-clone follows in the end.
// Returns false, with the reason, if it does.
bool Work::read_own_files(const std::function<bool()> &read, std::string &why) const {
    try {
        return read();
    } catch (const std::runtime_error &error) {
        os::leave_if_stopped();
        if (journal_.failures < failed_attempts_max)
            throw;
        why = error.what();
        return false;
    }
}

// Without any library, archiver and log collector; and no segment may be recycled, pg_rewind reads them.  Of settings
// from the command line, which are not read here, recovery needs those that a standby needs.  False:
// there are records that only another library can replay.  What they change besides blocks of relations pg_rewind could
// not undo either, and in this state of the directory nobody else's library shall run: only a clone is safe.
bool Work::recover(const ControlData &control, std::string &why) {
    // Only before a restart in place does the server record the latter, and only if no other library has written WAL.
    if (control.shut_down() || (journal_.postmaster != 0 && control.shut_down_in_recovery_at(journal_.own, major_version_of(data()))))
        return true;
    keep_tail(places(), control, journal_.own);
    if (!prune_two_phase_files(journal_.program_directory, hidden()))
        throw std::runtime_error("could not read the checkpoint at which crash recovery would start");
    std::vector<std::string> command = {
        program("postgres"), "--single", "-D", hidden(), "-c", "config_file=" + journal_.config_file};
    for (const char *setting : {"shared_preload_libraries=", "session_preload_libraries=", "local_preload_libraries=", "archive_mode=off", "external_pid_file=",
                                "logging_collector=off", "log_destination=stderr", "lc_messages=C",
                                "wal_keep_size=2000GB", "max_slot_wal_keep_size=-1", "synchronous_standby_names="})
        command.insert(command.end(), {"-c", setting});
    for (const auto &[name, value] : journal_.parameters)
        command.insert(command.end(), {"-c", name + "=" + value});
    command.insert(command.end(), {"-c", std::string("recovery_init_sync_method=") + init_sync_method(hidden())});
    command.insert(command.end(), {"-c", "data_directory=" + hidden(), "template1"});
    const os::Ran ran = os::run(command);
    if (ran.status == 0 && read_control_data(journal_.program_directory, hidden()).shut_down())
        return true;
    const std::string manager = parse_missing_manager(ran.output);
    if (manager.empty())
        throw std::runtime_error("crash recovery in single-user mode failed: " + os::last_lines(ran.output));
    why = "its WAL has records of another library (" + manager + "), which cannot be rewound";
    return false;
}

bool Work::save(std::string &why) {
    const os::Interruption watch = watch_term(state_, journal_.primary);
    check_source(journal_);
    const std::uint64_t segment_bytes = read_control_data(journal_.program_directory, hidden()).segment_bytes;
    journal_.own_segments = own_segments(places(), segment_bytes, journal_.fork.lsn, journal_.fork.lsn); // for the estimate of the disk space
    const os::Ran ran = dry_run_pg_rewind(journal_, segment_bytes);
    const std::optional<Divergence> found = parse_divergence(ran.output);
    if (not_let_in(ran))
        throw std::runtime_error(os::last_lines(ran.output));
    if (ran.status != 0 || !found) {
        check_source(journal_); // if it is gone, that is the reason
        why = "pg_rewind cannot be used: " + os::last_lines(ran.output);
        return false;
    }
    remove_spare_segments(places(), journal_.own, segment_bytes);
    require_space_for_rewind(journal_, ran.output);
    check_files(journal_);
    try {
        refuse_foreign_files(data());
        make_tablespace_directories(journal_, hidden() + "/pg_tblspc");
    } catch (const CannotRewind &cannot) {
        why = cannot.what();
        return false;
    }
    journal_.fork = found->fork;
    Lsn redo = Lsn::none;
    if (!read_own_files([&] { return redo = redo_of(journal_, *found, segment_bytes), true; }, why))
        return false;
    const Lsn oldest = oldest_wal_to_keep(places(), segment_bytes, redo);
    journal_.own_segments = own_segments(places(), segment_bytes, oldest, found->fork.lsn);
    journal_.aside = keep_diverged_wal(places(), journal_, segment_bytes, *found, oldest);
    check_source_intact(journal_, journal_.primary, journal_.conninfo);
    check_source(journal_);
    return true;
}

// True: the data directory is now the source's as of some moment, plus WAL to replay.
bool Work::run_pg_rewind() {
    const std::uint64_t segment_bytes = read_control_data(journal_.program_directory, data()).segment_bytes;
    const std::string fork_segment = find_fork_segment(places(), journal_, segment_bytes);
    if (journal_.rewinds > 0) {
        if (!restore_file_lengths(places(), journal_))
            throw CannotRewind("pg_rewind was interrupted, and it is not known which files it has changed");
        put_back_saved_wal(places());
    }
    record_file_lengths(places(), journal_);
    journal_.rewinds++;
    enter(RejoinPhase::rewinding);
    make_tablespace_directories(journal_, hidden() + "/pg_tblspc");
    tell_primary_from_now_on();
    os::Progress progress(tell_);
    const os::Ran ran = os::run(pg_rewind_command(journal_), os::Echo::on, [&progress](const std::string &line) { return progress.hear(line); });
    if (ran.status == 0) {
        os::sync_trees(directories_of(hidden()));
        require_fork_segment(places(), journal_, fork_segment, segment_bytes);
        return true;
    }
    if (!not_let_in(ran))
        journal_.rewinds_failed++;
    wait_for("pg_rewind failed: " + os::last_lines(ran.output));
    return false;
}

// What was copied so far belongs to the history of the primary we began with, not to a later one's.
bool Work::must_clone() {
    const os::Interruption watch = watch_term(state_, journal_.primary);
    try {
        const Timeline timeline = find_clone_source(journal_).timeline;
        if (timeline > journal_.timeline)
            return true;
        if (journal_.at + patience_with_source >= std::time(nullptr) || door_of(journal_) == Door::full)
            return false;
    } catch (const std::runtime_error &) {
        return false; // nobody to clone from either
    }
    try {
        check_source(journal_);
        return false; // it was full until now
    } catch (const std::runtime_error &) {
        return true;
    }
}

// A source that is gone by now is followed by one that begins with a record.
void Work::end_on_a_record() {
    try {
        write_a_record(journal_);
    } catch (const std::runtime_error &) {
    }
}

// False: it has failed as often as makes sense, and `why` has the reason.
bool Work::rewind(std::string &why) {
    while (journal_.rewinds_failed < failed_rewinds_max) {
        try {
            const os::Interruption watch = watch_term(state_, journal_.primary);
            check_source(journal_);
            if (run_pg_rewind()) {
                end_on_a_record();
                return true;
            }
        } catch (const CannotRewind &cannot) {
            why = cannot.what();
            return false;
        } catch (const std::runtime_error &error) {
            if (journal_.rewinds == 0)
                throw;
            why = error.what();
            if (must_clone())
                return false;
            wait_for(why);
        }
    }
    why = journal_.text;
    return false;
}

void Work::finish() {
    add_older_wal(places(), journal_.fork);
    bring_back(data());
    const std::uint64_t bytes = raw(journal_.own.lsn) - raw(journal_.fork.lsn);
    journal_.failures = 0;
    journal_.text = "rewound to " + journal_.primary + "'s history, left at " + to_string(journal_.fork) + "; own WAL up to " +
                    to_string(journal_.own) + " (" + std::to_string(bytes) + " bytes) is kept in " + journal_.aside;
    enter(RejoinPhase::done);
    remove_kept(places());
}

void Work::begin_clone(const std::string &why) {
    if (journal_.aside.empty() && !(journal_.by_operator && journal_.own == journal_.fork))
        journal_.aside = keep_diverged_wal(places(), journal_);
    journal_.text = why;
    enter(RejoinPhase::cloning);
    os::say("re-cloning: " + why);
}

// As often as it takes, if there is no way back.
void Work::clone() {
    tell_ = {}; // make_clone() tells what it does
    if (journal_.joins())
        require_unchanged_server(journal_);
    for (int pause = 1;;) {
        try {
            const os::Interruption watch = watch_term(state_, journal_.primary);
            make_clone(journal_);
            if (journal_.joins()) // a file may have been edited during the copy
                require_unchanged_server(journal_);
            return;
        } catch (const os::NoRoom &shortage) {
            if (journal_.rewinds == 0)
                throw;
            // Half old, half new: nobody could ever open them.  The WAL that only this server had is set aside.
            const std::string old = hidden() + "/base";
            const std::uint64_t needed = shortage.where.needed / 11 * 10; // without what was to spare
            if (os::exists(old) && os::on_one_disk(old, shortage.where.place) && needed <= shortage.where.free + os::tree_bytes(old)) {
                os::say(std::string(shortage.what()) + ": removing the old files");
                os::remove_tree(old);
                continue;
            }
            wait_for(shortage.what());
        } catch (const CopyFailed &failure) {
            if (journal_.rewinds == 0)
                throw;
            for (int second = 0; second < pause; second++)
                wait_for(failure.what());
            pause = std::min(2 * pause, copy_pause_max);
        } catch (const std::runtime_error &error) {
            if (journal_.rewinds == 0)
                throw;
            wait_for(error.what());
        }
    }
}

// What is left over goes before this is done: nobody would come back for it.  It takes room and harms nobody, so a server
// is not kept from its start by what cannot be removed.
void Work::swap() {
    enter(RejoinPhase::swapping);
    swap_clone(journal_, state_);
    if (journal_.joins())
        finish_join(journal_);
    try {
        remove_clone_leftovers(journal_);
        remove_kept(places());
    } catch (const std::runtime_error &error) {
        os::say(error.what());
    }
    if (journal_.joins())
        journal_.text = std::string(journal_.follows ? "copied the source's data" : "cloned from the primary for ha_join()") +
                        "; the old data directory is at " + journal_.old_server;
    else if (journal_.aside.empty())
        journal_.text = "re-cloned from the primary: " + journal_.text;
    else
        journal_.text = "re-cloned from the primary; own WAL up to " + to_string(journal_.own) + " is kept in " +
                        journal_.aside + "; not rewound because: " + journal_.text;
    enter(RejoinPhase::done);
}

Outcome Work::take_back() {
    if (journal_.hidden) {
        put_back_tail(places());
        bring_back(data());
    }
    remove_clone_leftovers(journal_);
    if (!journal_.aside.empty()) // that WAL is still where it was; the next attempt would set it aside again
        os::remove_tree(journal_.aside);
    journal_.aside.clear();
    journal_.failures++;
    enter(RejoinPhase::given_up);
    remove_kept(places());
    return Outcome::given_up;
}

Outcome Work::give_up(const std::string &why) {
    // What has prevented the rewind may be easier to remove than what prevents the re-clone.
    const bool replaces_rewind = journal_.phase == RejoinPhase::cloning && journal_.clone.empty();
    journal_.text = replaces_rewind ? why + "; not rewound because: " + journal_.text : why;
    if (journal_.phase == RejoinPhase::requested) {
        journal_.failures++;
        enter(RejoinPhase::given_up);
        return Outcome::given_up;
    }
    enter(RejoinPhase::returning);
    return take_back();
}

// One step; true: there are more.
bool Work::step() {
    std::string why;
    switch (journal_.phase) {
    case RejoinPhase::requested:
        remove_kept(places());
        if (!request(why)) {
            begin_clone(why);
            break;
        }
        journal_.hidden = true;
        enter(RejoinPhase::hiding);
        tell_primary_from_now_on();
        break;
    case RejoinPhase::hiding:
        hide(data());
        enter(RejoinPhase::recovering);
        break;
    case RejoinPhase::recovering: {
        const ControlData control = read_control_data(journal_.program_directory, hidden());
        if (control.system_identifier != journal_.system_identifier)
            throw std::runtime_error("the data directory belongs to another database system");
        if (read_own_files([&] { return recover(control, why); }, why))
            enter(RejoinPhase::saving);
        else
            begin_clone(why);
        break;
    }
    case RejoinPhase::saving:
        if (!save(why))
            begin_clone(why);
        else
            journal_.phase = RejoinPhase::rewinding; // written when it begins
        break;
    case RejoinPhase::rewinding:
        if (rewind(why))
            enter(RejoinPhase::finishing);
        else
            begin_clone(why);
        break;
    case RejoinPhase::finishing:
        finish();
        return false;
    case RejoinPhase::cloning:
        clone();
        swap();
        return false;
    case RejoinPhase::swapping:
        swap();
        return false;
    default:
        return false;
    }
    return true;
}

Outcome Work::go_on() {
    if (journal_.phase == RejoinPhase::returning)
        return take_back();
    try {
        use_password_of_primary();
        while (step())
            continue;
        return journal_.phase == RejoinPhase::done ? Outcome::done : Outcome::given_up;
    } catch (const std::runtime_error &why) {
        if (!can_return())
            throw;
        return give_up(why.what());
    }
}

} // namespace

Outcome carry_out(const std::string &state_directory) { return Work(state_directory).go_on(); }

} // namespace pg_ha::rejoin
