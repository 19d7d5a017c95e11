// SPDX-License-Identifier: PostgreSQL
//
// A member's certificate, its key, and the authorities that may have issued those of the others.
//
// The authority of a company signs for thousands of hosts, so its signature alone makes nobody a member: a certificate
// counts for the hosts that its subjectAltName lists, and Network compares these with the members' hosts.  Wildcards and the
// common name do not count: "*.example.com" is on many a web server.
//
// A member both dials and is dialled.  It needs one certificate for both, and that is one for servers.
#pragma once

#include "credentials.hpp"

#include <openssl/ssl.h>

namespace pg_ha {

std::string last_tls_reason(); // of OpenSSL's newest error

class Certificate {
public:
    // Throws CredentialError unless other members that read the same authorities would accept it for this host.
    Certificate(const CertificateFiles &files, const std::string &host);

    void use_in(SSL_CTX *context) const;
    // Would the peer's certificate still be accepted, but for its age?  Links outlive certificates.
    bool trusts(X509 *peer, STACK_OF(X509) * chain) const;
    CertificateTimes times() const;
    bool operator==(const Certificate &other) const { return text_ == other.text_; }

private:
    struct ContextDelete {
        void operator()(SSL_CTX *context) const { SSL_CTX_free(context); }
    };
    int verify(X509 *certificate, STACK_OF(X509) * chain, unsigned long flags) const;

    std::unique_ptr<SSL_CTX, ContextDelete> loaded_; // never used for a connection
    std::string text_;                               // of its own file and that of the authorities
};

CertificateTimes times_of(const X509 *certificate);
// Returns zeros if the files cannot be loaded or do not belong together. An empty `key_file` is not checked.
CertificateTimes times_of_files(const std::string &certificate_file, const std::string &key_file);

// Returns a new certificate and its key, in PEM. It names no host, and is valid whatever the clock says.
std::string make_self_signed_certificate();

bool names_host(const X509 *certificate, const std::string &host);
std::string hosts_of(const X509 *certificate); // for people

// Why a certificate is refused, in words that follow "certificate ...", and what to do.
struct CertificateRefusal {
    std::string what, hint;
};
CertificateRefusal explain_certificate(long verify_result);

} // namespace pg_ha
