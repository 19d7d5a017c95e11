// SPDX-License-Identifier: PostgreSQL
#include "client_tls.hpp"

#include <openssl/err.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>

#include <algorithm>
#include <array>
#include <memory>
#include <vector>

namespace pg_ha {

namespace {

using Certificates = std::vector<std::shared_ptr<X509>>;

Certificates certificates_in(const std::string &path) {
    Certificates found;
    if (const std::unique_ptr<BIO, int (*)(BIO *)> file(BIO_new_file(path.c_str(), "r"), BIO_free); file)
        while (X509 *certificate = PEM_read_bio_X509_AUX(file.get(), nullptr, nullptr, nullptr))
            found.emplace_back(certificate, X509_free);
    ERR_clear_error();
    return found;
}

// OpenSSL escapes each byte that is not printable ASCII.
std::string distinguished_name(const X509_NAME *name) {
    std::array<char, 1024> text{};
    X509_NAME_oneline(name, text.data(), text.size());
    return text.data();
}

std::string public_key_of(const X509 *certificate) {
    const ASN1_BIT_STRING *key = X509_get0_pubkey_bitstr(certificate);
    return {ASN1_STRING_get0_data(key), ASN1_STRING_get0_data(key) + ASN1_STRING_length(key)};
}

std::set<std::string> dns_names_of(const X509 *certificate) {
    std::set<std::string> names;
    const auto add = [&names](const ASN1_STRING *text) {
        std::string name(ASN1_STRING_get0_data(text), ASN1_STRING_get0_data(text) + ASN1_STRING_length(text));
        for (char &c : name)
            c = c >= ' ' && c <= '~' ? static_cast<char>(std::tolower(c)) : '?';
        names.insert(name);
    };
    const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> all(
        static_cast<GENERAL_NAMES *>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)),
        &GENERAL_NAMES_free);
    for (int i = 0; i < sk_GENERAL_NAME_num(all.get()); i++)
        if (const GENERAL_NAME *name = sk_GENERAL_NAME_value(all.get(), i); name->type == GEN_DNS)
            add(name->d.dNSName);
    const X509_NAME *subject = X509_get_subject_name(certificate);
    if (const int at = X509_NAME_get_index_by_NID(subject, NID_commonName, -1); !all && at >= 0)
        add(X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, at)));
    return names;
}

// The server's own certificate comes first, and the others in any order.
ClientTls client_tls_of_chain(const Certificates &chain, const std::string &host) {
    X509 *own = chain.front().get();
    const X509_NAME *issuer = X509_get_issuer_name(own);
    const auto is_issuer = [&issuer](const std::shared_ptr<X509> &certificate) {
        return X509_NAME_cmp(X509_get_subject_name(certificate.get()), issuer) == 0;
    };
    const bool is_self_signed = is_issuer(chain.front());
    for (std::size_t depth = 1; depth < chain.size(); depth++)
        if (const auto found = std::ranges::find_if(chain, is_issuer); found != chain.end())
            issuer = X509_get_issuer_name(found->get());
    ClientTls tls;
    tls.issuer = is_self_signed ? "" : distinguished_name(issuer);
    tls.names = dns_names_of(own);
    tls.public_key = public_key_of(own);
    tls.names_host =
        X509_check_ip_asc(own, host.c_str(), 0) == 1 || X509_check_host(own, host.c_str(), 0, 0, nullptr) == 1;
    return tls;
}

} // namespace

// A server completes the chain that it sends from its ssl_ca_file.
std::optional<ClientTls> client_tls_of_files(const std::string &certificate_file, const std::string &ca_file,
                                             const std::string &host) {
    Certificates chain = certificates_in(certificate_file);
    if (chain.empty())
        return std::nullopt;
    const Certificates authorities = certificates_in(ca_file);
    chain.insert(chain.end(), authorities.begin(), authorities.end());
    ClientTls tls = client_tls_of_chain(chain, host);
    for (const std::shared_ptr<X509> &authority : authorities) {
        tls.authorities.insert(distinguished_name(X509_get_subject_name(authority.get())));
        tls.authority_keys.insert(public_key_of(authority.get()));
    }
    return tls;
}

std::optional<ClientTls> client_tls_of_peer(const void *connection, const std::string &host) {
    const auto *ssl = static_cast<const SSL *>(connection);
    const STACK_OF(X509) *sent = ssl != nullptr ? SSL_get_peer_cert_chain(ssl) : nullptr;
    if (sk_X509_num(sent) <= 0)
        return std::nullopt;
    Certificates chain;
    for (int i = 0; i < sk_X509_num(sent); i++)
        chain.emplace_back(sk_X509_value(sent, i), [](X509 * /*of the connection*/) {});
    ClientTls tls = client_tls_of_chain(chain, host);
    const STACK_OF(X509_NAME) *names = SSL_get0_peer_CA_list(ssl);
    for (int i = 0; i < sk_X509_NAME_num(names); i++)
        tls.authorities.insert(distinguished_name(sk_X509_NAME_value(names, i)));
    return tls;
}

} // namespace pg_ha
