// SPDX-License-Identifier: PostgreSQL
//
// The router's two TLS contexts: as a server to its clients, and as a client of the members.
#pragma once

#include "router/options/options.hpp"
#include "routing/client_facts.hpp"

#include <openssl/ssl.h>

#include <memory>

namespace pg_ha::router {

using TlsContext = std::shared_ptr<SSL_CTX>;

// Null if the options ask for none. Both throw UsageError.
TlsContext context_for_clients(const Options &options);
TlsContext context_for_servers(const Options &options);

// The files that the two contexts are made of. Those without an option are empty.
std::vector<std::string> tls_files(const Options &options);

void expect_host(SSL *connection, const std::string &host, SslMode mode);

// Before the handshake with a client. No rule allows less than TLS 1.2. False if OpenSSL cannot follow the rules.
bool apply_rules(SSL *connection, const routing::TlsRules &rules);

// True if the client has named PostgreSQL's protocol in the handshake (ALPN).
bool has_named_protocol(SSL *connection);

// The content of Request::client_facts. The connection is null for a client without TLS.
std::string client_facts(SSL *connection, std::string_view cancel_tail);

std::string own_certificate(SSL *connection);    // in DER
std::string certificate_hash(X509 *certificate); // for tls-server-end-point (RFC 5929); empty: there is none
std::string last_tls_error();

} // namespace pg_ha::router
