// SPDX-License-Identifier: PostgreSQL
#include "tls_files.hpp"

#include "net/certificate.hpp"
#include "os/descriptor.hpp"
#include "os/file_watch.hpp"
#include "os/files.hpp"

#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"
#include "shared/shmem.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
#include "utils/timestamp.h"
}

#include <csignal>
#include <sys/stat.h>

namespace pg_ha {

namespace {

CertificateTimes presented_times;

bool presents_certificate() { return EnableSSL || guc_http_ssl; }

bool take_tls_change() {
    static os::FileWatch watch;
    std::vector<std::string> paths = {guc_ssl_cert_file, guc_ssl_key_file, guc_ssl_ca_file};
    if (presents_certificate())
        paths.insert(paths.end(), {ssl_cert_file, ssl_key_file, ssl_ca_file, ssl_crl_file, ssl_crl_dir});
    return watch.take_change(paths);
}

// The copy exists only if pg_hactl has set up a router, whose group the directory passes on.
void renew_router_copy(const char *source, const char *name) {
    const std::string copy = std::string(state_directory()) + "/router/" + name;
    if (!os::exists(copy) || os::read_text(copy) == os::read_text(source))
        return;
    os::write_file(copy, os::read_whole_file(source));
    if (chmod(copy.c_str(), 0640) != 0)
        fail("change the mode of", copy);
}

void follow_tls_reload() {
    // Only PostgreSQL can decrypt a key.
    const char *key = ssl_passphrase_command_supports_reload ? "" : ssl_key_file;
    const CertificateTimes times = times_of_files(ssl_cert_file, key);
    if (times.end == 0)
        return;
    presented_times = times;
    renew_router_copy(ssl_cert_file, "server.crt");
    renew_router_copy(ssl_key_file, "server.key");
}

} // namespace

void note_tls_files_of_start() {
    (void)run_cpp([] {
        take_tls_change();
        if (presents_certificate())
            presented_times = times_of_files(ssl_cert_file, "");
    });
}

void watch_tls_files() {
    static TimestampTz reloaded_at = 0;
    const bool was_reloaded = reloaded_at != PgReloadTime;
    reloaded_at = PgReloadTime;
    if (was_reloaded && presents_certificate() && check_ssl_key_file_permissions(ssl_key_file, false))
        if (const Failure failure = run_cpp(follow_tls_reload); failure.failed)
            ereport(WARNING, (errmsg("pg_ha: could not renew the router's certificate: %s", failure.text),
                              errhint("Fix the cause, and reload the server.")));
    bool has_changed = false;
    if (shared->fence.is_armed())
        (void)run_cpp([&has_changed] { has_changed = take_tls_change(); });
    if (has_changed) {
        ereport(LOG, (errmsg("pg_ha: reloading the configuration, because a TLS file has changed")));
        kill(PostmasterPid, SIGHUP);
    }
}

CertificateTimes client_certificate_times() { return presents_certificate() ? presented_times : CertificateTimes{}; }

} // namespace pg_ha
