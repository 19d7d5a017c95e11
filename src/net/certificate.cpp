// SPDX-License-Identifier: PostgreSQL
//
// What others would refuse is refused here first, with the same words: a server whose certificate has expired, or is for
// another host, says so itself instead of being alone.
#include "certificate.hpp"

#include "os/descriptor.hpp"

#include <openssl/err.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <arpa/inet.h>
#include <cerrno>
#include <fcntl.h>
#include <sys/stat.h>
#include <system_error>
#include <unistd.h>

namespace pg_ha {

namespace {

constexpr std::size_t file_bytes_max = 1 << 20; // a whole system's authorities have less
constexpr std::int64_t renew_before_end_s = 14 * 86400;

std::string quoted(const std::string &path) { return "\"" + path + "\""; }

void require_all(const CertificateFiles &files) {
    if (files.certificate.empty() || files.key.empty() || files.authorities.empty())
        throw CredentialError("ssl_cert_file, ssl_key_file and ssl_ca_file must be set together, but one of them is not set",
                              "Set all three, or none to use the cluster's secret.");
}

struct stat look_at(const char *what, const std::string &path) {
    const Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK));
    struct stat info {};
    const int error = fd.get() < 0 || ::fstat(fd.get(), &info) != 0 ? errno : 0;
    if (error != 0 || !S_ISREG(info.st_mode))
        throw CredentialError("could not read " + std::string(what) + " file " + quoted(path) + ": " +
                                  (error != 0 ? std::generic_category().message(error) : "it is not a regular file"),
                              "The file must exist and be readable by the user that runs the server.");
    return info;
}

// As PostgreSQL demands it of its own ssl_key_file.
void require_private(const std::string &path) {
    const struct stat info = look_at("key", path);
    const bool own = info.st_uid == ::geteuid(), of_root = info.st_uid == 0;
    const mode_t too_much = own ? 0077 : 0037;
    if ((!own && !of_root) || (info.st_mode & too_much) != 0)
        throw CredentialError("key file " + quoted(path) + " can be read by others, or belongs to another user",
                              "chown it to the user that runs the server, with mode 0600, or to root with mode 0640 and that user's group.");
}

int no_passphrase(char *, int, int, void *) { return 0; } // OpenSSL would ask on the terminal, and wait

// Lists of revoked certificates may lie among the authorities.  One that is late or early still counts, and an authority without one
// revokes nothing: who publishes them must not be able to stop the cluster.
int judge_list(int good, X509_STORE_CTX *work) {
    const int error = X509_STORE_CTX_get_error(work);
    if (good == 1 || (error != X509_V_ERR_CRL_HAS_EXPIRED && error != X509_V_ERR_CRL_NOT_YET_VALID && error != X509_V_ERR_UNABLE_TO_GET_CRL))
        return good;
    X509_STORE_CTX_set_error(work, X509_V_OK);
    return 1;
}

void loaded(int result, const char *what, const std::string &path, const std::string &hint) {
    if (result != 1)
        throw CredentialError(std::string(what) + " file " + quoted(path) + " cannot be used: " + last_tls_reason(), hint);
}

std::int64_t seconds_of(const ASN1_TIME *time) {
    int days = 0, seconds = 0;
    const std::unique_ptr<ASN1_TIME, decltype(&ASN1_TIME_free)> epoch(ASN1_TIME_set(nullptr, 0), &ASN1_TIME_free);
    ASN1_TIME_diff(&days, &seconds, epoch.get(), time);
    return std::int64_t{days} * 86400 + seconds;
}

} // namespace

std::string last_tls_reason() {
    const char *reason = ERR_reason_error_string(ERR_peek_last_error());
    return reason != nullptr ? reason : "unknown error";
}

