// SPDX-License-Identifier: PostgreSQL
//
// The node worker's part of a rejoin: the request, when to try again, and the report.
#include "driver/conninfo_value.hpp"
#include "driver/rejoin_journal.hpp"
#include "os/descriptor.hpp"

#include "node_worker.hpp"
#include "rejoin_request.hpp"
#include "rejoin_turn.hpp"
#include "shared/backend.hpp"
#include "shared/control_file.hpp"
#include "shared/damage.hpp"
#include "shared/guc.hpp"
#include "shared/member_conninfo.hpp"
#include "start/rejoin.hpp"

extern "C" {
#include "access/xlog.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "utils/guc.h"
#include "utils/timestamp.h"
}

#include <algorithm>
#include <ctime>
#include <stdexcept>
#include <unistd.h>

namespace pg_ha {

namespace {

using std::chrono::seconds;

constexpr seconds pause_first{5};
constexpr seconds pause_last{300};
constexpr seconds pause_clone{3600}; // what is there can be read meanwhile
constexpr seconds pause_stale_copy{120};
constexpr seconds pause_unheard{30};
constexpr unsigned doublings_max = 6;
constexpr Duration rejoin_retry = seconds(60);                          // where a person has to do something
constexpr Duration reinit_answer_time = std::chrono::milliseconds(200); // for the session that has requested it
constexpr Duration rejoin_after_error = seconds(10);

std::string setting(const char *name) {
    const char *value = nullptr;
    guarded([name, &value] { value = GetConfigOption(name, false, false); });
    return value;
}

// Unlike in host_keywords(), the name comes first, because the journal can outlive the address.
std::string conninfo_of(const Endpoint &postgres) {
    const std::string address = linked_address(postgres.host);
    const std::string hosts = address.empty() ? quote_conninfo(postgres.host)
                                              : quote_conninfo(postgres.host + "," + postgres.host) + " hostaddr=" + quote_conninfo("," + address);
    return std::string(guc_replication_conninfo) + " host=" + hosts + " port=" + std::to_string(postgres.port);
}

} // namespace

Duration rejoin_pause(bool clone, Term term) {
    const RejoinJournal last = read_rejoin_journal(state_directory());
    if (last.postmaster_started != PgStartTime)
        return Duration{0};                                    // whoever restarted the server may have mended what was in the way
    const bool unheard = last.phase == RejoinPhase::requested; // the helper could not even begin
    if (!unheard && (last.phase != RejoinPhase::given_up || last.failures == 0))
        return Duration{0};
    clone = clone && last.term == term; // otherwise the last copy has probably ended with its source
    const seconds pause =
        unheard ? pause_unheard : clone && !last.clone.empty() ? pause_clone
                                                               : std::min(pause_last, pause_first * (1 << std::min(last.failures - 1, doublings_max)));
    const seconds gone{std::time(nullptr) - last.at};
    return gone < seconds{0} ? Duration{0} : std::max(seconds{0}, pause - gone); // somebody has set the clock back
}

RejoinJournal new_rejoin_journal(const Rejoin &rejoin, const std::string &clone) {
    const RejoinJournal last = read_rejoin_journal(state_directory());
    RejoinJournal journal;
    journal.phase = RejoinPhase::requested;
    journal.postmaster = restart_after_crash ? PostmasterPid : 0;
    journal.postmaster_started = PgStartTime;
    journal.data_directory = DataDir;
    journal.config_file = ConfigFileName;
    journal.program_directory = parent_of(my_exec_path);
    journal.system_identifier = GetSystemIdentifier();
    journal.clone = clone;
    journal.primary = rejoin.primary_name;
    journal.term = rejoin.term;
    journal.timeline = rejoin.timeline;
    journal.own = rejoin.own;
    journal.fork = rejoin.fork;
    journal.numbers_shared = rejoin.numbers_shared;
    journal.failures = last.phase == RejoinPhase::given_up ? last.failures : 0;
    journal.began_at = journal.at = std::time(nullptr);
    for (const char *name : recovery_parameter_names)
        journal.parameters[name] = setting(name);
    journal.restore_command = setting("restore_command");
    const std::string helper = journal.program_directory + "/pg_ha_rejoin";
    if (access(helper.c_str(), X_OK) != 0)
        throw std::runtime_error("the program \"" + helper + "\" is missing: install the pg_ha package, or run make install");
    return journal;
}

namespace {

// stale_copy: the last re-clone never caught up.
void rejoin_request(const Rejoin &rejoin, const Configuration &configuration, NodeId self,
                    const std::string &clone, bool stale_copy, bool by_operator = false) {
    RejoinJournal journal = new_rejoin_journal(rejoin, clone);
    // A re-clone clears data_damaged, so an incremental copy must not carry the damaged pages over.
    journal.by_operator = by_operator || reported_damage() != nullptr;
    journal.self = self;
    journal.conninfo = conninfo_of(rejoin.postgres);
    for (const Member &member : configuration.members)
        if (member.kind == MemberKind::data && member.id != self)
            journal.candidates[member.name] = conninfo_of(member.postgres);
    if (stale_copy)
        journal.failures = read_rejoin_journal(state_directory()).failures + 1;
    write_rejoin_journal(state_directory(), journal);
}

// Empty if a rewind may work.  rejoin_vouches_from() relies on this: a member that may have streamed the primary's timeline
// is re-cloned.
std::string why_only_a_clone(const Rejoin &wanted, const LocalState &local) {
    if (wanted.data_ahead)
        return "its data files need WAL that was lost with a primary";
    if (wanted.own.timeline < wanted.timeline && local.lost.timeline >= wanted.timeline)
        return "its WAL is damaged, and has diverged";
    return "";
}

} // namespace

Duration rejoin_pause_after_stale_copy() {
    const unsigned earlier = read_rejoin_journal(state_directory()).failures;
    return std::min(pause_clone, pause_stale_copy * (1 << std::min(earlier, doublings_max)));
}

bool rejoin_was_done() {
    const RejoinJournal journal = read_rejoin_journal(state_directory());
    return journal.phase == RejoinPhase::done && !journal.reported;
}

bool rejoin_was_clone() { return rejoin_was_done() && !read_rejoin_journal(state_directory()).clone.empty(); }

bool rejoin_was_to_later_timeline() {
    const RejoinJournal journal = read_rejoin_journal(state_directory());
    return rejoin_was_done() && journal.clone.empty() && journal.own.timeline < journal.timeline;
}

std::string rejoin_take_report() {
    RejoinJournal journal = read_rejoin_journal(state_directory());
    const bool ended = journal.phase == RejoinPhase::done || journal.phase == RejoinPhase::given_up;
    if (!ended || journal.reported || (journal.joins() && journal.phase == RejoinPhase::given_up))
        return "";
    journal.reported = true;
    write_rejoin_journal(state_directory(), journal);
    return (journal.phase == RejoinPhase::done ? "" : "not rewound, data unchanged: ") + journal.text;
}

// An open WAL gate shows that all of this server's WAL is in the primary's history (I4).
std::string NodeWorker::request_reinit() {
    const Status status = driver()->status();
    const Member *primary = status.configuration.find(status.primary);
    if (status.role != Role::standby || primary == nullptr || shared->gate.term() != raw(status.term))
        return "it is not a standby that follows a primary";
    if (!restart_after_crash)
        return "restart_after_crash is off";
    if (const std::string refusal = refusal_of_source(status, primary->id); !refusal.empty())
        return refusal;
    const Position own = membership_->control.sample().local.position;
    try {
        rejoin_request({primary->id, primary->name, primary->postgres, status.term, timeline_of(status.term), own, own}, status.configuration, status.self,
                       reinit_reason, false, true);
    } catch (const std::runtime_error &error) {
        return error.what();
    }
    reinit_due_ = runtime_.now() + reinit_answer_time;
    return "";
}

// The cycle that follows runs the helper before recovery begins (rejoin_postmaster.cpp).
void NodeWorker::rejoin_if_asked() {
    const Instant now = runtime_.now();
    if (now >= reinit_due_ && !postmaster_stops()) {
        ereport(LOG, (errmsg("pg_ha: restarting in place to be re-cloned: %s", reinit_reason)));
        restart_in_place();
    }
    if (!driver() || !(membership_->control.wanted_rejoin() || clone_)) {
        rejoin_wanted_since_ = never;
        return;
    }
    if (rejoin_wanted_since_ == never)
        rejoin_wanted_since_ = now;
    if (rejoin_due_ != never && now < rejoin_due_)
        return;
    rejoin_due_ = now + retry_every;
    const Status status = driver()->status();
    const std::optional<Rejoin> &asked = membership_->control.wanted_rejoin();
    if (postmaster_stops() || !has_its_turn(status, now - rejoin_wanted_since_))
        return;
    const bool rewind = asked.has_value();
    const Rejoin &wanted = rewind ? *asked : *clone_;
    const std::string clone = rewind ? why_only_a_clone(wanted, membership_->control.sample().local) : clone_because_;
    const std::string what = clone.empty() ? "to be rewound to the history of " + wanted.primary_name : "to be re-cloned: " + clone;
    try {
        if (const std::string refusal = refusal_of_source(status, wanted.primary); !refusal.empty())
            throw std::runtime_error(refusal);
        const Duration pause = rejoin_pause(!rewind, wanted.term);
        rejoin_due_ = now + std::max<Duration>(pause, retry_every);
        if (pause > Duration{0})
            return;
        if (clone.empty() && restart_after_crash && awaits_restartpoint(wanted, now - rejoin_wanted_since_)) {
            rejoin_due_ = now + membership_->settings.heartbeat_interval / 2;
            return;
        }
        rejoin_request(wanted, driver()->durable().configuration, driver()->durable().self, clone, new_copy_);
    } catch (const std::runtime_error &error) {
        ereport(LOG, (errmsg("pg_ha: cannot be %s: %s", clone.empty() ? "rewound" : "re-cloned", error.what())));
        rejoin_due_ = now + rejoin_after_error;
        return;
    }
    if (!restart_after_crash) {
        ereport(LOG, (errmsg("pg_ha: this server has %s", what.c_str()),
                      errhint("restart_after_crash is off, so restart the server. The rejoin runs before recovery begins.")));
        rejoin_due_ = now + rejoin_retry;
        return;
    }
    ereport(LOG, (errmsg("pg_ha: restarting in place %s", what.c_str())));
    if (clone.empty())
        guarded([&wanted] { mark_shut_down_in_recovery(raw(wanted.own.lsn)); });
    restart_in_place();
}

} // namespace pg_ha
