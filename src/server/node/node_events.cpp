// SPDX-License-Identifier: PostgreSQL
//
// Events of which the core does not know: what the manager worker did, what became of a rejoin, what has changed among
// the members, and how many commits the fence has refused.
#include "node_worker.hpp"

#include "http/resources.hpp"
#include "os/strings.hpp"
#include "shared/events.hpp"
#include "shared/health.hpp"
#include "start/rejoin.hpp"
#include "snapshot.hpp"

#include <ranges>
#include <span>
#include <stdexcept>

namespace pg_ha {

namespace {

constexpr Duration refusals_told_every = std::chrono::seconds(10);

// A member's restart takes less, and so sends no alert.
constexpr Duration degraded_reported_after = std::chrono::seconds(60);

// The last report that a primary sent while it was the primary. It may have restarted and sent another one since.
class PrimaryResources {
public:
    void remember(const Snapshot &snapshot, Instant now) {
        for (const MemberRow &row : std::span(snapshot.members, static_cast<std::size_t>(snapshot.member_count)))
            if (row.is_primary && strcmp(row.role, "primary") == 0 && !row.resources.empty()) {
                name_ = row.name;
                report_ = row.resources;
                at_ = now;
            }
    }

    ResourceReport of(const std::string &name, Instant now) const {
        return name == name_ ? report_.older_by_ms((now - at_) / std::chrono::milliseconds(1)) : ResourceReport{};
    }

private:
    std::string name_;
    ResourceReport report_;
    Instant at_;
};

} // namespace

Note NodeWorker::note_now(const char *code, const std::string &text) {
    const Status status = driver()->status();
    return {status.role, status.role, status.term, membership_->control.sample().local.position, text, code};
}

void NodeWorker::take_manager_notes() {
    ManagerNote said;
    while (take_manager_note(&said))
        membership_->control.note(note_now(said.code, said.text));
}

// While there is still time.
void NodeWorker::raise_alarm(const std::string &alarm) {
    if (alarm == alarm_)
        return;
    alarm_ = alarm;
    const std::string text = alarm.empty() ? "can follow every other member again" : alarm;
    if (alarm.empty())
        ereport(LOG, (errmsg("pg_ha: this server %s", text.c_str())));
    else
        ereport(WARNING, (errmsg("pg_ha: this server %s", text.c_str()),
                          errdetail("PostgreSQL stops recovery on a standby where this setting is lower than on its primary."),
                          errhint("Run \"pg_hactl doctor\" on this host.")));
    const EventRow row = event_row(note_now("cannot_follow", text));
    write_event(&row);
}

// Once, by the first worker after it.
void NodeWorker::report_rejoin() {
    try {
        const bool later = rejoin_was_to_later_timeline();
        if (const std::string report = rejoin_take_report(); !report.empty())
            membership_->control.note(note_now("rejoined", report));
        if (later) // once only, so after the report is stored: a later worker does not know what this one has streamed
            membership_->control.now_fresh();
    } catch (const std::runtime_error &error) { // no reason not to take part
        ereport(LOG, (errmsg("pg_ha: could not determine the outcome of the rejoin: %s", error.what())));
    }
}

void NodeWorker::tell_new_primary(const Change &change) {
    ereport(LOG, (errmsg("pg_ha: %s is the primary: %s", change.new_primary.c_str(), change.text.c_str())));
    EventRow row = event_row(note_now(change.code, change.text));
    strlcpy(row.old_primary, change.old_primary.c_str(), sizeof(row.old_primary));
    strlcpy(row.new_primary, change.new_primary.c_str(), sizeof(row.new_primary));
    row.length_ms = change.without < Duration{0} ? -1 : std::chrono::duration_cast<std::chrono::milliseconds>(change.without).count();
    strlcpy(row.at_risk, change.at_risk.c_str(), sizeof(row.at_risk));
    strlcpy(row.cause, to_string(change.cause), sizeof(row.cause));
    write_event(&row);
    failed_primary_ = change.cause == LossCause::switchover || change.cause == LossCause::clean_stop ? "" : change.old_primary;
}

void NodeWorker::tell_changes(Instant now) {
    static PrimaryResources primary_resources;
    Membership &m = *membership_;
    if (const PrimaryLoss loss = m.control.take_primary_lost(); loss.known())
        m.watch.primary_lost(loss, now);
    for (const Change &change : m.watch.look(driver()->status(), now)) {
        if (!change.new_primary.empty())
            tell_new_primary(change);
        else
            m.control.note(note_now(change.code, change.text));
        if (!change.old_primary.empty() && change.without >= Duration{0}) { // a failover that this server has seen
            const HostVerdict host = host_verdict(change.old_primary, primary_resources.of(change.old_primary, now));
            m.control.note(note_now(host.code, host.text));
        }
    }
    primary_resources.remember(*snapshot_, now);
    tell_health();
    tell_verdict(now);
    if (now < refused_due_)
        return;
    if (const std::uint64_t refused = pg_atomic_exchange_u64(&shared->refused_commits, 0); refused != 0) {
        m.control.note(note_now("commits_refused", std::to_string(refused) +
                                                       " commits or statements that write were refused, or left without an answer"));
        refused_due_ = now + refusals_told_every;
    }
}

// Once when a trouble begins, and once when it is over.
void NodeWorker::tell_health() {
    static HealthTable now;
    if (!read_health(&now))
        return;
    for (int i = 0; i < ha_checks_max; i++) {
        const HealthRow &row = now.rows[i];
        const bool bad = row.problem[0] != '\0';
        if (bad == troubles_.test(i))
            continue;
        troubles_.set(i, bad);
        membership_->control.note(bad ? note_now("problem", std::string(row.problem) + ": " + row.hint)
                                      : note_now("problem_over", row.name));
    }
}

// Only the primary reports, so that the cluster sends one alert. A predecessor may have sent `degraded`, so each new
// primary reports once that the cluster is healthy.
void NodeWorker::tell_verdict(Instant now) {
    const bool is_primary = strcmp(snapshot_->role, "primary") == 0;
    const bool is_healthy = strcmp(snapshot_->health, health_healthy) == 0;
    degraded_since_ = is_primary && !is_healthy ? std::min(degraded_since_, now) : never;
    if (!is_primary)
        reported_healthy_.reset();
    if (!is_primary || reported_healthy_ == is_healthy)
        return;
    if (!is_healthy && now - degraded_since_ < degraded_reported_after)
        return;
    reported_healthy_ = is_healthy;
    const std::string problems = os::join(os::lines_of(snapshot_->problems), "; ");
    membership_->control.note(is_healthy ? note_now("healthy", "the cluster is healthy")
                                         : note_now("degraded", "the cluster is degraded: " + problems));
}

// What this server knew before it was started.
PrimarySeen last_primary() {
    for (const ServerEvent &event : events_after(0, ha_events_max) | std::views::reverse)
        if (!event.new_primary.empty())
            return {event.new_primary, static_cast<Term>(event.term)};
    return {};
}

} // namespace pg_ha
