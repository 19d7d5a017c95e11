// SPDX-License-Identifier: PostgreSQL
//
// A command and a webhook are told independently of each other, each in order, one event at a time.  A call that fails, or
// takes too long, is made again, ever more seldom; the events after it do not wait for that.  So a command has to look at
// who is the primary now, which it is told, too.
//
// A file in the state directory has the number before which all are told.  What was not, because the server stopped, is
// told when it is back: each event at least once, with the same id.
//
// This process adopts whatever a command leaves behind, and ends it.  Where the postmaster is the first process of a
// container, the orphan would be its own otherwise, and its end by a signal would restart every session.
#include "hooks.hpp"

#include "driver/following.hpp"
#include "os/descriptor.hpp"
#include "os/files.hpp"
#include "shared/entry.hpp"
#include "shared/events.hpp"
#include "shared/guc.hpp"
#include "shared/shell.hpp"
#include "shared/standing.hpp"
#include "webhook.hpp"

extern "C" {
#include "utils/guc.h"
}

#include <algorithm>
#include <csignal>
#include <cstdio>
#include <fstream>
#include <list>
#include <memory>
#include <optional>
#include <span>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr uint64 ms = 1000000;
constexpr uint64 limit_ns = 10000 * ms;
constexpr uint64 again_first_ns = 1000 * ms;
constexpr int again_doublings = 6; // about a minute
constexpr int64 given_up_after_s = 86400;
constexpr int64 first_lease_within_s = 2; // after a promotion
constexpr int end_looks = 200;
constexpr long end_look_us = 5000;

struct Call {
    ServerEvent event;
    int failures = 0;
    uint64 due = 0; // BOOTTIME
};

// Who is told: a command, or a webhook.
struct Receiver {
    const char *setting;
    char *const *value; // of it; empty: nobody is told
    const char *file;
    bool (*wants)(const ServerEvent &event);
    bool (*must_wait)(const ServerEvent &event);                                 // called right before `start`
    pid_t (*start)(const ServerEvent &event, const std::string &id, bool first); // 0: it could not be started

    bool begun = false;
    bool broken = false;           // and that was told
    uint64 seen = 0;               // number of the newest event that is told, or in one of these
    std::optional<uint64> saved{}; // what the file says, if there is one
    std::list<Call> waiting{};     // at most twice as many as ha_events has
    pid_t running = 0;             // of waiting.front()
    uint64 give_up = 0;
};

Snapshot present; // what the next command is told about the cluster

// The snapshot of a primary that was frozen still names it as the primary. Only the lease proves that it is.
// Commands publish the primary at the two events that wait here, and would not be called again when the lease comes.
bool command_must_wait(const ServerEvent &event) {
    if (!read_snapshot_head(&present))
        present = {};
    if (lease_holds())
        return false;
    if (strcmp(present.primary_name, present.node_name) == 0) {
        present.primary_name[0] = present.primary_host[0] = '\0';
        present.primary_port = 0;
    }
    if (strcmp(present.role, "primary") != 0)
        return false;
    strlcpy(present.role, "fenced", sizeof(present.role));
    return event.code == "role" || event.code == "new_primary";
}

pid_t start_command(const ServerEvent &event, const std::string &id, bool) {
    return run_shell(guc_hook_command,
                     {"PG_HA_EVENT=" + event_line(event),
                      "PG_HA_EVENT_ID=" + id,
                      "PG_HA_CODE=" + event.code,
                      "PG_HA_REASON=" + event.reason,
                      "PG_HA_CAUSE=" + std::string(to_string(event.cause)),
                      "PG_HA_TERM=" + std::to_string(event.term),
                      "PG_HA_OLD_PRIMARY=" + event.old_primary,
                      "PG_HA_NEW_PRIMARY=" + event.new_primary,
                      "PG_HA_NODE=" + std::string(guc_node_name),
                      "PG_HA_ROLE_NOW=" + std::string(present.role),
                      "PG_HA_PRIMARY_NOW=" + std::string(present.primary_name),
                      "PG_HA_PRIMARY_HOST=" + std::string(present.primary_host),
                      "PG_HA_PRIMARY_PORT=" + (present.primary_port == 0 ? "" : std::to_string(present.primary_port))});
}

Receiver hook = {"pg_ha.hook_command", &guc_hook_command, ".told", [](const ServerEvent &) { return true; }, command_must_wait, start_command};
Receiver webhook = {"pg_ha.webhook_url", &guc_webhook_url, ".posted", webhook_wants, [](const ServerEvent &) { return false; }, start_webhook};

// ---- what is told, and what not yet ---------------------------------------------------------------------------------

std::string told_file(const Receiver &to) { return events_file() + to.file; }

// Without the file nothing was ever told: then the past stays untold.
void begin(Receiver &to) {
    to.begun = true;
    (void)prctl(PR_SET_CHILD_SUBREAPER, 1);
    to.seen = pg_atomic_read_u64(&shared->events_kept);
    if (uint64 told = 0; std::ifstream(told_file(to)) >> told) {
        to.saved = told;
        to.seen = std::min(to.seen, told);
    }
}

void save(Receiver &to) {
    if (to.seen == 0) // before this server belongs to a cluster there is no directory for it
        return;
    uint64 told = to.seen;
    for (const Call &call : to.waiting)
        told = std::min(told, call.event.number - 1);
    if (told == to.saved)
        return;
    const std::string fresh = told_file(to) + ".new";
    if (!(std::ofstream(fresh) << told << "\n"
                               << std::flush) ||
        std::rename(fresh.c_str(), told_file(to).c_str()) != 0)
        fail("write file", told_file(to));
    to.saved = told;
}

