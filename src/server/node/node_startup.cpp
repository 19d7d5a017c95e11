// SPDX-License-Identifier: PostgreSQL
//
// How a server becomes a member: as a clone that finds the cluster's secret in its data directory,
// or by ha_bootstrap().  Until then the port is closed, and the status says what is waited for.
// Every obstacle is looked at again once a second, so removing it is enough.
//
// ha_bootstrap() is answered only when its session, and every other, can commit: the lease runs, and
// only then does the secret get its name and is the fence armed.  If that does not come about, everything is undone.
// Its request is taken at that moment, so until then the session may take it back.
#include "node_worker.hpp"

#include "driver/rejoin_journal.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "os/signals_blocked.hpp"
#include "router_key_file.hpp"
#include "shared/guc.hpp"
#include "machine.hpp"
#include "start/rejoin.hpp"
#include "shared/member_addresses.hpp"
#include "shared/standing.hpp"
#include "shared/verification.hpp"
#include "shared/wake_sources.hpp"

extern "C" {
#include "access/xlog.h"
#include "access/xlogrecovery.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
}

#include <cstdio>
#include <future>
#include <stdexcept>
#include <system_error>
#include <thread>
#include <utility>
#include <unistd.h>

namespace pg_ha {

using std::chrono::seconds;

namespace {

constexpr Duration recovery_poll = std::chrono::milliseconds(10); // commits wait for us when it is over
constexpr Duration bootstrap_patience = seconds(8);               // ha_bootstrap() itself waits a little longer

void require_undone() {
    if (const char *path = undo_bootstrap())
        throw std::system_error(errno, std::generic_category(), std::string("could not remove file \"") + path + "\"");
}

// The moment in which the cluster begins to exist.
void keep_secret() {
    if (rename(unfinished_secret_file(), secret_file()) != 0 || !sync_directory(parent_of(secret_file())))
        throw std::system_error(errno, std::generic_category(),
                                std::string("could not create file \"") + secret_file() + "\"");
}

// This server replays its own crash and will then open for writes by itself: no time to take part.
bool in_crash_recovery() {
    return GetRecoveryState() == RECOVERY_STATE_CRASH && access(STANDBY_SIGNAL_FILE, F_OK) != 0;
}

// As of the last probe. The probe runs in a thread, because it can block for seconds.
std::string last_running_peer() {
    static std::future<std::string> probe;
    static std::string found;
    if (probe.valid() && probe.wait_for(seconds(0)) == std::future_status::ready)
        found = probe.get();
    if (!probe.valid()) {
        std::packaged_task<std::string(std::string)> task(find_running_peer);
        probe = task.get_future();
        const os::SignalsBlocked blocked;
        std::thread(std::move(task), std::string(guc_peers)).detach();
    }
    return found;
}

std::string first_step() {
    if (const RejoinJournal last = read_rejoin_journal(state_directory()); last.joins() && last.phase == RejoinPhase::given_up)
        return "ha_join() has failed, and can be repeated: " + last.text;
    if (const std::string peer = last_running_peer(); !peer.empty())
        return "the peer at " + peer + " has one, so run SELECT ha_invite() there, and pass the result to ha_join() here";
    return "run SELECT ha_bootstrap() on the first server, and ha_join() on each other one";
}

// `was_promoted` leaves what pg_hactl promote needs for the rest of its work.
void end_following(bool was_promoted) {
    const std::string directory = state_directory();
    if (was_promoted)
        os::move(directory + source_file, directory + former_source_file);
    else
        for (const char *name : {source_file, source_password_file, forced_file})
            os::remove_tree(directory + name);
    os::remove_tree(directory + promotion_file);
    os::sync_directory(directory);
    pg_atomic_write_u32(&shared->is_follower, 0);
}

void require_valid(const Settings &settings) {
    for (const SettingError &error : validate(settings))
        throw std::runtime_error(error.message + ": " + error.hint);
}

} // namespace

NodeWorker::Membership::Membership(const Credentials &given)
    : credentials(given), settings(make_settings(given.secret)), file(state_directory(), echo_file_name),
      identity(choose_identity(file, given.secret, settings)),
      control(settings.node_name), watch(last_primary()), peers(guc_peers) {
    require_valid(settings);
}

// Empty: nothing keeps this server from taking part.
std::string NodeWorker::why_passive() const {
    // The state directory lies beside the data directory, so it survives pg_dropcluster.
    if (guc_node_name[0] == '\0' && has_traces_of_cluster())
        return std::string("pg_ha.node_name is not set: Set it, and restart. If this is a new, empty server, stop it "
                           "instead, and remove pg_ha.echo, standby.signal and \"") +
               state_directory() + "\"";
    if (guc_missing())
        return std::string(guc_missing()) + ": " + guc_missing_hint();
    if (in_crash_recovery())
        return "PostgreSQL is starting up, or replays its WAL after a crash";
    if (bootstrap_)
        return RecoveryInProgress() ? "a standby cannot start a cluster" : "";
    const Standing found = standing();
    if (found == Standing::cut_off)
        return std::string("this server is a member of a cluster, but the cluster's secret is not in \"") +
               secret_file() + "\": if the file is lost or this is a base backup, copy it from a member; the server then continues";
    if (found != Standing::member)
        return "no cluster yet: " + first_step();
    if (!RecoveryInProgress() && !is_follower() && read_state(state_directory(), echo_file_name).condition != StateCondition::valid)
        return std::string("PostgreSQL is writable and has the secret of a cluster, but no valid state in \"") +
               state_directory() + "\": restart it, and it joins as a standby";
    return "";
}

void NodeWorker::try_to_start() {
    const Instant now = runtime_.now();
    const std::optional<Asked> asked = look_at_request();
    const bool bootstraps = asked && std::holds_alternative<mailbox::Bootstrap>(asked->command);
    bootstrap_ = bootstraps && !shared->fence.is_armed() ? asked->request : 0;
    if (now < retry_due_ && !woken_ && !bootstrap_)
        return;
    woken_ = false;
    retry_due_ = now + (in_crash_recovery() ? recovery_poll : retry_every);
    try {
        if (const std::string why = why_passive(); !why.empty())
            stay_passive(why);
        else if (is_follower())
            start_following();
        else
            start_membership();
    } catch (const CredentialError &error) {
        stay_passive(std::string(error.what()) + ". " + error.hint());
    } catch (const std::runtime_error &error) {
        stay_passive(error.what());
    }
}

void NodeWorker::stay_passive(const std::string &why) {
    runtime_.close();
    membership_.reset();
    following_.reset();
    if (why != passive_reason_ || bootstrap_)
        ereport(LOG, (errmsg("pg_ha: %s: %s", bootstrap_ ? "cannot bootstrap" : "not taking part in a cluster", why.c_str()),
                      bootstrap_ ? 0 : errhint("Run \"pg_hactl doctor\" on this host.")));
    passive_reason_ = why;
    write_status();
    if (!bootstrap_)
        return;
    if (const char *path = undo_bootstrap()) // tried again by the next call, and at the next start
        ereport(LOG, (errcode_for_file_access(), errmsg("pg_ha: could not remove file \"%s\": %m", path)));
    (void)take_request(bootstrap_); // unless it was taken before, or back
    answer_request(std::exchange(bootstrap_, 0), Said::refused, "", why.c_str());
}

void NodeWorker::start_membership() {
    if (bootstrap_)
        require_undone();
    else
        settle_secret();
    const CredentialFiles files = credential_files();
    membership_ = std::make_unique<Membership>(bootstrap_ ? Credentials{make_secret(), read_certificate(files)} : read_credentials(files));
    Membership &m = *membership_;
    if (bootstrap_)
        write_secret(unfinished_secret_file(), m.credentials.secret); // before anything is saved
    DurableState &state = m.identity.state;
    state.writes_on = elected_timeline(state.self);
    if (rejoin_was_done())
        state.by_hand = Timeline::none; // that WAL is gone
    new_copy_ = rejoin_was_clone();
    stale_copy_pause_ = rejoin_pause_after_stale_copy();
    if (!begin_run(state, m.file))
        throw std::runtime_error(std::string("could not write the state file in \"") + state_directory() +
                                 "\", or " + echo_file_name + " in the data directory");
    note_machine();
    m.control.close_gate();
    runtime_.open(make_net_options(m.credentials, m.settings, state.self));
    m.opened_as = state.self;
    note_certificate(m.credentials);
    update_router_key_file(m.credentials.secret);
    m.disk.emplace(runtime_, [this] { return postmaster_died_ || quit_requested(); });
    m.driver.emplace(Ports{runtime_, m.file, runtime_, m.control, &*m.disk}, m.settings, state, m.control.sample().local,
                     strong_random());
    m.driver->start();
    if (!bootstrap_)
        shared->fence.arm(); // its secret may have come while it ran as an ordinary standby
    report_rejoin();
    passive_reason_.clear();
    if (bootstrap_) {
        bootstrap_deadline_ = runtime_.now() + bootstrap_patience;
        const Timeline timeline = m.control.sample().local.position.timeline;
        m.driver->handle(Bootstrap{m.credentials.secret.cluster, m.settings.system_identifier, timeline});
    }
}

// A promotion is complete once the state file has the cluster.
void NodeWorker::start_following() {
    const bool has_cluster = !read_state(state_directory()).state.configuration.members.empty();
    if (has_cluster && os::exists(state_directory() + std::string(promotion_file))) {
        end_following(true);
        return start_membership();
    }
    following_ = std::make_unique<FollowerNode>(runtime_);
    passive_reason_.clear();
    follow();
}

void NodeWorker::follow() {
    const FollowerNode::Outcome outcome = following_->work(runtime_.now());
    if (outcome == FollowerNode::Outcome::continues) {
        if (following_->take_changed())
            write_status();
        const std::string &wanted = following_->restart_reason();
        const std::string why = pg_atomic_read_u32(&shared->replay_fell_short) != 0 ? replay_fell_short_text
                                : wanted.empty()                                    ? why_replay_is_stuck()
                                                                                    : wanted;
        if (why.empty() || !restart_after_crash || postmaster_stops())
            return;
        ereport(LOG, (errmsg("pg_ha: restarting this follower in place: %s", why.c_str())));
        restart_in_place();
    }
    following_.reset();
    runtime_.close();
    if (outcome == FollowerNode::Outcome::found_primary)
        end_following(false);
    start_membership();
    if (outcome == FollowerNode::Outcome::promoted) {
        Membership &m = *membership_;
        const Timeline timeline = m.control.sample().local.position.timeline;
        m.driver->handle(Bootstrap{m.credentials.secret.cluster, m.settings.system_identifier, timeline});
        m.driver->wait_for_disk();
        if (m.driver->durable().configuration.members.empty())
            throw std::runtime_error("could not write the state file of the new cluster");
        verification_done();
        end_following(true);
    }
    ereport(LOG, (errmsg("pg_ha: this site has been promoted, and this server follows its source no more")));
    write_status();
}

void NodeWorker::finish_bootstrap() {
    const Status status = driver()->status();
    const bool leads = status.role == Role::primary && boot_now_ns() < shared->fence.lease_until_ns();
    if (pg_atomic_read_u32(&shared->desk.request) != bootstrap_ || (leads && !take_request(bootstrap_)))
        return stay_passive("the call of ha_bootstrap() was cancelled");
    if (!leads) {
        if (runtime_.now() >= bootstrap_deadline_)
            stay_passive("the first term could not be started: " + status.reason);
        return;
    }
    try {
        keep_secret();
    } catch (const std::system_error &error) {
        return stay_passive(error.what());
    }
    shared->fence.arm();
    const auto request = std::exchange(bootstrap_, 0);
    write_status(); // the session's next statement must find a member
    answer_request(request, Said::begun, "", "");
}

} // namespace pg_ha
