// SPDX-License-Identifier: PostgreSQL
//
// OpenSSL set up as tls.hpp says.  The socket BIO is our own for two reasons: send() with
// MSG_NOSIGNAL (a library may not rely on SIGPIPE being ignored), and the exact errno, from which
// links tell a peer that is gone from a peer that is silent.
#include "tls.hpp"

#include "certificate.hpp"

#include "os/strings.hpp"

#include <openssl/bio.h>
#include <openssl/crypto.h>
#include <openssl/err.h>
#include <openssl/evp.h>

#include <algorithm>
#include <cerrno>
#include <stdexcept>
#include <sys/socket.h>

namespace pg_ha {

namespace {

constexpr unsigned char tls_aes_128_gcm_sha256[] = {0x13, 0x01};
constexpr long certificates_bytes_max = 32 * 1024; // that a stranger may send
constexpr std::string_view session_context = "pg_ha";

// Tells nothing of 256 random bits.
std::string name_of(const SecretKey &key) {
    std::array<unsigned char, 32> digest{};
    if (EVP_Digest(key.data(), key.size(), digest.data(), nullptr, EVP_sha256(), nullptr) != 1)
        throw std::runtime_error("could not set up TLS: " + last_tls_reason());
    return os::to_hex(std::span(digest).first(8));
}

int bio_write(BIO *bio, const char *data, int size) {
    auto &socket = *static_cast<TlsSocket *>(BIO_get_data(bio));
    BIO_clear_retry_flags(bio);
    const ssize_t n = ::send(socket.fd, data, static_cast<std::size_t>(size), MSG_NOSIGNAL);
    if (n < 0) {
        if (errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR)
            BIO_set_retry_write(bio);
        else
            socket.error = errno;
        return -1;
    }
    return static_cast<int>(n);
}

int bio_read(BIO *bio, char *data, int size) {
    auto &socket = *static_cast<TlsSocket *>(BIO_get_data(bio));
    BIO_clear_retry_flags(bio);
    if (socket.input.empty()) {
        if (socket.end)
            return 0;
        if (socket.error == 0)
            BIO_set_retry_read(bio);
        return -1;
    }
    const std::size_t taken = socket.input.copy(data, static_cast<std::size_t>(size));
    socket.input.remove_prefix(taken);
    return static_cast<int>(taken);
}

long bio_control(BIO *, int command, long, void *) { return command == BIO_CTRL_FLUSH ? 1 : 0; }

const BIO_METHOD *bio_method() {
    static const BIO_METHOD *const method = [] {
        BIO_METHOD *made = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "pg_ha socket");
        if (made == nullptr || BIO_meth_set_write(made, bio_write) != 1 || BIO_meth_set_read(made, bio_read) != 1 ||
            BIO_meth_set_ctrl(made, bio_control) != 1)
            throw std::runtime_error("could not set up TLS: " + last_tls_reason());
        return made;
    }();
    return method;
}

} // namespace

Tls::Tls(const Credentials &credentials) : identity_("pg_ha/" + to_string(credentials.secret.cluster)) {
    set_credentials(credentials);
}

Tls::~Tls() { forget_keys(); }

void Tls::forget_keys() {
    for (Key &key : keys_)
        OPENSSL_cleanse(key.bytes.data(), key.bytes.size());
    keys_.clear();
}

// Connections keep the contexts with which they were made.
void Tls::set_credentials(const Credentials &credentials) {
    client_ = make_context(credentials.certificate.get(), false);
    server_ = make_context(credentials.certificate.get(), true);
    certificate_ = credentials.certificate;
    forget_keys();
    for (const SecretKey &key : credentials.secret.keys)
        keys_.push_back({identity_ + "/" + name_of(key), key});
}

unsigned Tls::offers() const {
    return (certificate_ ? 1 : 0) + (keys_.empty() ? 0 : static_cast<unsigned>(keys_.size()) + 1);
}

bool Tls::accepts(const SSL *ssl, const TlsSocket &socket) const {
    if (X509 *peer = SSL_get0_peer_certificate(ssl))
        return certificate_ && certificate_->trusts(peer, SSL_get_peer_cert_chain(ssl));
    return std::any_of(keys_.begin(), keys_.end(), [&socket](const Key &ours) { return ours.bytes == socket.key; });
}