Certificate::Certificate(const CertificateFiles &files, const std::string &host) {
    require_all(files);
    look_at("certificate", files.certificate);
    require_private(files.key);
    look_at("authorities", files.authorities);
    loaded_.reset(SSL_CTX_new(TLS_method()));
    SSL_CTX *context = loaded_.get();
    if (context == nullptr)
        throw CredentialError("could not set up TLS: " + last_tls_reason(), "Check the available memory.");
    ERR_clear_error();
    SSL_CTX_set_default_passwd_cb(context, no_passphrase);
    loaded(SSL_CTX_use_certificate_chain_file(context, files.certificate.c_str()), "certificate", files.certificate,
           "The file must contain this member's certificate in PEM format, followed by any intermediate certificates.");
    loaded(SSL_CTX_use_PrivateKey_file(context, files.key.c_str(), SSL_FILETYPE_PEM), "key", files.key,
           "The file must contain the private key of " + quoted(files.certificate) + " in PEM format, without a passphrase.");
    loaded(SSL_CTX_load_verify_file(context, files.authorities.c_str()), "authorities", files.authorities,
           "The file must contain the CA certificates in PEM format.");
    X509_STORE_set_flags(SSL_CTX_get_cert_store(context), X509_V_FLAG_CRL_CHECK | X509_V_FLAG_CRL_CHECK_ALL);
    X509_STORE_set_verify_cb(SSL_CTX_get_cert_store(context), judge_list);
    for (const std::string &path : {files.certificate, files.authorities}) {
        const Fd fd(::open(path.c_str(), O_RDONLY | O_CLOEXEC));
        text_ += read_up_to(fd.get(), file_bytes_max, path);
    }

    X509 *own = SSL_CTX_get0_certificate(context);
    STACK_OF(X509) *chain = nullptr;
    SSL_CTX_get0_chain_certs(context, &chain);
    if (const int result = verify(own, chain, 0); result != X509_V_OK) {
        const CertificateRefusal refusal = explain_certificate(result);
        throw CredentialError("certificate file " + quoted(files.certificate) + " cannot be used: it " + refusal.what, refusal.hint);
    }
    if (!names_host(own, host))
        throw CredentialError("certificate file " + quoted(files.certificate) + " cannot be used: it is for " + hosts_of(own) +
                                  ", but this member advertises " + quoted(host),
                              "The subjectAltName must contain the value of advertise_address, without a wildcard.");
}

int Certificate::verify(X509 *certificate, STACK_OF(X509) * chain, unsigned long flags) const {
    const std::unique_ptr<X509_STORE_CTX, decltype(&X509_STORE_CTX_free)> work(X509_STORE_CTX_new(), &X509_STORE_CTX_free);
    if (!work || X509_STORE_CTX_init(work.get(), SSL_CTX_get_cert_store(loaded_.get()), certificate, chain) != 1)
        return X509_V_ERR_OUT_OF_MEM;
    X509_STORE_CTX_set_purpose(work.get(), X509_PURPOSE_SSL_SERVER);
    X509_STORE_CTX_set_flags(work.get(), flags);
    return X509_verify_cert(work.get()) == 1 ? X509_V_OK : X509_STORE_CTX_get_error(work.get());
}

bool Certificate::trusts(X509 *peer, STACK_OF(X509) * chain) const { return verify(peer, chain, X509_V_FLAG_NO_CHECK_TIME) == X509_V_OK; }

void Certificate::use_in(SSL_CTX *context) const {
    STACK_OF(X509) *chain = nullptr;
    SSL_CTX_get0_chain_certs(loaded_.get(), &chain);
    if (SSL_CTX_use_cert_and_key(context, SSL_CTX_get0_certificate(loaded_.get()), SSL_CTX_get0_privatekey(loaded_.get()), chain, 1) != 1 ||
        SSL_CTX_set_purpose(context, X509_PURPOSE_SSL_SERVER) != 1)
        throw std::runtime_error("could not set up TLS: " + last_tls_reason());
    SSL_CTX_set1_cert_store(context, SSL_CTX_get_cert_store(loaded_.get()));
}

CertificateTimes Certificate::times() const { return times_of(SSL_CTX_get0_certificate(loaded_.get())); }

CertificateTimes times_of_files(const std::string &certificate_file, const std::string &key_file) {
    const std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context(SSL_CTX_new(TLS_method()), &SSL_CTX_free);
    if (!context)
        return {};
    SSL_CTX_set_default_passwd_cb(context.get(), no_passphrase);
    bool is_usable = SSL_CTX_use_certificate_chain_file(context.get(), certificate_file.c_str()) == 1;
    if (is_usable && !key_file.empty())
        is_usable = SSL_CTX_use_PrivateKey_file(context.get(), key_file.c_str(), SSL_FILETYPE_PEM) == 1 && SSL_CTX_check_private_key(context.get()) == 1;
    ERR_clear_error();
    return is_usable ? times_of(SSL_CTX_get0_certificate(context.get())) : CertificateTimes{};
}

