// SPDX-License-Identifier: PostgreSQL
//
// A router without a key counts as the client, here as in pg_hba.conf.
#include "client_facts.hpp"

#include "client_pids.hpp"
#include "link.hpp"

extern "C" {
#include "catalog/pg_proc.h"
#include "utils/builtins.h"
}

#include <algorithm>
#include <arpa/inet.h>
#include <openssl/crypto.h>
#include <openssl/ssl.h>

namespace pg_ha {

namespace {

uint8 client_cancel_tail[routing::cancel_tail_bytes] = {};
PgBackendSSLStatus client_tls = {};
bool shows_client_tls = false;

uint16 tls_version_of(int setting) {
    return setting == PG_TLS_ANY ? 0 : static_cast<uint16>(TLS1_VERSION + setting - PG_TLS1_VERSION);
}

Datum client_tls_text(FunctionCallInfo fcinfo, const char *value) {
    fcinfo->isnull = !routed.request.client_uses_tls;
    return CStringGetTextDatum(value);
}

Datum client_tls_is_used(FunctionCallInfo /*fcinfo*/) { return BoolGetDatum(routed.request.client_uses_tls); }
Datum client_tls_version(FunctionCallInfo fcinfo) { return client_tls_text(fcinfo, client_tls.ssl_version); }
Datum client_tls_cipher(FunctionCallInfo fcinfo) { return client_tls_text(fcinfo, client_tls.ssl_cipher); }

bool function_has_text(HeapTuple function, AttrNumber column, const char *expected) {
    bool is_null = false;
    const Datum value = SysCacheGetAttr(PROCOID, function, column, &is_null);
    if (is_null)
        return false;
    char *actual = TextDatumGetCString(value); // NOLINT(performance-no-int-to-ptr)
    const bool is_equal = strcmp(actual, expected) == 0;
    pfree(actual);
    return is_equal;
}

// The extension sslinfo reads the state of the socket, which must stay as it is. Returns what to call instead, or null.
PGFunction sslinfo_substitute(Oid oid) {
    HeapTuple function = SearchSysCache1(PROCOID, ObjectIdGetDatum(oid));
    if (function == nullptr)
        return nullptr;
    PGFunction found = nullptr;
    if (function_has_text(function, Anum_pg_proc_probin, "$libdir/sslinfo"))
        for (const auto &[symbol, substitute] :
             {std::pair("ssl_is_used", &client_tls_is_used), std::pair("ssl_version", &client_tls_version),
              std::pair("ssl_cipher", &client_tls_cipher)})
            if (function_has_text(function, Anum_pg_proc_prosrc, symbol))
                found = substitute;
    ReleaseSysCache(function);
    return found;
}

void change_activity(void (*change)()) {
#pragma GCC diagnostic push
#ifndef __clang__
#pragma GCC diagnostic ignored "-Wvolatile" // PostgreSQL's macros increment a volatile counter
#endif
    PGSTAT_BEGIN_WRITE_ACTIVITY(MyBEEntry);
    change();
    PGSTAT_END_WRITE_ACTIVITY(MyBEEntry);
#pragma GCC diagnostic pop
}

// Returns false for a loopback address. A mapped one would miss the IPv4 lines of pg_hba.conf.
bool parse_remote_address(const char *host, uint16 port, SockAddr *address) {
    if (sockaddr_in four = {AF_INET, htons(port), {}, {}}; inet_pton(AF_INET, host, &four.sin_addr) == 1) {
        memcpy(&address->addr, &four, address->salen = sizeof(four));
        return ntohl(four.sin_addr.s_addr) >> 24 != IN_LOOPBACKNET;
    }
    sockaddr_in6 six = {AF_INET6, htons(port), 0, {}, 0};
    if (inet_pton(AF_INET6, host, &six.sin6_addr) != 1 || IN6_IS_ADDR_V4MAPPED(&six.sin6_addr))
        reject_router_message();
    memcpy(&address->addr, &six, address->salen = sizeof(six));
    return !IN6_IS_ADDR_LOOPBACK(&six.sin6_addr);
}

// As a startup parameter, it is also the value to which RESET returns.
void change_application_name(std::string_view name) {
    static const config_string *setting = as_text(find_setting("application_name"));
    if (name != setting->reset_val)
        SetConfigOption("application_name", c_string(name), PGC_BACKEND, PGC_S_CLIENT);
}

// The setting is a Boolean, or from PostgreSQL 18 on a list.
void log_repeated_login() {
    const char *setting = GetConfigOption("log_connections", false, false);
    if (bool is_on = false; parse_bool(setting, &is_on) ? is_on : setting[0] != '\0')
        ereport(LOG_SERVER_ONLY, (errmsg("connection authorized in a pool: user=%s database=%s host=%s",
                                         MyProcPort->user_name, MyProcPort->database_name, MyProcPort->remote_host)));
}

} // namespace

// A client on the router's own host keeps the router's address. Its loopback address would mean this server's host.
void take_client_address(std::string_view address, uint16 port) {
    static const Port of_router = *MyProcPort;
    static char host[INET6_ADDRSTRLEN];
    static char port_text[12];
    host[address.copy(host, sizeof(host) - 1)] = '\0';
    pg_ltoa(port, port_text);
    SockAddr parsed = {};
    const bool is_remote = parse_remote_address(host, port, &parsed);
    MyProcPort->raddr = is_remote ? parsed : of_router.raddr;
    MyProcPort->remote_host = is_remote ? host : of_router.remote_host;
    MyProcPort->remote_port = is_remote ? port_text : of_router.remote_port;
    MyProcPort->remote_hostname = is_remote ? nullptr : of_router.remote_hostname;
    if (routed.logged_in)
        change_activity([] {
            MyBEEntry->st_clientaddr = MyProcPort->raddr;
            MyBEEntry->st_clienthostname[0] = '\0';
        });
}

routing::TlsRules tls_rules_of_server() {
    // By name, because the variable SSLCipherSuites belongs to ssl_tls13_ciphers from PostgreSQL 18 on.
    const char *ciphers = GetConfigOption("ssl_ciphers", false, false);
    const char *tls13_ciphers = GetConfigOption("ssl_tls13_ciphers", true, false); // from PostgreSQL 18 on
    return {tls_version_of(ssl_min_protocol_version), tls_version_of(ssl_max_protocol_version), ciphers,
            tls13_ciphers != nullptr ? tls13_ciphers : ""};
}

void take_client_facts() {
    routing::ClientFacts facts;
    if (!routed.request.client_facts.empty() && !routing::decode_fields(routed.request.client_facts, facts))
        reject_router_message();
    std::ranges::copy(facts.cancel_tail, client_cancel_tail);
    if (!routed.proven || facts.tls_version == 0)
        return;
    client_tls.ssl_bits = facts.cipher_bits;
    facts.tls_version_name.copy(client_tls.ssl_version, sizeof(client_tls.ssl_version) - 1);
    facts.cipher.copy(client_tls.ssl_cipher, sizeof(client_tls.ssl_cipher) - 1);
    // The router may have used the rules of another member. As in PostgreSQL, a new rule ends no open session.
    const bool is_first_login = !routed.request.resumes && routed.request.splitting != routing::Splitting::standby;
    if (is_first_login && facts.tls_version < tls_version_of(ssl_min_protocol_version))
        ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                        errmsg("the client uses %s, which is below ssl_min_protocol_version", client_tls.ssl_version),
                        errhint("Let the client use a later version of TLS.")));
}

