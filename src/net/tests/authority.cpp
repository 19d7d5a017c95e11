// SPDX-License-Identifier: PostgreSQL
#include "authority.hpp"

#include <gtest/gtest.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <sys/stat.h>

namespace pg_ha::test {

namespace {

void add(X509 *to, X509 *issuer, int what, const std::string &value) {
    X509V3_CTX context;
    X509V3_set_ctx(&context, issuer, to, nullptr, nullptr, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(nullptr, &context, what, value.c_str());
    ASSERT_NE(nullptr, extension) << value;
    X509_add_ext(to, extension, -1);
    X509_EXTENSION_free(extension);
}

template <class Write> void save(const std::string &path, Write write) {
    std::FILE *file = std::fopen(path.c_str(), "w");
    ASSERT_NE(nullptr, file) << path;
    write(file);
    std::fclose(file);
    ::chmod(path.c_str(), 0600);
}

} // namespace

Authority::Authority(std::string directory)
    : directory_(std::move(directory)), key_(EVP_EC_gen("P-256"), &EVP_PKEY_free), own_(nullptr, &X509_free), own_file_(next_file()) {
    own_ = sign(key_.get(), "Example Company", {"", -std::chrono::hours(1), std::chrono::hours(24 * 3650), "", 0}, true);
    save(own_file_, [this](std::FILE *file) { PEM_write_X509(file, own_.get()); });
}

Authority::Authority(std::string directory, Authority &root) : Authority(std::move(directory)) {
    root_file_ = root.own_file_;
    root.files_++; // the serial number
    own_ = root.sign(key_.get(), "Example Department", {"", -std::chrono::hours(1), std::chrono::hours(24 * 365), "", 0}, true);
    save(own_file_, [this](std::FILE *file) { PEM_write_X509(file, own_.get()); });
}

std::string Authority::next_file() { return directory_ + "/" + std::to_string(files_++) + ".pem"; }

Authority::Signed Authority::sign(EVP_PKEY *key, const std::string &name, const Wish &wish, bool authority) {
    Signed made(X509_new(), &X509_free);
    X509 *issuer = own_ ? own_.get() : made.get();
    X509_set_version(made.get(), X509_VERSION_3);
    ASN1_INTEGER_set(X509_get_serialNumber(made.get()), files_ + 1);
    X509_gmtime_adj(X509_getm_notBefore(made.get()), wish.from.count());
    X509_gmtime_adj(X509_getm_notAfter(made.get()), wish.to.count());
    X509_set_pubkey(made.get(), key);
    const std::unique_ptr<X509_NAME, void (*)(X509_NAME *)> subject(X509_NAME_new(), &X509_NAME_free);
    X509_NAME_add_entry_by_txt(subject.get(), "CN", MBSTRING_ASC, reinterpret_cast<const unsigned char *>(name.c_str()), -1, -1, 0);
    X509_set_subject_name(made.get(), subject.get());
    X509_set_issuer_name(made.get(), X509_get_subject_name(issuer));
    add(made.get(), issuer, NID_basic_constraints, authority ? "critical,CA:TRUE" : "critical,CA:FALSE");
    if (!wish.names.empty())
        add(made.get(), issuer, NID_subject_alt_name, wish.names);
    if (!wish.usage.empty())
        add(made.get(), issuer, NID_ext_key_usage, wish.usage);
    X509_sign(made.get(), key_.get(), EVP_sha256());
    return made;
}

CertificateFiles Authority::issue(const Wish &wish) {
    const Key key(wish.rsa_bits == 0 ? EVP_EC_gen("P-256") : EVP_RSA_gen(wish.rsa_bits), &EVP_PKEY_free);
    const CertificateFiles files{next_file(), next_file(), root_file_};
    const Signed made = sign(key.get(), "a host", wish, false);
    save(files.certificate, [&](std::FILE *file) {
        PEM_write_X509(file, made.get());
        if (root_file_ != own_file_)
            PEM_write_X509(file, own_.get());
    });
    save(files.key, [&key](std::FILE *file) { PEM_write_PrivateKey(file, key.get(), nullptr, nullptr, 0, nullptr, nullptr); });
    return files;
}

void Authority::revoke(const CertificateFiles &files, std::chrono::seconds next_list, std::chrono::seconds issued) {
    std::FILE *file = std::fopen(files.certificate.c_str(), "r");
    const Signed revoked(PEM_read_X509(file, nullptr, nullptr, nullptr), &X509_free);
    std::fclose(file);
    const std::unique_ptr<X509_CRL, decltype(&X509_CRL_free)> list(X509_CRL_new(), &X509_CRL_free);
    const std::unique_ptr<ASN1_TIME, decltype(&ASN1_TIME_free)> past(X509_gmtime_adj(nullptr, issued.count()), &ASN1_TIME_free),
        next(X509_gmtime_adj(nullptr, next_list.count()), &ASN1_TIME_free);
    X509_CRL_set_version(list.get(), X509_CRL_VERSION_2);
    X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(own_.get()));
    X509_CRL_set1_lastUpdate(list.get(), past.get());
    X509_CRL_set1_nextUpdate(list.get(), next.get());
    X509_REVOKED *entry = X509_REVOKED_new(); // the list's from now on
    X509_REVOKED_set_serialNumber(entry, X509_get_serialNumber(revoked.get()));
    X509_REVOKED_set_revocationDate(entry, past.get());
    X509_CRL_add0_revoked(list.get(), entry);
    X509_CRL_sign(list.get(), key_.get(), EVP_sha256());
    file = std::fopen(files.authorities.c_str(), "a");
    PEM_write_X509_CRL(file, list.get());
    std::fclose(file);
}

} // namespace pg_ha::test