// Two weeks before its end, or in the last fifth of a short life.
CertificateTimes times_of(const X509 *certificate) {
    const std::int64_t begin = seconds_of(X509_get0_notBefore(certificate)), end = seconds_of(X509_get0_notAfter(certificate));
    return {end - std::min(renew_before_end_s, (end - begin) / 5), end};
}

std::string make_self_signed_certificate() {
    const std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)> key(EVP_EC_gen("P-256"), &EVP_PKEY_free);
    const std::unique_ptr<X509, decltype(&X509_free)> owner(X509_new(), &X509_free);
    const std::unique_ptr<BIO, decltype(&BIO_free)> pem(BIO_new(BIO_s_mem()), &BIO_free);
    X509 *made = owner.get();
    if (!key || !made || !pem || !ASN1_INTEGER_set(X509_get_serialNumber(made), 1) ||
        !X509_NAME_add_entry_by_txt(X509_get_subject_name(made), "O", MBSTRING_ASC, reinterpret_cast<const unsigned char *>("pg_ha"), -1, -1, 0) ||
        !X509_set_issuer_name(made, X509_get_subject_name(made)) || !ASN1_TIME_set_string_X509(X509_getm_notBefore(made), "20000101000000Z") ||
        !ASN1_TIME_set_string_X509(X509_getm_notAfter(made), "21000101000000Z") || !X509_set_pubkey(made, key.get()) ||
        !X509_sign(made, key.get(), EVP_sha256()) || !PEM_write_bio_X509(pem.get(), made) ||
        !PEM_write_bio_PrivateKey(pem.get(), key.get(), nullptr, nullptr, 0, nullptr, nullptr))
        throw std::runtime_error("could not make a certificate: " + last_tls_reason());
    char *text = nullptr;
    const long size = BIO_get_mem_data(pem.get(), &text);
    return {text, static_cast<std::size_t>(size)};
}

bool names_host(const X509 *certificate, const std::string &host) {
    auto *asked = const_cast<X509 *>(certificate); // OpenSSL only reads it
    unsigned char address[sizeof(in6_addr)];
    if (::inet_pton(AF_INET, host.c_str(), address) == 1 || ::inet_pton(AF_INET6, host.c_str(), address) == 1)
        return X509_check_ip_asc(asked, host.c_str(), 0) == 1;
    return !host.empty() && X509_check_host(asked, host.data(), host.size(), X509_CHECK_FLAG_NO_WILDCARDS | X509_CHECK_FLAG_NEVER_CHECK_SUBJECT,
                                            nullptr) == 1;
}

std::string hosts_of(const X509 *certificate) {
    const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> names(
        static_cast<GENERAL_NAMES *>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)), &GENERAL_NAMES_free);
    std::string text;
    for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()) && text.size() < 200; ++i) {
        const GENERAL_NAME *name = sk_GENERAL_NAME_value(names.get(), i);
        std::string host;
        if (name->type == GEN_DNS)
            host.assign(reinterpret_cast<const char *>(ASN1_STRING_get0_data(name->d.dNSName)), static_cast<std::size_t>(ASN1_STRING_length(name->d.dNSName)));
        char address[INET6_ADDRSTRLEN] = "";
        if (name->type == GEN_IPADD && ::inet_ntop(ASN1_STRING_length(name->d.iPAddress) == 4 ? AF_INET : AF_INET6,
                                                   ASN1_STRING_get0_data(name->d.iPAddress), address, sizeof(address)) != nullptr)
            host = address;
        // It goes into log lines.
        if (!host.empty() && std::all_of(host.begin(), host.end(), [](char c) { return c > ' ' && c <= '~' && c != '"'; }))
            text += (text.empty() ? "" : ", ") + quoted(host.substr(0, 100));
    }
    return text.empty() ? "no host: its subjectAltName has none" : text;
}

CertificateRefusal explain_certificate(long verify_result) {
    switch (verify_result) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
        return {"has expired", "Renew it, and reload that member."};
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return {"is not valid yet", "Compare the clocks of the hosts."};
    case X509_V_ERR_CERT_REVOKED:
        return {"has been revoked", "Get a new certificate from the CA, and reload that member."};
    case X509_V_ERR_INVALID_PURPOSE:
        return {"is not a server certificate", "Its extended key usage must include serverAuth, or be absent."};
    default:
        return {std::string("is not trusted: ") + X509_verify_cert_error_string(verify_result),
                "On every member, ssl_ca_file must contain the issuing CA, and ssl_cert_file any intermediate certificates."};
    }
}

} // namespace pg_ha
