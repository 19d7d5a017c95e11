// SPDX-License-Identifier: PostgreSQL
//
// The fingerprint of a login uses the cached rows that the login itself has used. A concurrent change therefore either
// shows as an invalidation, or makes every later fingerprint differ.
#include "login_check.hpp"

#include "routed.hpp"
#include "session/admission.hpp"
#include "session_state.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "access/genam.h"
#include "access/htup_details.h"
#include "access/table.h"
#include "access/xlog.h"
#include "catalog/pg_auth_members.h"
#include "catalog/pg_authid.h"
#include "catalog/pg_db_role_setting.h"
#include "catalog/pg_parameter_acl.h"
#include "common/hashfn.h"
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "postmaster/interrupt.h"
#include "storage/sinval.h"
#include "utils/acl.h"
#include "utils/catcache.h"
#include "utils/guc.h"
#include "utils/inval.h"
#include "utils/syscache.h"
#include "utils/timestamp.h"
}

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

// What the catalogs had when this backend had received so many invalidations.
struct LoginCatalogs {
    uint64 invalidations = PG_UINT64_MAX;
    uint64 hash = 0;
    TimestampTz valid_until = DT_NOEND;
    bool may_monitor = false;
    bool is_superuser = false;
};

LoginCatalogs login_catalogs;

template <std::size_t count> uint64 hash_of_numbers(const uint64 (&numbers)[count]) {
    return hash_bytes_extended(reinterpret_cast<const unsigned char *>(numbers), sizeof(numbers), 0);
}

// A sum does not depend on the order of the rows.
void add_row_version(const HeapTupleData *row) {
    login_catalogs.hash += hash_of_numbers({row->t_tableOid, HeapTupleHeaderGetRawXmin(row->t_data),
                                            ItemPointerGetBlockNumberNoCheck(&row->t_self),
                                            ItemPointerGetOffsetNumberNoCheck(&row->t_self)});
}

void add_cached_row(SysCacheIdentifier cache, Datum key) {
    HeapTuple row = SearchSysCache1(cache, key);
    if (row == nullptr)
        return;
    add_row_version(row);
    if (bool is_null = true; cache == AUTHNAME)
        if (const Datum until = SysCacheGetAttr(cache, row, Anum_pg_authid_rolvaliduntil, &is_null); !is_null)
            login_catalogs.valid_until = DatumGetTimestampTz(until);
    ReleaseSysCache(row);
}

// pg_hba.conf and the privilege CONNECT can name any role that this one belongs to.
void add_role_with_groups(Oid role) {
    List *roles = lappend_oid(NIL, role);
    for (int i = 0; i < list_length(roles); i++) {
        const Datum member = ObjectIdGetDatum(list_nth_oid(roles, i));
        add_cached_row(AUTHOID, member);
        CatCList *grants = SearchSysCacheList1(AUTHMEMMEMROLE, member);
        for (int each = 0; each < grants->n_members; each++) {
            HeapTuple row = &grants->members[each]->tuple;
            add_row_version(row);
            roles = list_append_unique_oid(roles, reinterpret_cast<Form_pg_auth_members>(GETSTRUCT(row))->roleid);
        }
        ReleaseSysCacheList(grants);
    }
}

bool has_defaults_of_login(HeapTuple row) {
    const auto *defaults = reinterpret_cast<Form_pg_db_role_setting>(GETSTRUCT(row));
    return (defaults->setdatabase == InvalidOid || defaults->setdatabase == MyDatabaseId) &&
           (defaults->setrole == InvalidOid || defaults->setrole == GetAuthenticatedUserId());
}

void add_rows_of(Oid catalog, bool (*matters)(HeapTuple)) {
    Relation table = table_open(catalog, AccessShareLock);
    SysScanDesc scan = systable_beginscan(table, InvalidOid, false, nullptr, 0, nullptr);
    while (HeapTuple row = systable_getnext(scan))
        if (matters(row))
            add_row_version(row);
    systable_endscan(scan);
    table_close(table, AccessShareLock);
}

void read_login_catalogs() {
    const Oid role = GetAuthenticatedUserId();
    login_catalogs = {.invalidations = SharedInvalidMessageCounter};
    add_cached_row(AUTHNAME, CStringGetDatum(MyProcPort->user_name));
    add_cached_row(DATABASEOID, ObjectIdGetDatum(MyDatabaseId));
    add_role_with_groups(role);
    add_rows_of(DbRoleSettingRelationId, has_defaults_of_login);
    add_rows_of(ParameterAclRelationId, [](HeapTuple) { return true; });
    login_catalogs.may_monitor = has_privs_of_role(role, ROLE_PG_MONITOR);
    login_catalogs.is_superuser = superuser_arg(role);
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

void note_login_method(bool router_can_check) { method_is_repeatable = router_can_check; }

// A new backend inherits the postmaster's PgReloadTime. After a reload, no earlier backend has that time.
void report_admission() {
    if (!routed.logged_in)
        pqsignal(SIGHUP, note_reload);
    if (ConfigReloadPending)
        has_been_reloaded = 1;
    AcceptInvalidationMessages();
    if (login_catalogs.invalidations != SharedInvalidMessageCounter)
        in_own_transaction(read_login_catalogs);
    const LoginCatalogs &found = login_catalogs;
    const TimestampTz now = GetCurrentTimestamp();
    static const uint32 connections_max = unreserved_connections();
    send_to_router(routing::Admitted{
        hash_of_numbers({found.hash, found.valid_until < now, static_cast<uint64>(PgReloadTime),
                         session_table->server_start, RecoveryInProgress(), has_been_reloaded != 0}),
        (routed.logged_in || own_login_is_repeatable(now)) && !has_been_reloaded && admission_is_open(),
        session_table->server_start, static_cast<uint32>(MyProcPid), connections_max, found.may_monitor,
        found.is_superuser, GetAuthenticatedUserId(), MyDatabaseId});
}

} // namespace pg_ha
