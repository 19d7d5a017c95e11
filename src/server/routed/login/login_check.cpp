// SPDX-License-Identifier: PostgreSQL
//
// The fingerprint and the rules of a login use the snapshot and the cached rows that the authentication has used. A
// concurrent change therefore either shows as an invalidation, or makes every later fingerprint differ.
#include "login_check.hpp"

#include "login.hpp"
#include "routed/internals/setting_values.hpp"
#include "routed/link/database_commands.hpp"
#include "routed/link/link.hpp"
#include "session/admission.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_parameter_acl.h"
#include "common/hashfn.h"
#include "postmaster/interrupt.h"
#include "storage/sinval.h"
#include "utils/acl.h"
#include "utils/inval.h"
#include "utils/snapmgr.h"
}

#include <algorithm>
#include <span>

namespace pg_ha {

namespace {

bool method_is_repeatable = false;
volatile sig_atomic_t has_been_reloaded = 0;

// After an error in postgresql.conf, PgReloadTime stays as it is, but the postmaster still loads pg_hba.conf. It is a
// template because versions of PostgreSQL differ in the arguments.
template <class... Arguments> void note_reload(Arguments... arguments) {
    has_been_reloaded = 1;
    SignalHandlerForConfigReload(arguments...);
}

// What the catalogs say about a further login. It changes only with an invalidation.
struct ReloginRules {
    bool is_refused = false;