// Who is named later is told what happens from then on.
void forget(Receiver &to) {
    if (to.running == 0)
        to.waiting.clear();
    if (to.saved)
        (void)std::remove(told_file(to).c_str());
    to.saved.reset();
}

void take_new(Receiver &to) {
    if (to.waiting.size() >= ha_events_max)
        return;
    for (ServerEvent &event : events_after(to.seen, ha_events_max)) {
        to.seen = event.number;
        if (to.wants(event))
            to.waiting.push_back({std::move(event)});
    }
}

// ---- calls --------------------------------------------------------------------------------------------------------------

// The number alone would come again if the file of events was lost.
std::string event_id(const ServerEvent &event) {
    return std::string(guc_node_name) + "-" + std::to_string(event.number) + "-" + std::to_string(event.at);
}

void finish(Receiver &to, int status) {
    Call &call = to.waiting.front();
    const bool done = WIFEXITED(status) && WEXITSTATUS(status) == 0;
    const bool given_up = !done && (time(nullptr) - call.event.at / 1000000 > given_up_after_s || to.waiting.size() >= ha_events_max);
    if (!done && (call.failures == 0 || given_up))
        ereport(LOG, (errmsg("%s failed for event %s (%s): %s %d", to.setting, event_id(call.event).c_str(), call.event.code.c_str(),
                             WIFEXITED(status) ? "exit status" : "signal", WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status)),
                      given_up ? errdetail("It will not be retried.") : errdetail("It will be retried at increasing intervals.")));
    if (done || given_up) {
        to.waiting.pop_front();
        return;
    }
    call.due = boot_now_ns() + (again_first_ns << std::min(call.failures, again_doublings));
    ++call.failures;
}

void start_next(Receiver &to) {
    const uint64 now = boot_now_ns();
    const auto next = std::min_element(to.waiting.begin(), to.waiting.end(),
                                       [](const Call &a, const Call &b) { return a.due < b.due; });
    if (to.running != 0 || next == to.waiting.end() || next->due > now)
        return;
    if (to.must_wait(next->event)) {
        if (time(nullptr) - next->event.at / 1000000 > first_lease_within_s) // later events, such as "fenced", may pass it now
            next->due = now + again_first_ns;
        return;
    }
    to.waiting.splice(to.waiting.begin(), to.waiting, next);
    to.running = to.start(next->event, event_id(next->event), next->failures == 0);
    to.give_up = now + limit_ns;
    if (to.running == 0)
        finish(to, W_EXITCODE(127, 0)); // as a shell says it
}

// A webhook is one process.  All others come from the command.
bool kill_children(const Receiver &of) {
    const std::unique_ptr<std::FILE, int (*)(std::FILE *)> list(std::fopen("/proc/thread-self/children", "r"), std::fclose);
    bool found = false;
    for (int pid = 0; list && std::fscanf(list.get(), "%d", &pid) == 1;)
        if ((pid == webhook.running) == (&of == &webhook)) {
            found = true;
            kill(pid, SIGKILL);
            (void)waitpid(pid, nullptr, WNOHANG);
        }
    return found;
}

// Whoever loses its parent by that is a child here at the next look.  Not for ever: the kernel holds who waits for a
// file server that is gone, and this server may have to stop.
void end_children(const Receiver &of) {
    for (int looks = 0; looks < end_looks && kill_children(of); looks++)
        pg_usleep(end_look_us);
}

void collect(Receiver &to) {
    int status = SIGKILL; // as end_children() ends it
    if (to.running == 0 || (waitpid(to.running, &status, WNOHANG) == 0 && boot_now_ns() < to.give_up))
        return;
    end_children(to);
    to.running = 0;
    finish(to, status);
}

long next_look_ms(const Receiver &to) {
    uint64 due = to.running != 0 ? to.give_up : UINT64_MAX;
    if (to.running == 0)
        for (const Call &call : to.waiting)
            due = std::min(due, call.due);
    const uint64 now = boot_now_ns();
    return due <= now ? 10 : static_cast<long>(std::min<uint64>((due - now) / ms + 1, idle_ms));
}

// A follower that joins its promoted site has the source's settings until it loads the version of its new primary.
// Its list of followers marks that time across restarts. An unfinished "pg_hactl promote" still needs that list.
bool may_have_settings_of_source() {
    static bool has_own = false;
    static Snapshot cluster;
    if (is_follower() || !has_state_entry(followers_file))
        return false;
    const double loaded = strtod(GetConfigOption("pg_ha.config_version", true, false), nullptr);
    if (!has_own && read_snapshot(&cluster))
        for (const MemberRow &member : std::span(cluster.members, cluster.member_count))
            has_own = has_own || (member.is_primary && (member.self || member.resources[Resource::config_version] <= loaded));
    if (has_own && !has_state_entry(former_source_file))
        os::remove_tree(state_directory() + std::string(followers_file));
    return !has_own;
}

void tell(Receiver &to) {
    if (!to.begun)
        begin(to);
    collect(to);
    take_new(to);
    const bool is_held = has_duties_of_source() || may_have_settings_of_source();
    if ((*to.value)[0] == '\0')
        return forget(to);
    if (!is_held)
        start_next(to);
    save(to);
}

} // namespace

long run_hooks() {
    long wait = idle_ms;
    for (Receiver *to : {&hook, &webhook}) {
        const Failure failure = run_cpp([to] { tell(*to); });
        if (failure.failed && !to->broken)
            ereport(LOG, (errmsg("pg_ha: %s: %s", to->setting, failure.text)));
        to->broken = failure.failed;
        wait = std::min(wait, next_look_ms(*to));
    }
    return wait;
}

void stop_hooks() {
    for (const Receiver *to : {&hook, &webhook})
        if (to->running != 0)
            end_children(*to);
}

} // namespace pg_ha
