// SPDX-License-Identifier: PostgreSQL
//
// A router without a key is judged like any client, by its own address. A router that claims more must prove the key.
// If the proof fails, the login is refused: the router's own address may be one that pg_hba.conf trusts.
#include "handshake.hpp"

#include "client_facts.hpp"
#include "client_pids.hpp"
#include "core/release.hpp"
#include "link.hpp"
#include "router_host.hpp"
#include "routing/router_key.hpp"
#include "shared/drain.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/sessions.hpp"
#include "status_stream.hpp"

extern "C" {
#include "storage/ipc.h"
}

#include <csignal>
#include <openssl/ssl.h>

namespace pg_ha {

namespace {

bool tls_is_hidden = false;

bool lists_router_option(std::string_view negotiation) {
    uint32 version = 0;
    uint32 count = 0;
    return routing::decode(negotiation, version) && routing::decode(negotiation, count) && count == 1 &&
           negotiation.substr(0, negotiation.find('\0')) == routing::startup_option;
}

[[noreturn]] void refuse_router(const char *detail, const char *hint, const char *logged = nullptr) {
    ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                    errmsg("pg_ha_router could not prove its router key"), errdetail("%s", detail),
                    logged != nullptr ? errdetail_log("%s %s.", detail, logged) : 0, errhint("%s", hint)));
}

[[noreturn]] void refuse_old_router() {
    char text[128] = "";
    (void)run_cpp([&text] { strlcpy(text, too_old("the router", "1.3 or earlier").c_str(), sizeof(text)); });
    ereport(FATAL, (errcode(ERRCODE_SQLSERVER_REJECTED_ESTABLISHMENT_OF_SQLCONNECTION), errmsg("%s", text),
                    errhint("%s", too_old_hint)));
}

// Returns this server's proof.
std::string_view verify_proof(const routing::Hello &hello) {
    if (!MyProcPort->ssl_in_use)
        refuse_router("The connection from the router does not use TLS.", "Set ssl = on on every member.");
    static routing::Key answer;
    bool matches = false;
    const Failure failure = run_cpp([&] {
        const std::string binding = routing::connection_binding(MyProcPort->ssl);
        if (binding.empty())
            throw std::runtime_error("The TLS connection cannot export keying material");
        for (const routing::Key &key : routing::read_key_file(router_key_file())) {
            if (!routing::same_secret(hello.proof, routing::router_proof(key, binding, hello.request)))
                continue;
            matches = true;
            std::ranges::copy(routing::server_proof(key, binding), answer.begin());
        }
    });
    if (failure.failed)
        refuse_router("The server could not check the key.", "The server log has the reason.", failure.text);
    if (!matches)
        refuse_router("The server has another key.", "Copy the router key from a member to the router's host.");
    return {reinterpret_cast<const char *>(answer.data()), answer.size()};
}

// After the handshake, OpenSSL uses the certificate for nothing, and PostgreSQL only for channel binding.
void take_certificate(std::string_view der) {
    if (!der.empty() && SSL_use_certificate_ASN1(MyProcPort->ssl, reinterpret_cast<const unsigned char *>(der.data()),
                                                 static_cast<int>(der.size())) != 1)
        ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                        errmsg("could not use the certificate of pg_ha_router for channel binding"),
                        errhint("Give the router a certificate that this server would accept as its own.")));
}

// A client without TLS must not match a hostssl line, and must not be offered channel binding. PostgreSQL decides both
// before it sends or reads the next message.
void hide_tls_of_router() {
    MyProcPort->ssl_in_use = false;
    tls_is_hidden = true;
}

// Only the session's router knows the ID of its connection.
void cancel_session(uint64 key, const routing::ConnectionId &to_terminate) {
    for (SessionSlot &slot : session_slots()) {
        const auto pid = static_cast<pid_t>(routed_pid_of(slot));
        if (pid == 0 || slot.cancel_key != key || !has_cancel_tail_of(slot) || !begin_signal_to_client(&slot, key))
            continue;
        kill(pid, to_terminate != routing::ConnectionId() && slot.connection == to_terminate ? SIGTERM : SIGINT);
        end_signal_to_client(&slot);
    }
}

// Before the authentication starts, the router can try another server without its client's help.
void refuse_unless_serving() {
    const bool serves = RecoveryInProgress() ? routed.request.read_only : lease_holds() && !is_draining();
    if (!serves)
        ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW), errmsg("this server does not take writes at the moment")));
}

const char *cluster_of_this_server() {
    auto *seen = static_cast<Snapshot *>(palloc0(sizeof(Snapshot)));
    if (!read_snapshot_head(seen) || seen->cluster_id[0] == '\0')
        ereport(FATAL, (errcode(ERRCODE_CANNOT_CONNECT_NOW), errmsg("this server does not know its cluster yet")));
    const char *cluster = pstrdup(seen->cluster_id);
    pfree(seen);
    return cluster;
}

} // namespace

bool accept_router(std::string_view negotiation) {
    if (!guc_routers || MyProcPort == nullptr || !lists_router_option(negotiation))
        return false;
    routing::Hello hello;
    if (!routing::decode_message(receive_from_router(routing::hello_bytes_max), hello))
        reject_router_message();
    routing::Request &request = routed.request;
    if (!routing::decode_fields(hello.request, request))
        reject_router_message();
    routed.proven = !hello.proof.empty();
    if (!routed.proven && !(request.client_address.empty() && request.certificate.empty()))
        refuse_router("It has named a client address or a certificate without a proof.", "Start it with --key-file.");
    const std::string_view proof = routed.proven ? verify_proof(hello) : std::string_view();
    take_client_facts();
    if (request.purpose == routing::Purpose::cancel) {
        cancel_session(request.cancel_key, request.connection);
        proc_exit(0);
    }
    // Routers retry these refusals many times a second.
    const int log_level = std::exchange(own_log_level(), PANIC);
    if (routing::is_too_old(hello.capabilities))
        refuse_old_router();
    if (request.purpose == routing::Purpose::status && !routed.proven && !admits_some_login())
        ereport(FATAL, (errcode(ERRCODE_INVALID_AUTHORIZATION_SPECIFICATION),
                        errmsg("pg_hba.conf admits no login from the host of pg_ha_router"),
                        errhint("Admit that host, or start the router with --key-file.")));
    if (request.purpose == routing::Purpose::status)
        admit_status_connection();
    send_to_router(routing::Welcome{cluster_of_this_server(), proof, hello.capabilities & routing::own_capabilities,
                                    library_version});
    if (request.purpose == routing::Purpose::session)
        refuse_unless_serving();
    own_log_level() = log_level;
    routed.capabilities = hello.capabilities;
    if (request.purpose == routing::Purpose::status)
        stream_status();
    routed.active = true;
    // Otherwise each record takes two reads. A client's backend always tries to read before it waits for its socket.
    if (MyProcPort->ssl_in_use && routed.reports())
        SSL_set_read_ahead(MyProcPort->ssl, 1);
    routed.answer_key = hello.answer_key;
    routed.router_address = MyProcPort->remote_host;
    if (routed.proven) {
        take_client_address(request.client_address, request.client_port);
        take_certificate(request.certificate);
        if (!request.client_uses_tls)
            hide_tls_of_router();
    }
    return true;
}

void restore_tls_of_router() {
    if (std::exchange(tls_is_hidden, false))
        MyProcPort->ssl_in_use = true;
}

} // namespace pg_ha