    // The values of CONNECTION LIMIT that apply to the role; -1 means none.
    int role_limit = -1;
    int database_limit = -1;
};

// The conditions are those of InitializeSessionUserId() and CheckMyDatabase().
ReloginRules read_relogin_rules() {
    HeapTuple role_row = SearchSysCache1(AUTHOID, ObjectIdGetDatum(GetAuthenticatedUserId()));
    HeapTuple database_row = SearchSysCache1(DATABASEOID, ObjectIdGetDatum(MyDatabaseId));
    ReloginRules rules = {.is_refused = true};
    if (HeapTupleIsValid(role_row) && HeapTupleIsValid(database_row)) {
        const auto *role = reinterpret_cast<Form_pg_authid>(GETSTRUCT(role_row));
        const auto *database = reinterpret_cast<Form_pg_database>(GETSTRUCT(database_row));
        rules.is_refused = !database->datallowconn || !own_credentials_are_accepted();
        if (!role->rolsuper) {
            rules.role_limit = role->rolconnlimit;
            rules.database_limit = database->datconnlimit;
        }
    }
    for (HeapTuple row : {role_row, database_row})
        if (HeapTupleIsValid(row))
            ReleaseSysCache(row);
    return rules;
}

// Predicts PostgreSQL's answer if a pool closed this backend, and logged in again with the same credentials. Direct
// sessions outlive a change that refuses new logins, so a pool must not close the backends of its open sessions then.
// The prediction admits no client. It leaves out pg_hba.conf, which only the postmaster reloads.
routing::Relogin predict_relogin(const ReloginRules &rules, bool has_expired, bool database_is_locked) {
    if (rules.is_refused || rules.role_limit == 0 || rules.database_limit == 0)
        return routing::Relogin::refused;
    // VALID UNTIL applies only to the password.
    if (has_expired && own_login_has_password())
        return routing::Relogin::refused;
    // The command may come from the group's only session, and then needs only the other backends to exit.
    if (database_is_locked)
        return routing::Relogin::over_limit;
    // Each count includes this backend, as it would include its successor.
    if (rules.role_limit > 0 && CountUserBackends(GetAuthenticatedUserId()) > rules.role_limit)
        return routing::Relogin::over_limit;
    if (rules.database_limit > 0 && CountDBConnections(MyDatabaseId) > rules.database_limit)
        return routing::Relogin::over_limit;
    return routing::Relogin::accepted;
}

// What the catalogs had when this backend had received so many invalidations.
struct LoginCatalogs {
    uint64 invalidations = PG_UINT64_MAX;
    uint64 hash = 0;
    uint64 defaults = 0; // the part of the hash that comes from pg_db_role_setting
    TimestampTz valid_until = DT_NOEND;
    bool may_monitor = false;
    bool is_superuser = false;
    ReloginRules relogin{};
};

LoginCatalogs login_catalogs;
SnapshotData *login_snapshot = nullptr; // until the login's transaction ends
uint64 rules_of_backend = 0;
uint64 rules_of_session = 0;

template <std::size_t count> uint64 hash_of_numbers(const uint64 (&numbers)[count]) {
    return hash_bytes_extended(reinterpret_cast<const unsigned char *>(numbers), sizeof(numbers), 0);
}

// The hashes of rows are added up, so their order does not matter. A standby has the same ones as its primary.
uint64 version_of(const HeapTupleData *row) {
    return hash_of_numbers({row->t_tableOid, HeapTupleHeaderGetRawXmin(row->t_data),
                            ItemPointerGetBlockNumberNoCheck(&row->t_self),
                            ItemPointerGetOffsetNumberNoCheck(&row->t_self)});
}

void add_cached_row(SysCacheIdentifier cache, Datum key) {
    HeapTuple row = SearchSysCache1(cache, key);
    if (row == nullptr)
        return;
    login_catalogs.hash += version_of(row);
    if (bool is_null = true; cache == AUTHNAME)
        if (const Datum until = SysCacheGetAttr(cache, row, Anum_pg_authid_rolvaliduntil, &is_null); !is_null)
            login_catalogs.valid_until = DatumGetTimestampTz(until);
    ReleaseSysCache(row);
}

template <class Visit> void for_each_row(Oid catalog, SnapshotData *snapshot, Visit visit) {
    Relation table = table_open(catalog, AccessShareLock);
    SysScanDesc scan = systable_beginscan(table, InvalidOid, false, snapshot, 0, nullptr);
    while (HeapTuple row = systable_getnext(scan))
        visit(row);
    systable_endscan(scan);
    table_close(table, AccessShareLock);
}

// A row of pg_auth_members.
struct Membership {
    Oid member;
    Oid role;
    uint64 version;
    bool is_followed;
};

// pg_hba.conf and the privilege CONNECT can name any role that this one belongs to. Returns those roles and this one,
// sorted. It scans both catalogs, because up to PostgreSQL 16 each lookup of a cached list walks all earlier lists.
std::span<Oid> add_role_with_groups(Oid role, SnapshotData *snapshot) {
    Buffer rows = new_buffer();
    for_each_row(AuthMemRelationId, snapshot, [&rows](HeapTuple row) {
        const auto *grant = reinterpret_cast<Form_pg_auth_members>(GETSTRUCT(row));
        const Membership found = {grant->member, grant->roleid, version_of(row), false};
        rows.append(reinterpret_cast<const char *>(&found), sizeof(found));
    });
    const std::span all(reinterpret_cast<Membership *>(rows.bytes.data), rows.view().size() / sizeof(Membership));
    std::ranges::sort(all, {}, &Membership::member);
    auto *roles = static_cast<Oid *>(palloc((all.size() + 1) * sizeof(Oid)));
    std::size_t count = 0;
    roles[count++] = role;
    for (std::size_t i = 0; i < count; i++) {
        for (auto each = std::ranges::lower_bound(all, roles[i], {}, &Membership::member);
             each != all.end() && each->member == roles[i] && !each->is_followed; ++each) {
            each->is_followed = true;
            login_catalogs.hash += each->version;
            roles[count++] = each->role;
        }
    }
    const std::span groups(roles, count);
    std::ranges::sort(groups);
    for_each_row(AuthIdRelationId, snapshot, [groups](HeapTuple row) {
        if (std::ranges::binary_search(groups, reinterpret_cast<Form_pg_authid>(GETSTRUCT(row))->oid))
            login_catalogs.hash += version_of(row);
    });
    return groups;
}

bool has_defaults_of_login(HeapTuple row) {
    const auto *defaults = reinterpret_cast<Form_pg_db_role_setting>(GETSTRUCT(row));
    return (defaults->setdatabase == InvalidOid || defaults->setdatabase == MyDatabaseId) &&
           (defaults->setrole == InvalidOid || defaults->setrole == GetAuthenticatedUserId());
}

// Without a snapshot, it reads the current rows. Only a pool needs more than the rules.
void read_login_catalogs(SnapshotData *snapshot) {
    const Oid role = GetAuthenticatedUserId();
    LoginCatalogs &found = login_catalogs = {.invalidations = SharedInvalidMessageCounter};
    found.is_superuser = superuser_arg(role);
    for_each_row(DbRoleSettingRelationId, snapshot,
                 [](HeapTuple row) { login_catalogs.defaults += has_defaults_of_login(row) ? version_of(row) : 0; });
    if (!routed.is_pooled())
        return;
    found.hash = found.defaults;
    found.relogin = read_relogin_rules();
    add_cached_row(AUTHNAME, CStringGetDatum(MyProcPort->user_name));
    add_cached_row(DATABASEOID, ObjectIdGetDatum(MyDatabaseId));
    for_each_row(ParameterAclRelationId, snapshot, [](HeapTuple row) { login_catalogs.hash += version_of(row); });
    // PostgreSQL's own search of the memberships is quadratic too.
    const bool is_member = std::ranges::binary_search(add_role_with_groups(role, snapshot), Oid{ROLE_PG_MONITOR});
    found.may_monitor = found.is_superuser || (is_member && has_privs_of_role(role, ROLE_PG_MONITOR));
}

void update_login_catalogs() {
    AcceptInvalidationMessages();
    if (login_catalogs.invalidations == SharedInvalidMessageCounter)
        return;
    if (IsTransactionState())
        read_login_catalogs(nullptr);
    else
        in_own_transaction([] { read_login_catalogs(nullptr); });
}

// A reload changes these settings in a running backend, but loads no library.
uint64 hash_of_preloaded_libraries() {
    static TimestampTz hashed_at = 0;
    static uint64 hash = 0;
    if (std::exchange(hashed_at, PgReloadTime) == PgReloadTime)
        return hash;
    hash = 0;
    for (const char *name : {"session_preload_libraries", "local_preload_libraries"})
        hash = hash_of_text(reset_text_of(find_setting(name)), hash);
    return hash;
}

uint64 hash_of_rules(bool is_superuser) {
    return hash_of_numbers({is_superuser, login_catalogs.defaults, hash_of_preloaded_libraries()});
}

// The answers of DNS and of login triggers can change at any time.
bool own_login_is_repeatable(TimestampTz now) {
#if PG_VERSION_NUM >= 170000
    if (MyDatabaseHasLoginEventTriggers)
        return false;
#endif
    AcceptInvalidationMessages();
    return method_is_repeatable && login_catalogs.valid_until >= now && SharedInvalidMessageCounter == 0 &&
           MyProcPort->remote_hostname == nullptr && MyProcPort->remote_hostname_resolv == 0;
}

uint32 unreserved_connections() {
    int count = MaxConnections;
    for (const char *name : {"superuser_reserved_connections", "reserved_connections"})
        if (const char *value = GetConfigOption(name, true, false))
            count -= static_cast<int>(strtol(value, nullptr, 10));
    return static_cast<uint32>(count);
}

} // namespace

void note_login(bool router_can_check) {
    method_is_repeatable = router_can_check;
    if (routed.reports())
        login_snapshot = RegisterSnapshot(GetCatalogSnapshot(AuthIdRelationId));
}

// If the catalogs have changed since the snapshot, the rules seem older than they are, which is the safe mistake.
void read_rules_of_login() {
    if (login_snapshot == nullptr)
        return;
    read_login_catalogs(login_snapshot);
    UnregisterSnapshot(std::exchange(login_snapshot, nullptr));
    login_catalogs.invalidations = 0;
    rules_of_backend = rules_of_session = hash_of_rules(GetSessionUserIsSuperuser());
}

std::uint64_t login_rules_of_session() { return rules_of_session; }

// A standby has replayed the session's login by now, so its catalogs are no older than the session's rules.
void continue_login(std::uint64_t rules) {
    rules_of_session = rules;
    if (rules == rules_of_backend)
        return;
    update_login_catalogs();
    if (rules_of_backend != hash_of_rules(login_catalogs.is_superuser))
        ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW),
                        errmsg("pg_ha: closing a backend that has logged in before a change of its role or defaults"),
                        errdetail("The router gives the session another backend.")));
}

