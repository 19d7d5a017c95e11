// SPDX-License-Identifier: PostgreSQL
//
// Methods that identify the peer of the connection would identify the router, and so give its identity to any client.
// They are refused, whether PostgreSQL would accept the router or not.
#include "login.hpp"

#include "login_check.hpp"
#include "login_defaults.hpp"
#include "routed/link/client_facts.hpp"
#include "routed/link/link.hpp"
#include "shared/compat_logins.hpp"
#include "shared/sessions.hpp"

extern "C" {
#include "libpq/auth.h"
#include "libpq/crypt.h"
#include "libpq/hba.h"
#include "storage/ipc.h"
#include "catalog/pg_authid.h"
#include "access/htup_details.h"
#include "utils/acl.h"
#include "utils/builtins.h"
}

namespace pg_ha {

namespace {

routing::Pin login_pin = routing::Pin::none;
bool method_is_checked = false;
bool login_has_password = false;
uint64 login_hash = 0;

// An expired password counts as none.
uint64 hash_of_login(const char *role, bool has_password) {
    const char *secret = has_password ? password_of_role(role) : nullptr;
    const char *text = psprintf("%s %s", role, secret != nullptr ? secret : "");
    return hash_of_text(text, 0);
}

bool credentials_are_accepted(Oid user, Oid database, bool has_password, uint64 hash) {
    HeapTuple row = SearchSysCache1(AUTHOID, ObjectIdGetDatum(user));
    if (!HeapTupleIsValid(row))
        return false;
    const auto *role = reinterpret_cast<Form_pg_authid>(GETSTRUCT(row));
    const bool is_admitted = role->rolcanlogin && hash_of_login(NameStr(role->rolname), has_password) == hash;
    ReleaseSysCache(row);
    return is_admitted && SearchSysCacheExists1(DATABASEOID, ObjectIdGetDatum(database)) &&
           DatumGetBool(DirectFunctionCall3(has_database_privilege_id_id, ObjectIdGetDatum(user),
                                            ObjectIdGetDatum(database), CStringGetTextDatum("CONNECT")));
}

bool passes_through_router(const HbaLine *line) {
    if (line->clientcert != clientCertOff)
        return false;
    switch (line->auth_method) {
    case uaCert:
    case uaGSS:
    case uaIdent:
    case uaPeer:
    case uaSSPI:
        return false;
    default:
        return true;
    }
}

// The role's "StoredKey:ServerKey" if it has just logged in with SCRAM, or null.
const char *scram_keys_of_login(const Port *port) {
    if (port->hba->auth_method != uaSCRAM && port->hba->auth_method != uaMD5)
        return nullptr;
    const char *secret = password_of_role(port->user_name);
    if (secret == nullptr || get_password_type(secret) != PASSWORD_TYPE_SCRAM_SHA_256)
        return nullptr;
    return strrchr(secret, '$') + 1;
}

void release_slot(int /*code*/, Datum argument) {
    auto *slot = reinterpret_cast<SessionSlot *>(argument); // NOLINT(performance-no-int-to-ptr)
    pg_atomic_write_u64(&slot->brief_state_start, 0);
    pg_atomic_write_u32(&slot->routed_pid, 0);
}

} // namespace

// With these keys and the exchange that it has relayed, a router can log in as the client. So a peer that has not
// proved the router key must never get them.
void after_routed_authentication(Port *port, int status) {
    if (!routed.active || status != STATUS_OK)
        return;
    check_login_method();
    if (routed.request.resumes || routed.request.splitting == routing::Splitting::standby)
        remember_server_values();
    const UserAuth method = port->hba->auth_method;
    login_has_password = method == uaSCRAM || method == uaMD5 || method == uaPassword;
    login_hash = hash_of_login(port->user_name, login_has_password);
    const char *keys = scram_keys_of_login(port);
    note_login(keys != nullptr || method == uaTrust);
    if (keys != nullptr && routed.proven && !routed.request.resumes)
        send_to_router(routing::ScramSecret{keys});
    // A relayed MD5 exchange reveals nothing that the router could use again.
    const bool has_password =
        routed.request.keeps_passwords && takes_password(method) && !(routed.proven && method == uaMD5);
    if (keys == nullptr && method != uaTrust && !has_password)
        login_pin = routing::Pin::password;
}

routing::Pin pin_of_login() { return login_pin; }

bool own_login_has_password() { return login_has_password; }

bool own_credentials_are_accepted() {
    return credentials_are_accepted(GetAuthenticatedUserId(), MyDatabaseId, login_has_password, login_hash);
}

bool login_is_repeatable(const SessionSlot &slot) {
    return credentials_are_accepted(slot.login_role, slot.database, slot.has_password, slot.login_hash) &&
           is_member_of_role(slot.login_role, slot.current_role);
}

void check_login_method() {
    const HbaLine *line = MyProcPort->hba;
    if (line == nullptr || std::exchange(method_is_checked, true) || passes_through_router(line))
        return;
    const char *method = line->clientcert != clientCertOff ? "cert" : hba_authname(line->auth_method);
    ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                    errmsg("authentication method \"%s\" cannot be used through pg_ha_router", method),
                    errhint("Connect to the server directly, or use scram-sha-256 for this client in pg_hba.conf.")));
}

void take_session_slot(std::string_view backend_key) {
    SessionSlot *slot = own_session_slot();
    slot->connection = routed.request.connection;
    slot->cancel_key = routed.request.cancel_key;
    if (slot->cancel_key == 0 && !routing::decode(backend_key, slot->cancel_key))
        elog(FATAL, "BackendKeyData is too short");
    slot->login_role = GetAuthenticatedUserId();
    slot->current_role = slot->login_role;
    slot->database = MyDatabaseId;
    slot->has_password = login_has_password;
    slot->login_hash = login_hash;
    slot->splitting = routed.request.splitting;
    pg_atomic_write_u32(&slot->cancel_is_pending, 0);
    slot->is_pooled = routed.is_pooled();
    slot->is_kept = false;
    slot->has_guarding_pin = false;
    slot->ends_with_transaction = false;
    slot->kept_for[0] = '\0';
    slot->hidden_pin = routing::Pin::none;
    pg_atomic_write_u32(&slot->signals_ended, pg_atomic_read_u32(&slot->signals_begun));
    pg_atomic_write_u64(&slot->pool_reported_ns, 0);
    pg_atomic_write_u32(&slot->untracked_pid, 0);
    slot->read_only = routed.request.read_only;
    slot->pin = routed.reports() ? login_pin : routing::Pin::replication;
    strlcpy(slot->router_address, routed.router_address, sizeof(slot->router_address));
    publish_client_facts(slot);
    on_shmem_exit(release_slot, PointerGetDatum(slot));
    pg_write_barrier();
    pg_atomic_write_u32(&slot->routed_pid, MyProcPid);
}

} // namespace pg_ha
