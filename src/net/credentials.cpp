// SPDX-License-Identifier: PostgreSQL
//
// Reading both, at the start and again.  A member that nobody could recognise any more is refused as well as a bad file.
#include "certificate.hpp"

#include <ctime>

namespace pg_ha {

namespace {

void require_any(const Credentials &credentials, const std::string &secret_file) {
    if (credentials.secret.keys.empty() && !credentials.certificate)
        throw CredentialError("cluster secret file \"" + secret_file + "\" has no line \"secret\", and there is no certificate",
                              "Copy the file from another member, or set ssl_cert_file, ssl_key_file and ssl_ca_file.");
}

bool same(const std::shared_ptr<const Certificate> &a, const std::shared_ptr<const Certificate> &b) {
    return a && b ? *a == *b : a == b;
}

std::string say_change(const Credentials &credentials) {
    if (!credentials.certificate)
        return "members authenticate with the cluster secret only";
    return "this member authenticates with " + describe_certificate(credentials) +
           (credentials.secret.keys.empty() ? "" : "; the cluster secret is also accepted while its file has a line \"secret\"");
}

} // namespace

std::shared_ptr<const Certificate> read_certificate(const CredentialFiles &files) {
    return files.certificate == CertificateFiles{} ? nullptr : std::make_shared<Certificate>(files.certificate, files.host);
}

Credentials read_credentials(const CredentialFiles &files) {
    Credentials credentials{read_secret(files.secret), read_certificate(files)};
    require_any(credentials, files.secret);
    return credentials;
}

Credentials reread_credentials(const Credentials &present, const CredentialFiles &files, const TellCredentials &tell) {
    Credentials fresh = present;
    try {
        fresh.secret = read_secret(files.secret);
    } catch (const std::runtime_error &error) {
        tell(std::string("the cluster secret was not reloaded: ") + error.what(), "The other members have the same file, with mode 0600.");
    }
    try {
        fresh.certificate = read_certificate(files);
    } catch (const CredentialError &error) {
        tell(std::string("this member's certificate was not reloaded: ") + error.what(), error.hint());
    }
    try {
        require_any(fresh, files.secret);
    } catch (const CredentialError &error) {
        tell(std::string("the secret and the certificate were not reloaded: ") + error.what(), error.hint());
        return present;
    }
    if (fresh.secret.cluster != present.secret.cluster)
        fresh.secret = present.secret;
    if (fresh.secret != present.secret)
        tell("the cluster's secret has changed: " + std::to_string(fresh.secret.keys.size()) + " accepted now", "");
    if (same(fresh.certificate, present.certificate))
        fresh.certificate = present.certificate;
    else
        tell(say_change(fresh), "");
    return fresh;
}

std::string describe_certificate(const Credentials &credentials) {
    if (!credentials.certificate)
        return "";
    const std::time_t end = credentials.certificate->times().end;
    std::tm parts{};
    char text[32];
    std::strftime(text, sizeof(text), "%Y-%m-%d %H:%M UTC", ::gmtime_r(&end, &parts));
    return std::string("a certificate that is valid until ") + text;
}

CertificateTimes certificate_times(const Credentials &credentials) {
    return credentials.certificate ? credentials.certificate->times() : CertificateTimes{};
}

} // namespace pg_ha