Tls::ContextPtr Tls::make_context(const Certificate *certificate, bool server) {
    ContextPtr context(SSL_CTX_new(TLS_method()));
    SSL_CTX *ctx = context.get();
    // psk_dhe_ke only: OpenSSL needs SSL_OP_ALLOW_NO_DHE_KEX to do without (EC)DHE, and that stays off.
    if (ctx == nullptr || SSL_CTX_set_min_proto_version(ctx, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_max_proto_version(ctx, TLS1_3_VERSION) != 1 ||
        SSL_CTX_set_ciphersuites(ctx, "TLS_AES_128_GCM_SHA256") != 1 ||
        SSL_CTX_set1_groups_list(ctx, "X25519:P-256") != 1 || SSL_CTX_set_num_tickets(ctx, 0) != 1 ||
        SSL_CTX_set_max_early_data(ctx, 0) != 1 || SSL_CTX_set_recv_max_early_data(ctx, 0) != 1)
        throw std::runtime_error("could not set up TLS: " + last_tls_reason());
    SSL_CTX_clear_options(ctx, SSL_OP_ALLOW_NO_DHE_KEX);
    SSL_CTX_set_options(ctx, SSL_OP_NO_TICKET | SSL_OP_NO_COMPRESSION);
    SSL_CTX_set_session_cache_mode(ctx, SSL_SESS_CACHE_OFF);
    // Idle links keep no 16 KiB buffers; header and body of a record are taken over together.
    SSL_CTX_set_mode(ctx, SSL_MODE_RELEASE_BUFFERS | SSL_MODE_ENABLE_PARTIAL_WRITE |
                              SSL_MODE_ACCEPT_MOVING_WRITE_BUFFER);
    SSL_CTX_set_read_ahead(ctx, 1);
    SSL_CTX_set_app_data(ctx, this);
    if (server) {
        SSL_CTX_set_psk_find_session_callback(ctx, find_session);
        // Without one, keys are refused where certificates are asked for.
        SSL_CTX_set_session_id_context(ctx, reinterpret_cast<const unsigned char *>(session_context.data()), session_context.size());
    } else {
        SSL_CTX_set_psk_use_session_callback(ctx, use_session);
    }
    // Without a certificate no authority is trusted, so a server that answers with one instead of the key fails.
    if (certificate != nullptr || !server)
        SSL_CTX_set_verify(ctx, SSL_VERIFY_PEER | SSL_VERIFY_FAIL_IF_NO_PEER_CERT, nullptr);
    SSL_CTX_set_max_cert_list(ctx, certificates_bytes_max);
    if (certificate != nullptr)
        certificate->use_in(ctx);
    return context;
}

// A fresh session for every handshake: OpenSSL may write into the one it is given.
SSL_SESSION *Tls::make_session(SSL *ssl, const SecretKey &key) {
    const SSL_CIPHER *cipher = SSL_CIPHER_find(ssl, tls_aes_128_gcm_sha256);
    SSL_SESSION *session = SSL_SESSION_new();
    if (cipher == nullptr || session == nullptr ||
        SSL_SESSION_set1_master_key(session, key.data(), key.size()) != 1 ||
        SSL_SESSION_set_cipher(session, cipher) != 1 || SSL_SESSION_set_protocol_version(session, TLS1_3_VERSION) != 1) {
        SSL_SESSION_free(session);
        return nullptr;
    }
    return session;
}

int Tls::use_session(SSL *ssl, const EVP_MD *, const unsigned char **identity, size_t *identity_size,
                     SSL_SESSION **session) {
    const auto &self = *static_cast<const Tls *>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
    auto &socket = *static_cast<TlsSocket *>(SSL_get_app_data(ssl));
    unsigned offer = socket.offer % self.offers();
    *session = nullptr;
    socket.no_key = self.certificate_ && offer == 0;
    if (socket.no_key)
        return 1;
    offer -= self.certificate_ ? 1 : 0;
    const Key &key = self.keys_[offer == 0 ? 0 : offer - 1];
    const std::string &name = offer == 0 ? self.identity_ : key.identity;
    socket.key = key.bytes;
    *session = make_session(ssl, key.bytes);
    *identity = reinterpret_cast<const unsigned char *>(name.data());
    *identity_size = name.size();
    return *session != nullptr ? 1 : 0;
}

int Tls::find_session(SSL *ssl, const unsigned char *identity, size_t identity_size, SSL_SESSION **session) {
    const auto &self = *static_cast<const Tls *>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(ssl)));
    auto &socket = *static_cast<TlsSocket *>(SSL_get_app_data(ssl));
    const std::string_view name(reinterpret_cast<const char *>(identity), identity_size);
    *session = nullptr;
    const auto key = name == self.identity_ ? self.keys_.begin()
                                            : std::find_if(self.keys_.begin(), self.keys_.end(),
                                                           [&name](const Key &ours) { return ours.identity == name; });
    if (key == self.keys_.end()) {
        (name.starts_with(self.identity_) ? socket.unknown_key : socket.unknown_identity) = true;
        socket.no_key = self.keys_.empty();
        return 1; // go on without a key: fails for want of a certificate
    }
    socket.key = key->bytes;
    *session = make_session(ssl, key->bytes);
    return *session != nullptr ? 1 : 0;
}

