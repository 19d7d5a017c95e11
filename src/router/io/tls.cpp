// SPDX-License-Identifier: PostgreSQL
#include "tls.hpp"

#include "routing/messages.hpp"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <cstring>

namespace pg_ha::router {

namespace {

// A Hello has to carry the certificate.
constexpr int certificate_bytes_max = routing::hello_bytes_max / 2;

// As in PostgreSQL, there is no resumption and no renegotiation. Idle connections free their buffers.
TlsContext new_context(const SSL_METHOD *method) {
    TlsContext context(SSL_CTX_new(method), SSL_CTX_free);
    if (!context || SSL_CTX_set_min_proto_version(context.get(), TLS1_2_VERSION) != 1)
        throw std::runtime_error("could not initialize TLS: " + last_tls_error());
    SSL_CTX_set_options(context.get(), SSL_OP_NO_TICKET | SSL_OP_NO_RENEGOTIATION | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_num_tickets(context.get(), 0);
    SSL_CTX_set_session_cache_mode(context.get(), SSL_SESS_CACHE_OFF);
    SSL_CTX_set_mode(context.get(),
                     SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE | SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_read_ahead(context.get(), 1);
    return context;
}

int select_protocol(SSL * /*connection*/, const unsigned char **chosen, unsigned char *chosen_size,
                    const unsigned char *offered, unsigned offered_size, void * /*argument*/) {
    static constexpr unsigned char own[] = "\012postgresql";
    const int result = SSL_select_next_proto(const_cast<unsigned char **>(chosen), chosen_size, own, sizeof(own) - 1,
                                             offered, offered_size);
    return result == OPENSSL_NPN_NEGOTIATED ? SSL_TLSEXT_ERR_OK : SSL_TLSEXT_ERR_ALERT_FATAL;
}

} // namespace

TlsContext context_for_clients(const Options &options) {
    if (options.certificate_file.empty())
        return nullptr;
    TlsContext context = new_context(TLS_server_method());
    SSL_CTX_set_alpn_select_cb(context.get(), select_protocol, nullptr);
    SSL_CTX_set_default_passwd_cb(context.get(), [](char *, int, int, void *) { return 0; });
    if (SSL_CTX_use_certificate_chain_file(context.get(), options.certificate_file.c_str()) != 1)
        throw UsageError("could not load certificate file \"" + options.certificate_file + "\": " + last_tls_error(),
                         "It must be a readable file in PEM format.");
    if (i2d_X509(SSL_CTX_get0_certificate(context.get()), nullptr) > certificate_bytes_max)
        throw UsageError("the certificate in \"" + options.certificate_file + "\" is larger than 16 kB",
                         "Use one with fewer names.");
    if (SSL_CTX_use_PrivateKey_file(context.get(), options.private_key_file.c_str(), SSL_FILETYPE_PEM) != 1 ||
        SSL_CTX_check_private_key(context.get()) != 1)
        throw UsageError("could not load private key file \"" + options.private_key_file + "\": " + last_tls_error(),
                         "It must be readable, belong to the certificate, and have no passphrase.");
    return context;
}

TlsContext context_for_servers(const Options &options) {
    if (options.ssl_mode == SslMode::disable)
        return nullptr;
    TlsContext context = new_context(TLS_client_method());
    if (options.ssl_mode < SslMode::verify_ca)
        return context;
    SSL_CTX_set_verify(context.get(), SSL_VERIFY_PEER, nullptr);
    if (SSL_CTX_load_verify_file(context.get(), options.root_certificate_file.c_str()) != 1)
        throw UsageError("could not load root certificate file \"" + options.root_certificate_file +
                             "\": " + last_tls_error(),
                         "It must be a readable file in PEM format.");
    return context;
}

std::vector<std::string> tls_files(const Options &options) {
    return {options.certificate_file, options.private_key_file, options.root_certificate_file};
}

// A server with ssl_sni chooses its certificate by the name, which must not be an IP address (RFC 6066).
// A failure to set the expected name would turn the check off.
void expect_host(SSL *connection, const std::string &host, SslMode mode) {
    const bool is_name =
        host.find_first_not_of("0123456789.") != std::string::npos && host.find(':') == std::string::npos;
    if ((is_name && SSL_set_tlsext_host_name(connection, host.c_str()) != 1) ||
        (mode == SslMode::verify_full && SSL_set1_host(connection, host.c_str()) != 1))
        throw std::runtime_error("could not set the host name for TLS: " + last_tls_error());
}

bool apply_rules(SSL *connection, const routing::TlsRules &rules) {
    const std::string ciphers(rules.ciphers);
    const std::string tls13_ciphers(rules.tls13_ciphers);
    return SSL_set_min_proto_version(connection, std::max<int>(rules.min_version, TLS1_2_VERSION)) == 1 &&
           SSL_set_max_proto_version(connection, rules.max_version) == 1 &&
           (ciphers.empty() || SSL_set_cipher_list(connection, ciphers.c_str()) == 1) &&
           (tls13_ciphers.empty() || SSL_set_ciphersuites(connection, tls13_ciphers.c_str()) == 1);
}

bool has_named_protocol(SSL *connection) {
    const unsigned char *name = nullptr;
    unsigned size = 0;
    SSL_get0_alpn_selected(connection, &name, &size);
    return size > 0;
}

std::string client_facts(SSL *connection, std::string_view cancel_tail) {
    routing::ClientFacts facts{.cancel_tail = cancel_tail};
    if (connection != nullptr) {
        facts.tls_version = static_cast<std::uint16_t>(SSL_version(connection));
        facts.tls_version_name = SSL_get_version(connection);
        facts.cipher = SSL_get_cipher_name(connection);
        facts.cipher_bits = static_cast<std::uint16_t>(SSL_get_cipher_bits(connection, nullptr));
    }
    std::string encoded;
    routing::encode_fields(encoded, facts);
    return encoded;
}

std::string own_certificate(SSL *connection) {
    unsigned char *bytes = nullptr;
    const int size = i2d_X509(SSL_get_certificate(connection), &bytes);
    std::string der(bytes, bytes + std::max(size, 0));
    OPENSSL_free(bytes);
    return der;
}

std::string certificate_hash(X509 *certificate) {
    int algorithm = NID_undef;
    if (certificate == nullptr || X509_get_signature_info(certificate, &algorithm, nullptr, nullptr, nullptr) != 1)
        return "";
    const EVP_MD *digest =
        algorithm == NID_md5 || algorithm == NID_sha1 ? EVP_sha256() : EVP_get_digestbynid(algorithm);
    unsigned char hash[EVP_MAX_MD_SIZE];
    unsigned size = 0;
    return digest != nullptr && X509_digest(certificate, digest, hash, &size) == 1 ? std::string(hash, hash + size)
                                                                                   : "";
}

std::string last_tls_error() {
    const unsigned long code = ERR_get_error();
    ERR_clear_error();
    const char *reason = ERR_SYSTEM_ERROR(code) ? std::strerror(ERR_GET_REASON(code)) : ERR_reason_error_string(code);
    return reason != nullptr ? reason : "the connection was closed";
}

} // namespace pg_ha::router
