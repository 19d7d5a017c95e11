// SPDX-License-Identifier: PostgreSQL
//
// Except in run_cpp(), no object here has a destructor.
#include "own_certificate.hpp"

#include "driver/state_file.hpp"
#include "net/certificate.hpp"
#include "net/client_tls.hpp"
#include "os/files.hpp"

#include "rejoin.hpp"
#include "shared/compat.hpp"
#include "shared/entry.hpp"
#include "shared/guc.hpp"

extern "C" {
#undef ENABLE_GSS // libpq/libpq.h would need the Kerberos headers for one pointer that is not used here
#include "access/parallel.h"
#include "libpq/libpq.h"
#include "miscadmin.h"
#include "postmaster/postmaster.h"
}

#include <libpq-fe.h>
#include <string_view>
#include <unistd.h>

namespace pg_ha {

namespace {

char own_certificate[MAXPGPATH];
bool offers_tls = false; // until the next start

// The first round of pg_hactl rotate --tls names channel_binding, while the other members may still lack TLS.
bool asks_for_tls(const char *conninfo) {
    PQconninfoOption *options = PQconninfoParse(conninfo, nullptr);
    bool asks = false;
    for (const PQconninfoOption *option = options; option != nullptr && option->keyword != nullptr; option++) {
        const std::string_view keyword = option->keyword;
        const std::string_view value = option->val != nullptr ? option->val : "";
        asks =
            asks || (keyword == "sslmode" && value == "require") || (keyword == "channel_binding" && value == "prefer");
    }
    PQconninfoFree(options);
    return asks;
}

void set_tls_files(const char *certificate, const char *key, GucSource source) {
    SetConfigOption("ssl_cert_file", certificate, PGC_SIGHUP, source);
    SetConfigOption("ssl_key_file", key, PGC_SIGHUP, source);
}

bool uses_own_certificate() { return strcmp(ssl_cert_file, own_certificate) == 0; }

void write_own_certificate() {
    const Failure failure = run_cpp([] {
        make_state_directory(state_directory());
        os::write_file(own_certificate, make_self_signed_certificate());
    });
    if (failure.failed)
        ereport(WARNING, (errmsg("pg_ha: could not create this server's certificate: %s", failure.text),
                          errhint("Fix the cause, and reload the server.")));
}

// Runs in each process at each reload. The site's certificate can replace ours, but one that is missing for a moment
// is never replaced.
void follow_members_login(const char *conninfo, void *) {
    if (InitializingParallelWorker || (!offers_tls && !asks_for_tls(conninfo)))
        return;
    if (access("server.crt", F_OK) == 0)
        set_tls_files("server.crt", "server.key", PGC_S_DYNAMIC_DEFAULT);
    else if (!offers_tls)
        set_tls_files(own_certificate, own_certificate, PGC_S_DYNAMIC_DEFAULT);
    offers_tls = true;
    SetConfigOption("ssl", "on", PGC_SIGHUP, PGC_S_OVERRIDE);
    if (!IsUnderPostmaster && uses_own_certificate() && access(own_certificate, F_OK) != 0 &&
        !only_asks_for_a_setting())
        write_own_certificate();
}

} // namespace

void own_certificate_install() {
    snprintf(own_certificate, sizeof(own_certificate), "%s%s", state_directory(), self_signed_file);
    const bool site_has_tls = EnableSSL;
    as_text(guc_find("pg_ha.replication_conninfo"))->assign_hook = follow_members_login;
    follow_members_login(guc_replication_conninfo, nullptr);
    if (!offers_tls || (site_has_tls && !uses_own_certificate()) || only_asks_for_a_setting() ||
        secure_initialize(false) == 0)
        return;
    ereport(WARNING, (errmsg("pg_ha: \"%s\" is unusable, so this server gets a new certificate", ssl_cert_file),
                      errhint("To use a certificate of your own, correct its files and restart the server.")));
    if (!uses_own_certificate())
        set_tls_files(own_certificate, own_certificate, PGC_S_OVERRIDE);
    write_own_certificate();
    if (secure_initialize(false) != 0) // each reload tries again
        SetConfigOption("ssl", "off", PGC_SIGHUP, PGC_S_OVERRIDE);
}

} // namespace pg_ha
