// SPDX-License-Identifier: PostgreSQL
//
// A standby that has started learns only from a primary what it has missed, so without one it stays closed. Once open,
// it stays open. Operators, monitoring and the members' own role can always log in.
//
// A session was authenticated by the files that the postmaster had when it forked it, and by the roles of that moment.
// If those were outdated, waiting does not help the session, and its client must connect again.
#include "admission.hpp"

#include "peers.hpp"
#include "server.hpp"
#include "shared/compat.hpp"

extern "C" {
#undef ENABLE_GSS // libpq-be.h would need the Kerberos headers for one pointer that is not used here
#include "catalog/pg_authid.h"
#include "libpq/crypt.h"
#include "libpq/libpq-be.h"
#include "miscadmin.h"
#include "replication/walsender.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/timestamp.h"
}

namespace pg_ha::config {

namespace {

constexpr uint64 session_wait_ns = second_ns;
constexpr uint64 worker_wait_ns = 30 * second_ns;

// A session notes the time of its start only after the fork.
constexpr int64 fork_time_us = 100000;

const char *password_at_login = "";

// May raise.
const char *stored_password(const Port *port) {
    const char *unused = nullptr, *password = get_role_password(port->user_name, &unused);
    return password != nullptr ? password : "";
}

// A line of pg_hba.conf can depend on the role's groups. PostgreSQL checks NOLOGIN later. May raise.
bool has_same_credentials(Port *port) {
    AcceptInvalidationMessages();
    HbaLine *const line = port->hba;
    hba_getauthmethod(port);
    return std::exchange(port->hba, line) == line && strcmp(password_at_login, stored_password(port)) == 0;
}

bool began_after_proof() {
    if (!rules_are_current())
        return false;
    pg_read_barrier();
    return MyStartTimestamp - fork_time_us > static_cast<int64>(pg_atomic_read_u64(&config_state->rules_proven_at));
}

bool wait_for_current_rules() {
    const uint64 start = boot_now_ns();
    while (!rules_are_current() && boot_now_ns() < start + session_wait_ns) {
        if (Latch *worker = config_state->worker_latch; worker != nullptr && attainable_proof() > rules_proof())
            SetLatch(worker);
        pause_ms(RecoveryInProgress() ? 10 : 2);
    }
    if (!rules_are_current())
        return false;
    const ConfigStatus status = config_status();
    return strcmp(status.stamp, loaded_stamp) == 0 && PgReloadTime >= status.rules_written_at;
}

} // namespace

RulesProof attainable_proof() {
    if (!RecoveryInProgress())
        return RulesProof::as_primary;
    return pg_atomic_read_u32(&config_state->has_caught_up) != 0 ? RulesProof::as_standby : RulesProof::none;
}

void note_proof(RulesProof proof) {
    if (proof <= rules_proof())
        return;
    pg_atomic_write_u64(&config_state->rules_proven_at, GetCurrentTimestamp());
    pg_write_barrier();
    pg_atomic_write_u32(&config_state->rules_proof, static_cast<uint32>(proof));
}

bool would_go_back(const Version &stored, RulesProof attainable) {
    return attainable == RulesProof::none && stored.stamp() != loaded_stamp &&
           stored.number <= strtoll(loaded_stamp, nullptr, 10);
}

// The evidence is then that no member is known to have a newer version.
void prove_without_worker() {
    static uint64 due_since_ns = 0;
    const RulesProof proof = attainable_proof();
    if (proof <= rules_proof()) {
        due_since_ns = 0;
        return;
    }
    if (due_since_ns == 0)
        due_since_ns = boot_now_ns();
    const int64 own = config_status().version;
    if (boot_now_ns() - due_since_ns >= (own > 0 ? worker_wait_ns : session_wait_ns / 2) &&
        own >= newest_reported_version(*cluster_snapshot()))
        note_proof(proof);
}

void note_password(const Port *port) { password_at_login = stored_password(port); }

void admit_client(Port *port) {
    if (began_after_proof() || (am_walsender && is_follower())) // the other followers stream with the source's role
        return;
    const Oid role = get_role_oid(port->user_name, true);
    if (OidIsValid(role) && is_member_of_role(role, ROLE_PG_MONITOR))
        return;
    bool is_member = false, is_current = false;
    raise_on_failure([&] {
        is_member = replication_option("user") == port->user_name;
        is_current = !is_member && wait_for_current_rules();
    });
    if (!is_member && !(is_current && has_same_credentials(port)))
        ereport(FATAL,
                (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                 errmsg("sessions are not accepted now: this server is catching up with the cluster's configuration"),
                 errdetail("It does not know yet whether its login rules and roles are the primary's."),
                 errhint("Try again, or connect to another member. If this lasts, run \"pg_hactl status\".")));
}

} // namespace pg_ha::config