bool hooks_sslinfo(Oid function) { return shows_client_tls && sslinfo_substitute(function) != nullptr; }

void substitute_sslinfo(FmgrInfo *function) {
    if (!shows_client_tls || function->fn_nargs != 0)
        return;
    if (const PGFunction substitute = sslinfo_substitute(function->fn_oid))
        function->fn_addr = substitute;
}

void publish_client_facts(SessionSlot *slot) {
    memcpy(slot->cancel_tail, client_cancel_tail, sizeof(client_cancel_tail));
    slot->client_host = hash_of_text(routed.request.client_host, 0);
    if (!routed.proven)
        return;
    change_activity([] {
        MyBEEntry->st_ssl = routed.request.client_uses_tls;
        *MyBEEntry->st_sslstatus = client_tls;
    });
    shows_client_tls = true;
}

bool has_cancel_tail_of(const SessionSlot &slot) {
    return CRYPTO_memcmp(slot.cancel_tail, client_cancel_tail, sizeof(client_cancel_tail)) == 0;
}

void change_client(const routing::PooledClient &client) {
    change_cancel_key(client);
    own_session_slot()->client_host = hash_of_text(client.host, 0);
    if (routed.proven)
        take_client_address(client.address, client.port);
    if (client.has_application_name)
        change_application_name(client.application_name);
    if (client.is_new)
        log_repeated_login();
}

} // namespace pg_ha