// A new backend inherits the postmaster's PgReloadTime. After a reload, no earlier backend has that time.
void report_admission() {
    if (!routed.logged_in)
        pqsignal(SIGHUP, note_reload);
    if (ConfigReloadPending)
        has_been_reloaded = 1;
    // A command that has released the lock has sent its invalidations.
    const bool database_is_locked = own_database_is_locked();
    update_login_catalogs();
    const LoginCatalogs &found = login_catalogs;
    const TimestampTz now = GetCurrentTimestamp();
    static const uint32 connections_max = unreserved_connections();
    const bool is_repeatable = (routed.logged_in || own_login_is_repeatable(now)) && !has_been_reloaded &&
                               admission_is_open() && !database_is_locked;
    send_to_router(
        routing::Admitted{hash_of_numbers({found.hash, found.valid_until < now, static_cast<uint64>(PgReloadTime),
                                           session_table->server_start, RecoveryInProgress(), has_been_reloaded != 0}),
                          is_repeatable, session_table->server_start, static_cast<uint32>(MyProcPid), connections_max,
                          found.may_monitor, found.is_superuser, GetAuthenticatedUserId(), MyDatabaseId,
                          predict_relogin(found.relogin, found.valid_until < now, database_is_locked)});
}

} // namespace pg_ha
