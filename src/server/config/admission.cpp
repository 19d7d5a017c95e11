// SPDX-License-Identifier: PostgreSQL
//
// Reads must stay possible, so the member does not wait for what it cannot get: with delayed or paused replay, or if it
// cannot apply the version, it opens with what it has. Once open, it stays open. Until a primary has reported its
// version, the member admits clients but decides again for each.
//
// A session was authenticated by the rules that the postmaster had when it forked it. If those are outdated, waiting
// does not help the session, and its client must connect again.
#include "admission.hpp"

#include "server.hpp"
#include "shared/compat.hpp"

extern "C" {
#undef ENABLE_GSS // libpq-be.h would need the Kerberos headers for one pointer that is not used here
#include "access/xlogrecovery.h"
#include "catalog/pg_authid.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "utils/acl.h"
}

namespace pg_ha::config {

namespace {

constexpr uint64 session_wait_ns = second_ns;
constexpr uint64 primary_wait_ns = second_ns / 2;
constexpr uint64 worker_wait_ns = 30 * second_ns;

enum class Verdict {
    open,
    provisional,      // a version to catch up with may still become known
    unknown,          // nothing shows yet that the feature is in use
    behind,           // the member has to catch up
    outdated_session, // the member has caught up since this session was forked
};

// Negative if no primary has reported one.
int64 version_of_primary(const pg_ha::Snapshot &snapshot) {
    for (int i = 0; i < snapshot.member_count; i++) {
        const MemberRow &member = snapshot.members[i];
        if (member.is_primary && is_alive(member) && member.resources[Resource::config_version] >= 0)
            return static_cast<int64>(member.resources[Resource::config_version]);
    }
    return -1;
}

Verdict judge_member() {
    const ConfigStatus status = config_status();
    const uint64 waited_ns = time_since_opening_ns();
    const auto snapshot = cluster_snapshot();
    const bool in_use = status.version > 0 || loaded_stamp[0] != '\0' || newest_reported_version(*snapshot) > 0;
    const Verdict wait = in_use ? Verdict::behind : Verdict::unknown;
    if (status.compared ? status.failed : waited_ns >= worker_wait_ns)
        return Verdict::open;
    if (!status.compared)
        return in_use || waited_ns < session_wait_ns ? wait : Verdict::provisional;
    Verdict admitted = Verdict::open;
    if (RecoveryInProgress() && recovery_min_apply_delay == 0 && GetRecoveryPauseState() == RECOVERY_NOT_PAUSED) {
        const int64 wanted = version_of_primary(*snapshot);
        if (wanted < 0 ? waited_ns < primary_wait_ns : status.version < wanted)
            return wait;
        if (wanted < 0)
            admitted = Verdict::provisional;
    }
    return strcmp(status.stamp, loaded_stamp) == 0 ? admitted : Verdict::outdated_session;
}

Verdict wait_for_verdict(bool is_privileged) {
    const uint64 end = boot_now_ns() + session_wait_ns;
    for (;; pause_ms(10)) {
        const Verdict verdict = judge_member();
        const bool waits = verdict == Verdict::behind || (verdict == Verdict::unknown && !is_privileged);
        if (!waits || boot_now_ns() > end)
            return verdict;
    }
}

} // namespace

uint64 time_since_opening_ns() {
    uint64 never = 0;
    pg_atomic_compare_exchange_u64(&config_state->opened_ns, &never, boot_now_ns());
    return boot_now_ns() - pg_atomic_read_u64(&config_state->opened_ns);
}

void admit_client(const Port *port) {
    if (pg_atomic_read_u32(&shared->armed) == 0 || pg_atomic_read_u32(&config_state->clients_admitted) != 0 ||
        am_walsender)
        return;
    const Oid role = get_role_oid(port->user_name, true);
    if (!OidIsValid(role) || (has_rolreplication(role) && !superuser_arg(role))) // another member
        return;
    const bool is_privileged = is_member_of_role(role, ROLE_PG_MONITOR);
    Verdict verdict = Verdict::unknown;
    raise_on_failure([&] { verdict = wait_for_verdict(is_privileged); });
    if (verdict == Verdict::open)
        pg_atomic_write_u32(&config_state->clients_admitted, 1);
    else if ((verdict == Verdict::behind || verdict == Verdict::outdated_session) && !is_privileged)
        ereport(FATAL,
                (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                 errmsg("sessions are not accepted now: this server is catching up with the cluster's configuration"),
                 errhint("Try again, or connect to another member.")));
}

} // namespace pg_ha::config