SslPtr Tls::make_ssl(SSL_CTX *context, TlsSocket &socket) const {
    SslPtr ssl(SSL_new(context));
    BIO *bio = BIO_new(bio_method());
    if (ssl == nullptr || bio == nullptr) {
        BIO_free(bio);
        throw std::bad_alloc();
    }
    BIO_set_data(bio, &socket);
    BIO_set_init(bio, 1);
    SSL_set_bio(ssl.get(), bio, bio);
    SSL_set_app_data(ssl.get(), reinterpret_cast<char *>(&socket));
    return ssl;
}

SslPtr Tls::dial(TlsSocket &socket) const {
    SslPtr ssl = make_ssl(client_.get(), socket);
    SSL_set_connect_state(ssl.get());
    return ssl;
}

SslPtr Tls::accept(TlsSocket &socket) const {
    SslPtr ssl = make_ssl(server_.get(), socket);
    SSL_set_accept_state(ssl.get());
    return ssl;
}

Proof Tls::proof(const SSL *ssl) {
    if (SSL_is_init_finished(ssl) != 1 || SSL_version(ssl) != TLS1_3_VERSION)
        return Proof::none;
    if (SSL_session_reused(ssl) == 1)
        return Proof::secret;
    return SSL_get0_peer_certificate(ssl) != nullptr && SSL_get_verify_result(ssl) == X509_V_OK ? Proof::certificate : Proof::none;
}

namespace {

// Empty: none of the known reasons.
TlsFailure explain_certificates(long verified, int reason) {
    if (verified != X509_V_OK) {
        const CertificateRefusal refusal = explain_certificate(verified);
        return {"its certificate " + refusal.what, refusal.hint};
    }
    switch (reason) { // what the peer said
    case SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE:
        return {"it does not accept certificates", "Set ssl_cert_file, ssl_key_file and ssl_ca_file there, too."};
    case SSL_R_SSLV3_ALERT_CERTIFICATE_EXPIRED:
        return {"it reports that this member's certificate has expired", "Renew it and reload, or compare the clocks of the hosts."};
    case SSL_R_SSLV3_ALERT_BAD_CERTIFICATE:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_REVOKED:
    case SSL_R_SSLV3_ALERT_CERTIFICATE_UNKNOWN:
    case SSL_R_SSLV3_ALERT_UNSUPPORTED_CERTIFICATE:
    case SSL_R_TLSV1_ALERT_DECRYPT_ERROR:
    case SSL_R_TLSV1_ALERT_UNKNOWN_CA:
        return {"it does not trust this member's certificate", "Its ssl_ca_file must contain the CA that issued the certificate."};
    default:
        return {};
    }
}

// Empty: none of the known reasons.
TlsFailure explain_secret(const TlsSocket &socket, int reason, bool dialled) {
    if (socket.unknown_identity)
        return {"it belongs to another cluster",
                "Take this node out of pg_ha.peers there, or clone that server from this cluster."};
    if (socket.unknown_key && socket.no_key)
        return {"it authenticates with the cluster secret, but this member accepts only certificates",
                "Set ssl_cert_file, ssl_key_file and ssl_ca_file there, too."};
    if (dialled && reason == SSL_R_SSLV3_ALERT_HANDSHAKE_FAILURE)
        return {"it does not know this cluster",
                "Check pg_ha.peers: the address may belong to another cluster; otherwise clone one of both servers again."};
    if (socket.unknown_key || reason == SSL_R_BINDER_DOES_NOT_VERIFY || reason == SSL_R_SSLV3_ALERT_ILLEGAL_PARAMETER ||
        reason == SSL_R_TLSV1_ALERT_DECRYPT_ERROR || reason == SSL_R_CERTIFICATE_VERIFY_FAILED)
        return {"its cluster secret differs from ours",
                "All members need the same secret: copy the file that pg_ha.secret_file names from a working member. If the members use "
                "certificates, this one needs one, too."};
    if (reason == SSL_R_NO_SUITABLE_SIGNATURE_ALGORITHM) // so OpenSSL says that it has no certificate here
        return {"it did not authenticate with the cluster secret",
                "If it is a member with a certificate, this one needs one, too. Only pg_ha nodes should connect to this port."};
    return {};
}

} // namespace

TlsFailure explain_tls_failure(const SSL *ssl, const TlsSocket &socket, bool dialled) {
    const unsigned long code = ERR_peek_error();
    const int reason = ERR_GET_LIB(code) == ERR_LIB_SSL ? ERR_GET_REASON(code) : 0;
    const bool no_secret = socket.key == SecretKey{} && !socket.unknown_key && !socket.unknown_identity;
    const bool certificates = no_secret && SSL_CTX_get0_certificate(SSL_get_SSL_CTX(ssl)) != nullptr;
    TlsFailure known = certificates ? explain_certificates(SSL_get_verify_result(ssl), reason) : explain_secret(socket, reason, dialled);
    if (!known.what.empty())
        return known;
    return {"TLS handshake failed: " + (code != 0 ? last_tls_reason() : std::string("no reason given")),
            dialled ? "Check that this address and port belong to a pg_ha node." : "Only pg_ha nodes should connect to this port."};
}

} // namespace pg_ha
