// SPDX-License-Identifier: PostgreSQL
//
// An authority like that of a company: it signs for whom a test names, also what no member may accept.
#pragma once

#include "net/credentials.hpp"

#include <openssl/evp.h>
#include <openssl/x509.h>

#include <chrono>
#include <memory>
#include <string>

namespace pg_ha::test {

// What a certificate says.
struct Wish {
    std::string names = "IP:127.0.0.1"; // subjectAltName; empty: none
    std::chrono::seconds from = -std::chrono::hours(1), to = std::chrono::hours(24 * 90);
    std::string usage = "serverAuth"; // extended key usage; empty: none
    unsigned rsa_bits = 0;            // 0: an elliptic curve
};

class Authority {
public:
    explicit Authority(std::string directory);
    // An intermediate CA. Its certificates come with their chain, and with the file of `root` as ssl_ca_file.
    Authority(std::string directory, Authority &root);
    const std::string &certificate_file() const { return own_file_; }
    // Files of a new certificate that this authority has signed, and its own.
    CertificateFiles issue(const Wish &wish = {});
    // Adds a list to the file with the authority's certificate that revokes this one.
    void revoke(const CertificateFiles &files, std::chrono::seconds next_list, std::chrono::seconds issued = -std::chrono::hours(2));

private:
    using Key = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
    using Signed = std::unique_ptr<X509, decltype(&X509_free)>;
    Signed sign(EVP_PKEY *key, const std::string &name, const Wish &wish, bool authority);
    std::string next_file();

    const std::string directory_;
    int files_ = 0;
    Key key_;
    Signed own_;
    std::string own_file_;
    std::string root_file_ = own_file_;
};

} // namespace pg_ha::test
